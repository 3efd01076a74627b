package clusterlink

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/byterate"
	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/config"
)

const (
	// reportInterval is how often the mirrorManager reads the mirrors' reports.
	reportInterval = 100 * time.Millisecond
	// deletionGrace is how long the source must report a topic as unknown before the topic is considered deleted. The
	// delay is needed because a source broker may have stale metadata.
	deletionGrace = 5 * time.Second
)

// mirrorManager mirrors the partitions that this broker leads, with one fetcher per source leader. All fields except
// shared are owned by the goroutine that calls run.
type mirrorManager struct {
	*link
	active   map[partition]*mirror
	fetchers map[string]*runningFetcher
	// problems and tombstones cache the link's state: the problems that this broker has reported, and all Tombstones.
	problems   map[string]string
	tombstones map[partition]metadata.MirrorTombstones
	// unknownSince holds, by topic, the time at which the source started to report the topic as unknown.
	unknownSince map[string]time.Time
	// unwrittenEvents holds each topic's latest event, until it is stored.
	unwrittenEvents map[string]string
	limiter         byterate.Limiter // for all of the link's fetchers on this broker
	// shared is the state that other goroutines read. To update it, store a new mirrorView; never modify the current one.
	shared atomic.Pointer[mirrorView]
}

// mirrorView is the state of a mirrorManager that other goroutines may read.
type mirrorView struct {
	mirrors []*mirror
	// topics is the source's latest metadata.
	topics map[string]sourceTopic
}

type runningFetcher struct {
	origins map[*mirror]origin
	stop    func()
}

func newMirrorManager(l *link) *mirrorManager {
	c := &mirrorManager{link: l, fetchers: map[string]*runningFetcher{}, unwrittenEvents: map[string]string{}}
	c.shared.Store(&mirrorView{})
	return c
}

func (c *mirrorManager) run(ctx context.Context) {
	defer c.assign(ctx, nil)
	var index uint64
	var backoff time.Duration
	var refreshAt time.Time
	stale := false
	for {
		changed, img := c.changed.Wait(), c.Node.Image()
		reassign := img.Index != index
		if reassign {
			index, stale = img.Index, c.findMirrors(img) || stale
		}
		stale = c.readReports(ctx) || stale
		if stale && !time.Now().Before(refreshAt) {
			stale, reassign = !c.refresh(ctx, img), true
			if time.Since(refreshAt) > maxBackoff {
				backoff = 0
			}
			backoff = min(nextBackoff(backoff), time.Second)
			refreshAt = time.Now().Add(backoff)
		}
		if reassign {
			c.assign(ctx, c.origins(img))
		}
		wait := reportInterval
		if len(c.active) == 0 {
			wait = c.interval()
		}
		if !wake.SleepOr(ctx, wait, changed) {
			return
		}
	}
}

// isMirrored reports whether records are fetched for a topic. A forced promotion stops fetching immediately.
func isMirrored(img *metadata.Image, topic string) bool {
	state, _ := img.MirrorState(topic)
	if state == metadata.Promoting {
		f, _ := img.MirrorTopic(topic)
		return !f.Promotion.Force
	}
	return state == metadata.Following
}

// findMirrors finds the partitions that this broker has to mirror, and reports whether any of them is new.
func (c *mirrorManager) findMirrors(img *metadata.Image) (added bool) {
	mirrors, brokers := map[partition]*mirror{}, 0
	for _, name := range img.MirrorTopics(c.Name) {
		if !isMirrored(img, name) {
			continue
		}
		for n, info := range img.Topic(name).Partitions {
			local, err := c.Node.Partition(name, int32(n))
			if err != nil || info.Leader != c.Node.NodeID() {
				continue
			}
			m := c.active[local.Name()]
			if m == nil || m.local != local {
				m, added = newMirror(local, time.Now()), true
				if c.Link.Forward {
					m.wasForwarded = c.forwarder.wasForwarded
				}
			}
			mirrors[m.tp] = m
		}
	}
	for _, b := range img.Brokers() {
		if b.Active() {
			brokers++
		}
	}
	c.active = mirrors
	state := img.LinkState(c.Name)
	c.problems, c.tombstones = state.Reports(metadata.ReportProblem.Of(c.Node.NodeID())), state.Tombstones()
	c.limiter.SetRate(float64(c.BytesPerSecond) / float64(max(brokers, 1)))
	c.shared.Store(&mirrorView{slices.Collect(maps.Values(mirrors)), c.shared.Load().topics})
	return added
}

