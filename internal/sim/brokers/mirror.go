package brokers

import (
	"context"
	"fmt"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/clusterlink"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// This file runs a cluster link's mirror on the partition's leader, and stands in for the goroutines around it.
// mirror_source.go has the source, mirror_faults.go what happens to both, and mirror_check.go the invariant.

// mirrored is the partition that the link mirrors.
var mirrored = storage.TopicPartition{Topic: "mirror"}

const (
	linkName = "link"
	// minMirrorRun leaves time for a pause that outlasts the source's tombstones, and for the copy after it.
	minMirrorRun = 18 * events.Second
	// maxNodeID is more than the ID of any node.
	maxNodeID = 16
)

// mirroring is the state of a run's cluster link.
type mirroring struct {
	w      *world
	source mirrorSource
	// stepInterval is the time between two requests to the source.
	stepInterval int64
	// running has the mirror of each process that takes itself for the leader.
	running map[*life]*runningMirror
	// verdict stands in for the link's mark of an unverified partition.
	verdict clusterlink.MirrorVerdict
	// quietUntil is the time until which the source gets no writes.
	quietUntil int64
	// pending counts the operator's changes that are not complete yet.
	pending   int
	promotion promotionKind
	// seen is the leader's position at the previous check.
	seen mirrorPosition
}

// runningMirror is the mirror of one leader.
type runningMirror struct {
	*clusterlink.SteppedMirror
	of *replica.Partition
	// stale is set while it needs the source's metadata. raising is set while it waits for a higher leader epoch, and
	// stepping while it waits for the disk.
	stale, raising, stepping bool
	neededEpoch              int32
}

// startMirroring creates the link and its topic, and starts the source's producer.
func (w *world) startMirroring() {
	m := &mirroring{w: w, running: map[*life]*runningMirror{},
		stepInterval: oneOf[int64](w.Rand, 20, 50, 100) * events.Millisecond,
		source: mirrorSource{epoch: w.Rand.Int32N(4), fetchBytes: oneOf(w.Rand, 400, 900),
			earlierValues: map[string][]string{}}}
	w.mirroring = m
	m.write()
	m.step()
	m.check()

	supported := map[string]string{}
	for id := range int32(maxNodeID) {
		supported[metadata.BrokerNote(id)] = "yes"
	}
	topic := metadata.SourceTopic{Name: mirrored.Topic, LeaderEpochs: []int32{m.source.epoch}, Configs: map[string]string{
		"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0", "internal.segment.bytes": "1024",
		"delete.retention.ms": fmt.Sprint(sourceRetentionMillis)}}

	m.change(func(img *metadata.Image) metadata.Operation {
		_, confirmed := img.LinkNote(linkName, metadata.BrokerNote(1))
		switch {
		case img.Topic(topicName) == nil: // the brokers have not all joined yet
			return awaited{}
		case !img.HasLinks():
			return metadata.SetLink{Link: metadata.Link{Name: linkName}, New: true}
		case !confirmed:
			return metadata.SetLinkNotes{Link: linkName, Notes: supported}
		case img.Topic(mirrored.Topic) == nil:
			return metadata.FollowTopics{Link: linkName, Topics: []metadata.SourceTopic{topic}}
		}
		return nil
	}, func() { w.After(events.Second, "mirror fault", m.nextFault) })
}

// awaited takes the place of an operation that can't be sent yet.
type awaited struct{ metadata.Operation }

// change keeps sending the operation that next returns for the newest image. Once that is nil, it calls then.
func (m *mirroring) change(next func(*metadata.Image) metadata.Operation, then func()) {
	op := next(m.w.newest)
	if op == nil {
		then()
		return
	}
	if _, waits := op.(awaited); !waits {
		m.w.onController(func(c *life) { c.Decide(op, func(any, error) {}) })
	}
	m.pending++
	m.w.After(200*events.Millisecond, "change the link", func() {
		m.pending--
		m.change(next, then)
	})
}

// write keeps setting and deleting keys until the faults end: at the source, and here once the topic is promoted. Most
// keys soon go cold, so that no later value hides a wrong one.
func (m *mirroring) write() {
	w := m.w
	if w.Healing {
		return
	}
	w.After(w.Rand.Int64N(120*events.Millisecond), "source", m.write)

	if l := m.leader(); l != nil && m.state() == metadata.Promoted && !l.Paused() {
		b := batch.NewBuilder()
		b.Append(l.n.wall(), fmt.Append(nil, ownKeyPrefix, w.Rand.IntN(10)), fmt.Append(nil, w.Now))
		l.tryAppend(mirrored, b)
	}
	if m.promotion == checkedPromotion || m.source.down || w.Now < m.quietUntil {
		return
	}
	const hotKeys = 12
	first := int(w.Now / (300 * events.Millisecond))
	key, value := first+w.Rand.IntN(hotKeys), fmt.Sprint(w.Now)
	if w.Chance(0.15) {
		key, value = w.Rand.IntN(first+hotKeys), ""
	}
	m.source.write(w.WallMillis(), fmt.Sprint(key), value)
}

func (m *mirroring) state() metadata.MirrorState {
	state, _ := m.w.newest.MirrorState(mirrored.Topic)
	return state
}

// leader returns the process that leads the partition in the latest epoch, or nil.
func (m *mirroring) leader() *life {
	info := m.w.newestInfo(mirrored)
	if info == nil || info.Leader < 0 {
		return nil
	}
	l, r := m.w.nodes[info.Leader-1].life, m.w.replicaOn(info.Leader, mirrored)
	if r == nil || l.Dead || !l.leads(r) || r.epoch != info.LeaderEpoch {
		return nil
	}
	return l
}

// step lets each process that takes itself for the leader send its next request.
func (m *mirroring) step() {
	m.w.After(m.stepInterval, "mirror", m.step)
	for _, n := range m.w.nodes {
		if l := n.life; l != nil && !l.Paused() {
			l.Do(func() { m.stepOn(l) })
		}
	}
}

func (m *mirroring) stepOn(l *life) {
	w, r := m.w, l.replicas[mirrored]
	link, _ := l.img.Link(linkName)
	if r == nil || !l.leads(r) || link.Paused || !clusterlink.FetchesRecords(l.img, mirrored.Topic) {
		delete(m.running, l)
		return
	}
	running := m.running[l]
	if running == nil || running.of != r.p {
		if m.source.down { // a mirror starts with the source's metadata
			return
		}
		// A link relies on a clock that agrees with the source's.
		now := func() time.Time { return time.UnixMilli(w.WallMillis()) }
		running = &runningMirror{SteppedMirror: clusterlink.NewSteppedMirror(r.p, &m.source, now), of: r.p, stale: true}
		m.running[l] = running
	}
	if running.stale && !m.source.down {
		m.refresh(l, running)
	}
	if running.stepping {
		return
	}
	running.stepping = true
	l.onDisk(func() {
		running.stepping = false
		if m.running[l] == running {
			m.fetch(l, running)
		}
	})
}

// refresh gives a mirror the source's metadata, and raises the partition's leader epoch if it needs that.
func (m *mirroring) refresh(l *life, running *runningMirror) {
	running.SetOrigin(m.source.epoch, l.img.Layers(m.w.static, l.n.id, mirrored.Topic))
	needed := max(m.source.epoch, running.neededEpoch)
	running.stale = needed > running.of.LeaderEpoch()
	if !running.stale || running.raising {
		return
	}
	running.raising = true
	topic := metadata.SourceTopic{Name: mirrored.Topic, LeaderEpochs: []int32{needed}}
	l.Decide(metadata.FollowTopics{Link: linkName, Topics: []metadata.SourceTopic{topic}},
		func(any, error) { running.raising = false })
}

func (m *mirroring) fetch(l *life, running *runningMirror) {
	w, before := m.w, running.of.LogEndOffset()
	step := running.Step(context.Background(), m.verdict)
	if step.Verdict != m.verdict {
		w.Note("node %d changes the mirror's verdict to %v", l.n.id, step.Verdict)
	}
	m.verdict, running.neededEpoch = step.Verdict, step.NeededEpoch
	running.stale = running.stale || step.StaleMetadata
	if step.StopReason != "" && !l.Dead {
		w.Broken("Mirror", "node %d stops the mirror: %s", l.n.id, step.StopReason)
	}

	if end := running.of.LogEndOffset(); end < before && !l.Dead {
		w.Note("node %d rewinds %v from %d to %d: %s", l.n.id, mirrored, before, end, step.Event)
		if m.source.down {
			w.Broken("Mirror", "node %d removes records while the source is down", l.n.id)
		}
		if end == 0 {
			w.stats.MirrorCopies++
			m.interruptCopy(l)
		}
		w.failSoon(l)
	}
}
