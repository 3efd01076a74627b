package brokers

import (
	"path"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/storage"
)

// This file has the faults that aim at one partition, or at one step of a protocol.

// when calls then as soon as the condition holds. It gives up after a few seconds, or when the faults end.
func (w *world) when(condition func() bool, then func()) { w.within(6*events.Second, condition, then) }

// within is like when, but gives up after so many µs.
func (w *world) within(limit int64, condition func() bool, then func()) {
	deadline := w.Now + limit
	var poll func()
	poll = func() {
		switch {
		case w.Healing || w.Now > deadline:
		case condition():
			then()
		default:
			w.After(20*events.Millisecond, "when", poll)
		}
	}
	poll()
}

// target draws a partition of the log or the table. info is nil unless it has a leader.
func (w *world) target() (tp storage.TopicPartition, info *metadata.PartitionInfo) {
	tp = oneOf(w.Rand, w.partitions(topicName, table.Topic)...)
	if info = w.newestInfo(tp); info == nil || info.Leader < 0 {
		return tp, nil
	}
	return tp, info
}

// onController calls f with the active controller, if there is one.
func (w *world) onController(f func(*life)) {
	if l := w.controller(); l != nil {
		l.Do(func() { f(l) })
	}
}

// stall holds back the fetch responses that a broker gets from a leader.
func (w *world) stall(follower, leader int32, duration int64) {
	if l := w.nodes[follower-1].life; l != nil && l.fetchers[leader] != nil {
		k := l.fetchers[leader]
		k.busyUntil = max(k.busyUntil, w.Now+duration)
	}
}

func (w *world) stallFollower(l *life) {
	if _, info := w.target(); info != nil {
		w.stall(l.n.id, info.Leader, w.Between(0, 6*events.Second))
	}
}

// moveToNewReplica hands a partition to a broker that first has to copy the log, as compaction and trimming have left
// it.
func (w *world) moveToNewReplica(l *life) {
	tp, info := w.target()
	replicas := w.someReplicas()
	if info == nil || len(replicas) < w.replication.Replicas {
		return
	}
	w.moveTo(l, tp, replicas)
}

// moveTo reassigns a partition, and elects the first of the replicas. If that replica exists, it is removed first.
func (w *world) moveTo(l *life, tp storage.TopicPartition, replicas []int32) {
	info, next := w.newestInfo(tp), replicas[0]
	if slices.Contains(info.Replicas, next) {
		if w.replication.reduced() == len(replicas) {
			return
		}
		w.reassignTo(l, tp, replicas[1:])
	}

	removed := func() bool { return !slices.Contains(w.newestInfo(tp).Replicas, next) }
	inSync := func() bool { return slices.Contains(w.newestInfo(tp).ISR, next) }
	w.when(removed, func() {
		if w.leaving != nil && slices.Contains(replicas, w.leaving.id) {
			return
		}
		w.onController(func(c *life) { w.reassignTo(c, tp, replicas) })
		w.when(inSync, func() { w.elect(metadata.PreferredElection, tp) })
	})
}

func (w *world) elect(kind metadata.ElectionType, tp storage.TopicPartition) {
	op := metadata.ElectLeaders{Type: kind,
		Topics: []metadata.PartitionsOf{{Topic: tp.Topic, Partitions: []int32{tp.Partition}}}}
	w.onController(func(c *life) {
		if kind == metadata.UncleanElection && !slices.Contains(c.n.uncleanRequests, tp) {
			c.n.uncleanRequests = append(c.n.uncleanRequests, tp)
		}
		c.Decide(op, func(any, error) {})
	})
}

// loseInSyncReplicas now and then strands the records of a partition, preferably within a transaction.
func (w *world) loseInSyncReplicas() {
	if w.Healing {
		return
	}
	next := 10 * events.Millisecond
	if tp, info := w.target(); info != nil && len(info.ISR) > w.replication.MinISR {
		followers := slices.DeleteFunc(slices.Clone(info.Replicas), func(id int32) bool { return id == info.Leader })
		stalled := followers[:len(info.Replicas)-w.replication.MinISR]
		if w.Chance(0.003) || (w.hasOpenTransaction(stalled[0], tp) && w.Chance(0.2)) {
			w.Note("-- strand %v: %v stall", tp, stalled)
			w.strand(info, stalled)
			next = 4*events.Second + w.Between(0, 8*events.Second)
		}
	}
	w.After(next, "strand", w.loseInSyncReplicas)
}

