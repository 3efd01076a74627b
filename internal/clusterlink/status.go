package clusterlink

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/base/offsetspec"
	"github.com/kbroker/kbroker/internal/base/wake"
)

// statusTimeout is how long a status request waits for the source. It is long enough to open two connections over a
// slow network.
const statusTimeout = 8 * time.Second

// The topic states that a status shows in addition to those in the metadata.
const (
	// stateCopying means that the topic lags by more than copyingAge, or for an unknown time.
	stateCopying = "copying"
	statePaused  = "paused"
	// stateUnverified means that the topic may have other keys or values than the source.
	stateUnverified = "unverified"

	copyingAge = 5 * time.Second
	// undatedLagWait is how long a status request waits for a lagging partition whose timestamps don't show the lag's age.
	// undatedLagInterval is how often it reads that partition's end offset.
	undatedLagWait, undatedLagInterval = 2 * time.Second, 50 * time.Millisecond
)

// Status describes a link. It omits the link's properties, which may hold passwords.
type Status struct {
	Name string   `json:"name"`
	From []string `json:"from"`
	// State is running, paused or ending.
	State    string   `json:"state"`
	Forward  bool     `json:"forward,omitempty"`
	Writable bool     `json:"writable,omitempty"`
	Settings Settings `json:"settings"`
	// Healthy reports that the entries of Parts are in sync with the source, that all topics make progress, and that the
	// source was found to have no records from after a promotion.
	Healthy bool `json:"healthy"`
	// Parts holds "ok" or a description of the problem for each part: topics, settings, groups, acls, quotas, users and
	// schemas.
	Parts  map[string]string `json:"parts"`
	Topics []TopicStatus     `json:"topics"`
	Groups []GroupStatus     `json:"groups,omitempty"`
	// NotCopied holds the reason for each selected topic that has no mirror.
	NotCopied map[string]string `json:"notCopied,omitempty"`
	// UsersWithoutPassword are the source's SCRAM users that cannot authenticate here yet.
	UsersWithoutPassword string `json:"usersWithoutPassword,omitempty"`
	// Accepted lists the differences from the source that were accepted when topics were promoted.
	Accepted []string `json:"accepted,omitempty"`
	// Notes describe what the link omits, and why. ACLWarning is set if the copied ACLs have no effect. Neither affects
	// Healthy.
	Notes      []string `json:"notes,omitempty"`
	ACLWarning string   `json:"aclWarning,omitempty"`
}

// Settings are the settings of a link that an Update can change and that are not secret.
type Settings struct {
	Topics         []string `json:"topics,omitempty"`
	Exclude        []string `json:"exclude,omitempty"`
	BytesPerSecond int64    `json:"bytesPerSecond,omitempty"`
	Interval       string   `json:"interval"`
	NoGroups       bool     `json:"noGroups,omitempty"`
	NoACLs         bool     `json:"noAcls,omitempty"`
}

// TopicStatus describes a topic of a link.
type TopicStatus struct {
	Name string `json:"name"`
	// State is copying, following, unverified, paused, stopped, promoting or promoted.
	State      string `json:"state"`
	Partitions int    `json:"partitions"`
	// RecordsBehind is the number of offsets by which the topic is behind the source. If it is behind, SecondsBehind is
	// the age of the latest local record. Both are omitted if either cluster does not respond. SecondsBehind is also
	// omitted if that record's timestamp is missing or in the future.
	RecordsBehind *int64   `json:"recordsBehind,omitempty"`
	SecondsBehind *float64 `json:"secondsBehind,omitempty"`
	// Problem is the reason why mirroring of the topic makes no progress. After a promotion, it describes any records that
	// were written to the source since then.
	Problem string `json:"trouble,omitempty"`
	// Note describes the topic's latest event that the operator should know about.
	Note string `json:"note,omitempty"`
}

// statuses describes all links.
func (s *Service) statuses(ctx context.Context) []Status {
	links := s.Node.Image().Links()
	all := make([]Status, len(links))
	var pending sync.WaitGroup
	for i, l := range links {
		pending.Go(func() { all[i] = s.status(ctx, l) })
	}
	pending.Wait()
	return all
}