// readReports stores the mirrors' reports. It returns true if the source's metadata must be refreshed.
func (c *mirrorManager) readReports(ctx context.Context) (stale bool) {
	var changes []metadata.LinkChange
	state, problems, stops := c.state(), map[string]string{}, map[string]string{}
	for tp, m := range c.active {
		m.updateReport(func(r *report) {
			if r.event != "" {
				c.log.Warn("discarded local records of a mirror partition to match the source's log", "topic", tp.Topic,
					"change", r.event)
				c.unwrittenEvents[tp.Topic] = time.Now().UTC().Format(time.RFC3339) + " " + r.event
			}
			if r.problem != "" {
				problems[tp.Topic] = max(problems[tp.Topic], r.problem)
			}
			if r.stopReason != "" {
				stops[tp.Topic] = r.stopReason
			}
			if r.tombstones != tombstonesSeen || r.markStored || len(c.tombstones) > 0 {
				changes = append(changes, c.tombstonesChange(tp, r))
			}
			stale, r.staleMetadata, r.event = stale || r.staleMetadata, false, ""
		})
	}
	own := metadata.ReportProblem.Of(c.Node.NodeID())
	for topic := range c.problems {
		changes = append(changes, state.SetReport(own, topic, ""))
	}
	for topic, problem := range problems {
		changes = append(changes, state.SetReport(own, topic, problem))
	}
	for topic, event := range c.unwrittenEvents {
		changes = append(changes, state.SetReport(metadata.ReportEvent, topic, event))
	}
	if c.change(ctx, changes...) == nil { // if the write fails, the next call repeats it
		clear(c.unwrittenEvents)
	}
	for topic, reason := range stops {
		c.stopTopic(ctx, topic, reason)
	}
	return stale
}

// tombstonesChange applies reconcileMark to a mirror's report, and returns the transition of the stored state.
func (c *mirrorManager) tombstonesChange(tp partition, r *report) metadata.LinkChange {
	switch r.reconcileMark(c.tombstones[tp]) {
	case c.tombstones[tp]:
		return metadata.LinkChange{}
	case metadata.TombstonesMissed:
		return c.state().MissTombstones(tp)
	}
	return c.state().StartRecopy(tp)
}

// reconcileTombstones compares a mirror's in-memory tombstoneState with the stored one, and returns the new value of
// each.
func reconcileTombstones(state tombstoneState, stored metadata.MirrorTombstones) (tombstoneState,
	metadata.MirrorTombstones) {
	switch {
	case state == recopyStarted && stored == "":
		return tombstonesSeen, ""
	case state == recopyStarted:
		return state, ""
	case stored == metadata.TombstonesRecopy:
		return recopyRequested, stored
	case state == tombstonesMissed:
		return state, metadata.TombstonesMissed
	}
	return state, stored
}

// refresh reads the source's metadata and raises the local leader epochs to the source's. It returns false if the
// refresh must be retried.
func (c *mirrorManager) refresh(ctx context.Context, img *metadata.Image) bool {
	names := mapkeys.Sorted(byTopic(c.active))
	if len(names) == 0 {
		return true
	}
	topics, err := c.source.topics(ctx, names)
	if err != nil {
		return false
	}
	c.shared.Store(&mirrorView{c.shared.Load().mirrors, topics})
	stops := c.stopReasons(img, topics)
	complete, raised := true, map[string]metadata.SourceTopic{}
	for tp, m := range c.active {
		t, n := topics[tp.Topic], tp.Partition
		switch {
		case stops[tp.Topic] != "":
			m.updateReport(func(r *report) { r.stopReason = stops[tp.Topic] })
		case t.leader(n) == "":
			complete = false
			problem := fmt.Sprintf("partition %d has no leader at the source", n)
			if t.err != nil {
				problem = describe(t.err)
			}
			m.updateReport(func(r *report) { r.problem = problem })
		case max(t.epochs[n], m.currentReport().neededEpoch) > m.local.LeaderEpoch():
			if raised[tp.Topic].Name == "" {
				f, _ := img.MirrorTopic(tp.Topic)
				raised[tp.Topic] = metadata.SourceTopic{Name: tp.Topic, ID: f.SourceID, LeaderEpochs: slices.Clone(t.epochs)}
			}
			raised[tp.Topic].LeaderEpochs[n] = max(t.epochs[n], m.currentReport().neededEpoch)
		}
	}
	_, err = c.applyTopics(ctx, slices.Collect(maps.Values(raised)))
	return complete && err == nil
}