// strand stalls some followers. Once the other replicas have committed records alone, it kills or isolates those.
func (w *world) strand(info *metadata.PartitionInfo, stalled []int32) {
	duration := 2*events.Second + w.Rand.Int64N(2*events.Second)
	for _, id := range stalled {
		w.stall(id, info.Leader, duration+3*events.Second)
	}
	w.After(duration, "lose replicas", func() {
		for _, id := range info.Replicas {
			if !slices.Contains(stalled, id) {
				w.takeAway(w.nodes[id-1], 2*events.Second+w.Rand.Int64N(3*events.Second))
			}
		}
	})
}

func (w *world) hasOpenTransaction(id int32, tp storage.TopicPartition) bool {
	r := w.replicaOn(id, tp)
	inTransaction := func(p storage.ProducerInfo) bool { return p.CurrentTxnStartOffset >= 0 }
	return r != nil && r.log() != nil && slices.ContainsFunc(r.log().Producers(), inTransaction)
}

// electUncleanly is an operator who doesn't wait for the in-sync replicas of an offline partition.
func (w *world) electUncleanly() {
	if w.Healing {
		return
	}
	w.After(w.Rand.Int64N(events.Second), "unclean elections", w.electUncleanly)
	for _, tp := range w.partitions(topicName, table.Topic) {
		if info := w.newestInfo(tp); info != nil && info.Leader < 0 {
			w.elect(metadata.UncleanElection, tp)
		}
	}
}

// stayAwayLong takes a node away. Once it is fenced, the clocks jump over the wait for its return.
func (w *world) stayAwayLong() {
	absent := oneOf(w.Rand, w.nodes...)
	w.Note("-- long absence: node %d", absent.id)
	w.takeAway(absent, 8*events.Second+w.Rand.Int64N(4*events.Second))
	w.After(3*events.Second, "clocks jump", w.skipAbsence)
}

// skipAbsence advances all clocks by the time for which compaction waits for a fenced broker.
func (w *world) skipAbsence() {
	w.trackClocks()
	for _, n := range w.nodes {
		n.jump += 10 * w.lagMillis
	}
	w.trackClocks()
}

// failSoon is called after a step that other brokers have yet to learn of. In some runs, the process may die first.
func (w *world) failSoon(l *life) {
	if !w.cfg.swarm.aimedKills || w.Healing || !w.Chance(0.25) {
		return
	}
	l.Later(w.Between(0, 4*w.Slow), "aimed kill", func() {
		w.Note("-- aimed kill: node %d", l.n.id)
		l.Die(w.losesPower())
	})
}

// damageSoon is called after a deletion of records, which may have left a log that starts within a batch of its only
// segment. In some runs, a replica then stops, and comes back without that log's segments.
func (w *world) damageSoon(tp storage.TopicPartition) {
	if !w.cfg.damagesStorage() || !w.Chance(0.8) {
		return
	}
	l := w.nodes[oneOf(w.Rand, w.newestInfo(tp).Replicas...)-1].life
	if l == nil {
		return
	}
	l.Later(w.Rand.Int64N(events.Second), "aimed damage", func() {
		if !w.Healing && w.mayDamage(l) {
			w.damaged, l.n.damageDue = l.n, true
			l.n.aimedDamage = func(d diskDamage) {
				w.Note("-- node %d comes back without the segments of %v", l.n.id, tp)
				d.removeSegments(d.segments(path.Join(dataDir, tp.String())), w.Chance(0.5))
			}
			l.terminate()
		}
	})
}

// alterPartitions sends a leader's ISR changes. In some runs, the request arrives late or a second time, while one of
// the followers that it lists falls behind or restarts.
func (l *life) alterPartitions(op metadata.AlterPartitions, then func(result any, err error)) {
	w := l.w
	if !w.cfg.swarm.lateISRChanges || w.Healing || !w.Chance(0.4) {
		l.Decide(op, then)
		return
	}
	delay := w.Rand.Int64N(4 * events.Second)
	if w.Chance(0.5) {
		l.Decide(op, then)
		then = func(any, error) {}
	}
	follower := oneOf(w.Rand, op.Partitions[0].ISR...).BrokerID
	w.stall(follower, l.n.id, delay+w.Delay())
	if other := w.nodes[follower-1].life; other != nil && other != l && w.Chance(0.3) {
		other.n.away = 1 + w.Rand.Int64N(delay/2+1)
		other.Later(0, "aimed kill", func() { other.Die(false) })
		w.cut[[2]int32{follower, l.n.id}] = w.Now + delay
	}
	l.Later(delay, "late ISR change", func() { l.Decide(op, then) })
}