// Status describes a link.
func (s *Service) Status(ctx context.Context, name string) (Status, error) {
	l, err := s.linkNamed(ctx, name)
	if err != nil {
		return Status{}, err
	}
	return s.status(ctx, l), nil
}

func (s *Service) status(ctx context.Context, spec metadata.Link) Status {
	l := s.runningLinks()[spec.Name]
	if l == nil || !reflect.DeepEqual(l.Link, spec) {
		l = s.newLink(ctx, spec)
		defer l.stop()
	}
	img := s.Node.Image()
	state := img.LinkState(spec.Name)
	topics, lateErr := l.topicStatuses(ctx, img, spec.Paused)
	st := Status{Name: spec.Name, From: spec.From, State: "running", Forward: spec.Forward, Writable: spec.Writable,
		Parts: state.SyncResults(), NotCopied: state.Rejections(),
		Settings: Settings{spec.Topics, spec.Exclude, spec.BytesPerSecond, millis(spec.IntervalMillis).String(),
			!spec.Groups, !spec.Rights},
		Topics: topics, Notes: l.statusNotes(img), ACLWarning: l.aclWarning(img)}
	if spec.Ending {
		st.State = "ending"
	} else if spec.Paused {
		st.State = statePaused
	}
	if spec.Groups {
		st.Groups = groupStatuses(img, spec.Name)
	}
	if spec.Rights {
		st.UsersWithoutPassword = l.state().Report(metadata.ReportUsers, "")
	}
	for _, name := range l.onlyLocalTopics(img) {
		st.NotCopied[name] = cmp.Or(st.NotCopied[name], reasonOnlyLocal)
	}
	for _, part := range requiredParts(img, spec) {
		st.Parts[part] = cmp.Or(st.Parts[part], metadata.SyncNotChecked+" yet")
		if spec.Restored {
			st.Parts[part] = metadata.SyncNotChecked + " since the restore"
		}
	}
	complete := isWaveComplete(img, spec)
	if complete && spec.Rights {
		st.Parts[partACLs], st.Parts[partQuotas] = notSynced, notSynced
	}
	accepted := state.Reports(metadata.ReportAccepted)
	for _, begun := range mapkeys.Sorted(accepted) {
		st.Accepted = append(st.Accepted, strings.Split(accepted[begun], "\n")...)
	}
	if spec.Restored {
		return st // it isn't healthy, because nothing was compared
	}

	if lateErr == nil && !l.knownUnreachable() {
		limited, cancel := context.WithTimeout(ctx, statusTimeout)
		defer cancel()
		var late map[string]string
		late, lateErr = l.lateTopics(limited)
		maps.Copy(st.NotCopied, late)
	}
	switch {
	case l.wasEmptied(img):
		st.Parts[partTopics] = l.emptiedNotice()
	case errors.Is(lateErr, errUnreachable) && st.Parts[partTopics] != metadata.SyncOK: // the sync has stored the cause
		st.Parts[partTopics] = uncheckedLateRecords + st.Parts[partTopics]
	case lateErr != nil:
		st.Parts[partTopics] = uncheckedLateRecords + describe(lateErr)
	default:
		st.Healthy = st.isHealthy()
	}
	return st
}

// isHealthy reports whether the topics, parts and groups show no problem. It ignores the parts once all topics are
// promoted, because they no longer have to match the source.
func (st Status) isHealthy() bool {
	promoted := len(st.Topics) > 0
	for _, t := range st.Topics {
		if t.Problem != "" {
			return false
		}
		promoted = promoted && t.State == string(metadata.Promoted)
	}
	for part, result := range st.Parts {
		if result != metadata.SyncOK && part != partUsers && !promoted {
			return false
		}
	}
	return len(st.NotCopied) == 0 &&
		!slices.ContainsFunc(st.Groups, func(g GroupStatus) bool { return g.State == metadata.GroupConflict })
}