// stopReasons returns the topics that were deleted or re-created at the source, each with the reason for stopping its
// mirror.
func (c *mirrorManager) stopReasons(img *metadata.Image, topics map[string]sourceTopic) map[string]string {
	stops, unknownSince := map[string]string{}, map[string]time.Time{}
	for name, t := range topics {
		if f, _ := img.MirrorTopic(name); wasRecreated(f, t) {
			stops[name] = reasonRecreated
		}
		if !errors.Is(t.err, kerr.UnknownTopicOrPartition) {
			continue
		}
		since, known := c.unknownSince[name]
		if !known {
			since = time.Now()
		}
		unknownSince[name] = since
		if time.Since(since) >= deletionGrace {
			stops[name] = reasonDeleted
		}
	}
	c.unknownSince = unknownSince
	return stops
}

// origins returns the origin of each mirror, grouped by the address of the source broker.
func (c *mirrorManager) origins(img *metadata.Image) map[string]map[*mirror]origin {
	all, topics := map[string]map[*mirror]origin{}, c.shared.Load().topics
	retentions := map[string]time.Duration{}
	for tp, m := range c.active {
		t := topics[tp.Topic]
		address := t.leader(tp.Partition)
		if address == "" || m.currentReport().stopReason != "" {
			continue
		}
		if _, known := retentions[tp.Topic]; !known {
			retentions[tp.Topic] = deleteRetention(img.Layers(c.Static, c.Node.NodeID(), tp.Topic))
		}
		if all[address] == nil {
			all[address] = map[*mirror]origin{}
		}
		all[address][m] = origin{t.id, address, t.epochs[tp.Partition], retentions[tp.Topic]}
	}
	return all
}

// deleteRetention returns a topic's delete.retention.ms, or a negative duration if the topic is not compacted.
func deleteRetention(settings config.Layers) time.Duration {
	if !slices.Contains(settings.List(config.Topic, "cleanup.policy"), "compact") {
		return -1
	}
	return millis(min(settings.Long(config.Topic, "delete.retention.ms"), 1<<40))
}

// assign starts and stops fetchers to match wanted. It stops the fetchers whose partitions have changed before it
// starts new ones, so that a mirror never has two owners.
func (c *mirrorManager) assign(ctx context.Context, wanted map[string]map[*mirror]origin) {
	for address, f := range c.fetchers {
		if !maps.Equal(f.origins, wanted[address]) {
			f.stop()
			delete(c.fetchers, address)
		}
	}
	for address, origins := range wanted {
		if c.fetchers[address] != nil {
			continue
		}
		mirrors := slices.SortedFunc(maps.Keys(origins), func(a, b *mirror) int { return comparePartitions(a.tp, b.tp) })
		for _, m := range mirrors {
			if m.origin != origins[m] {
				m.origin, m.retryAt = origins[m], time.Time{}
			}
		}
		fetching, cancel := context.WithCancel(ctx)
		var running sync.WaitGroup
		running.Go(func() { c.fetch(fetching, address, mirrors) })
		c.fetchers[address] = &runningFetcher{origins, func() { cancel(); running.Wait() }}
	}
}

// fetch runs a fetcher for the given mirrors, which have the same leader at the source, until ctx is canceled.
func (c *mirrorManager) fetch(ctx context.Context, address string, mirrors []*mirror) {
	conn := &fetchConn{source: c.source, address: address,
		byName: slices.ContainsFunc(mirrors, func(m *mirror) bool { return m.topicID == metadata.TopicID{} })}
	defer conn.close()
	f := newFetcher(conn, mirrors, c.SinceMillis, time.Now)
	for ctx.Err() == nil {
		f.maxBytes = fetchBytesAt(c.limiter.Rate())
		bytes, requested := f.step(ctx)
		if delay := c.limiter.Take(time.Now(), int64(bytes)); bytes > 0 && delay > 0 {
			wake.Sleep(ctx, delay)
		} else if !requested {
			wake.Sleep(ctx, minBackoff/4)
		}
	}
}

// fetchBytesAt returns how much a fetch should request at a rate: at most a quarter of a second's worth.
func fetchBytesAt(perSecond float64) int32 {
	if perSecond == 0 {
		return fetchBytes
	}
	return int32(min(max(perSecond/4, 1), fetchBytes))
}
