package clusterlink

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// statusTime is how long a status waits for the source's ends.
const statusTime = 3 * time.Second

// The states that users see beside those of the metadata.
const (
	// copying topics are further behind than a living copy is.
	copying = "copying"
	paused  = "paused"
	// copyingAge is how old the newest record of a copy that is behind may be while it counts as following.
	copyingAge = 5 * time.Second
)

// Status describes a link. It has none of its properties, which may hold passwords.
type Status struct {
	Name string   `json:"name"`
	From []string `json:"from"`
	// State is running, paused or ending.
	State    string `json:"state"`
	Forward  bool   `json:"forward,omitempty"`
	Writable bool   `json:"writable,omitempty"`
	// Healthy says that all topics get on, and that nothing was left behind at the source.
	Healthy bool `json:"healthy"`
	// Parts says "ok", or what is wrong, for topics, settings, groups, acls, quotas and users.
	Parts  map[string]string `json:"parts"`
	Topics []TopicStatus     `json:"topics"`
	// NotCopied says why some of the chosen topics have no copy.
	NotCopied map[string]string `json:"notCopied,omitempty"`
	// UsersWithoutPassword are SCRAM users of the source that can't log in here yet.
	UsersWithoutPassword string `json:"usersWithoutPassword,omitempty"`
}

// TopicStatus describes a topic of a link.
type TopicStatus struct {
	Name string `json:"name"`
	// State is copying, following, paused, stopped, promoting or promoted.
	State      string `json:"state"`
	Partitions int    `json:"partitions"`
	// RecordsBehind is how many offsets the source has more, SecondsBehind the age of the newest record here if there are
	// any. Both are missing where a side doesn't answer.
	RecordsBehind *int64   `json:"recordsBehind,omitempty"`
	SecondsBehind *float64 `json:"secondsBehind,omitempty"`
	// Trouble is why the topic doesn't get on, or what is only at the source after its promotion.
	Trouble string `json:"trouble,omitempty"`
	// Note is the last thing that has happened to it.
	Note string `json:"note,omitempty"`
}

// statuses describes all links.
func (s *Service) statuses(ctx context.Context) []Status {
	links := s.Node.Image().Links()
	all := make([]Status, len(links))
	var asking sync.WaitGroup
	for i, l := range links {
		asking.Go(func() { all[i] = s.status(ctx, l) })
	}
	asking.Wait()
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

func (s *Service) status(ctx context.Context, l metadata.Link) Status {
	img := s.Node.Image()
	st := Status{Name: l.Name, From: l.From, State: "running", Forward: l.Forward, Writable: l.Writable,
		Parts: img.LinkNotes(l.Name, partNote), NotCopied: img.LinkNotes(l.Name, refusedNote), Topics: []TopicStatus{}}
	st.UsersWithoutPassword, _ = img.LinkNote(l.Name, usersNote)
	if l.Ending {
		st.State = "ending"
	} else if l.Paused {
		st.State = paused
	}
	names := img.FollowedTopics(l.Name)
	copies := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		state, _ := img.FollowState(name)
		return !state.Copy() || state == metadata.Stopped
	})
	ends, troubles := s.endsOf(ctx, l, partitionsOf(img, copies)), troublesOf(img, l.Name)
	st.Healthy = len(st.NotCopied) == 0 && (st.Parts["topics"] == wellDone || len(copies) == 0 && len(names) > 0)
	for _, name := range names {
		f, _ := img.Followed(name)
		t := TopicStatus{Name: name, State: string(f.State), Partitions: len(img.Topic(name).Partitions)}
		event, _ := img.LinkNote(l.Name, eventNote+name)
		t.Note = cmp.Or(f.Reason, event)
		switch f.State {
		case metadata.Stopped:
			t.Trouble, t.Note = f.Reason, event
		case metadata.Sealed:
			t.State = string(metadata.Promoting)
		case metadata.Promoted:
			t.Trouble, _ = img.LinkNote(l.Name, lateNote+name)
		default:
			t.Trouble = cmp.Or(troubles[name], ends.measure(&t))
			if f.State == metadata.Following && l.Paused {
				t.State, t.Trouble = paused, ""
			} else if f.State == metadata.Following && t.SecondsBehind != nil && *t.SecondsBehind > copyingAge.Seconds() {
				t.State = copying
			}
		}
		st.Healthy = st.Healthy && t.Trouble == ""
		st.Topics = append(st.Topics, t)
	}
	return st
}