func groupStatuses(img *metadata.Image, link string) (all []GroupStatus) {
	state := img.LinkState(link)
	groups := state.Groups()
	for name, reason := range state.LiveReports(metadata.ReportWaiting) {
		if !state.HasJoined(name) {
			groups[name] = metadata.SourceGroup{State: metadata.GroupWaiting, Detail: reason}
		}
	}
	spec, _ := img.Link(link)
	for _, name := range mapkeys.Sorted(groups) {
		g := groups[name]
		switch {
		case !g.State.HoldsCopies() && g.State != metadata.GroupNotChecked:
		case state.HasMoved(name):
			g = metadata.SourceGroup{State: metadata.GroupMoved} // the group has moved since the latest sync
		case spec.Restored:
			g = metadata.SourceGroup{State: metadata.GroupNotChecked} // Resume stores this state
		}
		all = append(all, GroupStatus{Name: name, State: g.State, Detail: g.Detail})
	}
	return all
}

// topicStatuses describes the link's topics. The error says why promoted ones can't be checked for late records.
func (l *link) topicStatuses(ctx context.Context, img *metadata.Image, paused bool) ([]TopicStatus, error) {
	limited, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	partitions := partitionsOf(img, img.LinkState(l.Name).TopicsIn(metadata.Following, metadata.Promoting))
	lag := lagView{source: l.listSource(limited, partitions, offsetspec.Latest),
		local: l.listLocal(ctx, partitions, offsetspec.Latest)}
	maps.DeleteFunc(partitions, func(tp partition, _ int32) bool { return lag.source[tp].offset <= lag.local[tp].offset })
	lag.latest = l.listLocal(ctx, partitions, offsetspec.MaxTimestamp)
	lag.now = time.Now()
	var failure error
	if l.knownUnreachable() {
		failure = errUnreachable
	}
	late, lateErr := l.lateRecords(limited, failure)
	if !paused {
		l.awaitUndated(ctx, lag)
	}
	problems, marked := img.LinkState(l.Name).LiveReports(metadata.ReportProblem), unverifiedTopics(img.LinkState(l.Name))
	all := []TopicStatus{}
	for _, name := range img.MirrorTopics(l.Name) {
		f, _ := img.MirrorTopic(name)
		event := l.state().Report(metadata.ReportEvent, name)
		// Omit the differences that the failed promotion listed, because Status.Parts has the current ones.
		reason, _, _ := strings.Cut(f.Reason, firstDifference)
		t := TopicStatus{Name: name, State: string(f.State), Partitions: len(img.Topic(name).Partitions),
			Note: cmp.Or(reason, event)}
		switch f.State {
		case metadata.Stopped:
			t.Problem, t.Note = f.Reason, event
		case metadata.Sealed:
			t.State = string(metadata.Promoting)
		case metadata.Promoted:
			switch found := late[name]; {
			case found.late != "" && found.gone != "":
				t.Problem = found.late + ", where the topic was " + found.gone + ". Run 'kbroker follow recover' to clear " +
					"this problem"
			case found.late != "":
				t.Problem = found.late + ". Run 'kbroker follow recover' to copy them"
			case found.gone == "re-created":
				t.Note = "the topic was re-created at the source, and its new records are not copied"
			case l.state().WasRecovered(name):
				t.Note = cmp.Or(event, reason)
			}
		default:
			t.Problem = cmp.Or(problems[name], lag.measure(&t))
			if marked[name] {
				t.Problem = cmp.Or(t.Problem, l.unverifiedProblem())
			}
			switch {
			case f.State != metadata.Following:
			case marked[name]:
				t.State = stateUnverified
			case paused:
				t.State, t.Problem = statePaused, ""
			case t.RecordsBehind == nil:
			case t.SecondsBehind == nil || *t.SecondsBehind > copyingAge.Seconds():
				t.State = stateCopying
			}
		}
		all = append(all, t)
	}
	return all, lateErr
}

// lagView holds the end offsets in both clusters, and the latest local record of each partition that lags.
type lagView struct {
	source, local, latest map[partition]listed
	// now is when they were read.
	now time.Time
}