// troublesOf returns what the brokers that are there say of a link's topics.
func troublesOf(img *metadata.Image, link string) map[string]string {
	troubles, notes := map[string]string{}, img.LinkNotes(link, troubleNote)
	for _, name := range slices.Sorted(maps.Keys(notes)) {
		id, topic, _ := strings.Cut(name, "/")
		if n, _ := strconv.ParseInt(id, 10, 32); img.Broker(int32(n)) != nil && !img.Broker(int32(n)).Fenced {
			troubles[topic] = notes[name]
		}
	}
	return troubles
}

// bothEnds are the ends of partitions at the source and here, and the newest records here.
type bothEnds struct {
	source, here, newest map[partition]listed
}

func (s *Service) endsOf(ctx context.Context, spec metadata.Link, partitions map[partition]int32) bothEnds {
	from := newSource(spec)
	defer from.close()
	if l := s.running(spec.Name); l != nil {
		from = l.source
	}
	asking, cancel := context.WithTimeout(ctx, statusTime)
	defer cancel()
	e := bothEnds{source: listing{partitions: partitions, timestamp: latest}.ask(asking, from)}
	e.here = s.listHere(ctx, partitions, latest)
	behind := maps.Clone(partitions)
	maps.DeleteFunc(behind, func(tp partition, _ int32) bool { return e.source[tp].offset <= e.here[tp].offset })
	e.newest = s.listHere(ctx, behind, newest)
	return e
}

// measure says how far a topic is behind, or returns why that isn't known.
func (e bothEnds) measure(t *TopicStatus) (trouble string) {
	records, age := int64(0), time.Duration(0)
	for n := range int32(t.Partitions) {
		tp := partition{Topic: t.Name, Partition: n}
		if err := e.source[tp].err; err != nil {
			return inWords(err)
		}
		if err := e.here[tp].err; err != nil {
			return "partition " + strconv.Itoa(int(n)) + " here: " + err.Error()
		}
		records += max(e.source[tp].offset-e.here[tp].offset, 0)
		if last, behind := e.newest[tp]; behind && last.err == nil && last.timestampMillis > 0 {
			age = max(age, time.Since(time.UnixMilli(last.timestampMillis)))
		}
	}
	t.RecordsBehind, t.SecondsBehind = &records, new(age.Round(100*time.Millisecond).Seconds())
	return ""
}

// Measure is what a broker knows by itself of a topic of a link, for metrics.
type Measure struct {
	Link, Topic string
	// State is the topic's if this broker is the steward, else empty: one broker of the cluster tells it.
	State string
	// Late says that the source has got records since the promotion; it goes with State.
	Late bool
	// Leads says that the other fields count partitions that this broker leads.
	Leads         bool
	RecordsBehind int64
	// SecondsBehind is how long ago the partition that is furthest behind had all of the source's records.
	SecondsBehind float64
	Cuts          int64
}

// Measures returns the metrics of all links' topics. It asks nobody.
func (s *Service) Measures() (all []Measure) {
	img := s.Node.Image()
	for _, spec := range img.Links() {
		byName := map[string]*Measure{}
		names := img.FollowedTopics(spec.Name)
		for _, name := range names {
			m := &Measure{Link: spec.Name, Topic: name}
			if state, _ := img.FollowState(name); s.isSteward(img) {
				if m.State = string(state); state == metadata.Following && spec.Paused {
					m.State = paused
				} else if state == metadata.Sealed {
					m.State = string(metadata.Promoting)
				}
				_, m.Late = img.LinkNote(spec.Name, lateNote+name)
			}
			byName[name] = m
		}
		if l := s.running(spec.Name); l != nil {
			for _, c := range l.copier.shared.Load().copies {
				if m, r := byName[c.tp.Topic], c.reported(); m != nil {
					m.Leads, m.RecordsBehind, m.Cuts = true, m.RecordsBehind+r.behind, m.Cuts+r.cuts
					m.SecondsBehind = max(m.SecondsBehind, time.Since(r.caughtUp).Seconds())
				}
			}
		}
		for _, name := range names {
			all = append(all, *byName[name])
		}
	}
	return all
}