// isUndated reports whether a partition lags, and its highest timestamp doesn't show for how long.
func (v lagView) isUndated(tp partition) bool {
	last, lagged := v.latest[tp]
	if !lagged || v.local[tp].err != nil || v.local[tp].offset >= v.source[tp].offset {
		return false
	}
	return last.err != nil || last.timestampMillis <= 0 || last.timestampMillis > v.now.UnixMilli()
}

// awaitUndated gives the undated partitions time to reach the source's end offsets, and updates v.local. One that
// follows the source closely does so almost immediately.
func (l *link) awaitUndated(ctx context.Context, v lagView) {
	ctx, cancel := context.WithTimeout(ctx, undatedLagWait)
	defer cancel()
	for {
		undated := map[partition]int32{}
		for tp := range v.latest {
			if v.isUndated(tp) {
				undated[tp] = -1
			}
		}
		if len(undated) == 0 || !wake.Sleep(ctx, undatedLagInterval) {
			return
		}
		for tp, end := range l.listLocal(ctx, undated, offsetspec.Latest) {
			if end.err == nil {
				v.local[tp] = end
			}
		}
	}
}

// measure sets the lag fields of t. If the lag can't be determined, it returns the reason.
func (v lagView) measure(t *TopicStatus) (problem string) {
	records, age, undated := int64(0), time.Duration(0), false
	for n := range int32(t.Partitions) {
		tp := partition{Topic: t.Name, Partition: n}
		if err := v.source[tp].err; err != nil {
			return describe(err)
		}
		if err := v.local[tp].err; err != nil {
			return "partition " + strconv.Itoa(int(n)) + " in this cluster: " + err.Error()
		}
		records += max(v.source[tp].offset-v.local[tp].offset, 0)
		undated = undated || v.isUndated(tp)
		if last, lags := v.latest[tp]; lags && last.err == nil && last.timestampMillis > 0 {
			age = max(age, v.now.Sub(time.UnixMilli(last.timestampMillis)))
		}
	}
	t.RecordsBehind = &records
	if !undated {
		t.SecondsBehind = new(age.Round(100 * time.Millisecond).Seconds())
	}
	return ""
}

// Measure holds the metrics that this broker reports for one topic of a link.
type Measure struct {
	Link, Topic string
	// State is empty unless this broker is the coordinator, so that only one broker of the cluster reports the state.
	State string
	// Late reports that the source has received records since the promotion. Like State, it is set only on the
	// coordinator.
	Late bool
	// Leads is set if this broker leads partitions of the topic. The following fields cover only those partitions.
	Leads         bool
	RecordsBehind int64
	// SecondsBehind is the longest time since any of the partitions was last caught up with the source.
	SecondsBehind float64
	// Cuts is the number of times that the partitions were truncated because the source had lost records.
	Cuts int64
}

// Measures returns the metrics of all links' topics. It sends no requests.
func (s *Service) Measures() (all []Measure) {
	img := s.Node.Image()
	for _, spec := range img.Links() {
		byName := map[string]*Measure{}
		for _, name := range img.MirrorTopics(spec.Name) {
			m := &Measure{Link: spec.Name, Topic: name}
			if state, _ := img.MirrorState(name); s.isCoordinator(img) {
				m.State = string(state)
				if state == metadata.Following && spec.Paused {
					m.State = statePaused
				} else if state == metadata.Sealed {
					m.State = string(metadata.Promoting)
				}
				m.Late = img.LinkState(spec.Name).LateRecords(name) != ""
			}
			byName[name] = m
		}
		if l := s.runningLinks()[spec.Name]; l != nil {
			for _, mirror := range l.mirrors.shared.Load().mirrors {
				if m := byName[mirror.tp.Topic]; m != nil {
					r := mirror.currentReport()
					m.Leads, m.RecordsBehind, m.Cuts = true, m.RecordsBehind+r.lag, m.Cuts+r.truncations
					m.SecondsBehind = max(m.SecondsBehind, time.Since(r.caughtUpAt).Seconds())
				}
			}
		}
		for _, name := range mapkeys.Sorted(byName) {
			all = append(all, *byName[name])
		}
	}
	return all
}
