package brokers

import (
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/storage"
)

// This file has the incidents in which a healthy follower is behind its leader when something else happens. The
// follower must stay in the ISR.

// truncationTime is how long a truncation takes during SlowTruncation. It is too short to count as a stalled disk.
const truncationTime = 3 * events.Second

// slowTruncation gives two partitions the same replicas and different leaders. Then the leader of the second takes over
// the first, whose previous leader has uncommitted records and must truncate them.
func (w *world) slowTruncation() {
	truncated, other := w.partitions(topicName)[0], w.partitions(topicName)[1]
	next := w.follower(truncated)
	previous := w.leader(truncated).n
	replicas := slices.DeleteFunc(slices.Clone(w.info(truncated).Replicas), func(id int32) bool { return id == next.n.id })
	replicas = slices.Insert(replicas, 0, next.n.id)
	w.moveLeader(other, replicas, func() {
		w.expectStability(8*events.Second, true)
		previous.disk.slowLog = truncated
		w.fallBehind(next, truncated, 2*events.Second, func() { w.moveLeader(truncated, replicas, func() {}) })
		w.await("a follower truncates its log", func() bool { return w.Now < previous.disk.truncatesUntil }, func() {
			w.expectWritesTo([]storage.TopicPartition{other}, truncationTime-100*events.Millisecond)
			w.length += 2 * events.Second
		})
	})
}

// quorumOutage lasts longer than replica.lag.time.max.ms. One follower receives its last records only after its
// leader's lease has expired.
func (w *world) quorumOutage() {
	tp := w.partitions(topicName)[0]
	leader, duration := w.leader(tp), (w.lagMillis+6000)*events.Millisecond
	w.fallBehind(w.follower(tp), tp, 4*events.Second, func() {
		w.quorumDownUntil = w.Now + duration
		w.expectStability(duration+8*events.Second, true)
		w.await("the leader's lease expires", func() bool { return !leader.leased }, func() {})
	})
}

// clockJump advances a leader's wall clock by more than replica.lag.time.max.ms while a follower is behind.
func (w *world) clockJump() {
	tp := w.partitions(topicName)[0]
	w.expectStability(3*events.Second, true)
	w.fallBehind(w.follower(tp), tp, events.Second, func() { w.leader(tp).n.jump += 2 * w.lagMillis })
}

// fallBehind delays the fetch responses that a follower gets from a partition's leader for the given duration. It calls
// then as soon as the leader has records that the follower doesn't have.
func (w *world) fallBehind(follower *life, tp storage.TopicPartition, duration int64, then func()) {
	leader := w.leader(tp)
	follower.fetchers[leader.n.id].busyUntil = w.Now + duration
	w.startProducer(tp)
	w.await("a follower falls behind", func() bool {
		return follower.replicas[tp].p.LogEndOffset() < leader.replicas[tp].p.LogEndOffset()
	}, then)
}

// moveLeader assigns replicas to a partition, and calls then once the first of them leads and the cluster is healthy.
func (w *world) moveLeader(tp storage.TopicPartition, replicas []int32, then func()) {
	c := w.controller()
	c.Decide(metadata.AlterReassignments{Topics: []metadata.TopicReassignment{{Topic: tp.Topic,
		Partitions: []metadata.Reassignment{{Partition: tp.Partition, Replicas: replicas}}}}}, func(any, error) {})
	reassigned := func() bool { return slices.Equal(w.info(tp).Replicas, replicas) }
	w.await(fmt.Sprintf("%v is reassigned", tp), reassigned, func() {
		c.Decide(metadata.ElectLeaders{Type: metadata.PreferredElection}, func(any, error) {})
		w.await(fmt.Sprintf("%v has its new leader", tp), func() bool {
			return w.nodes[replicas[0]-1].life.replicas[tp].p.Serving() == nil && w.unhealthy() == ""
		}, then)
	})
}

// await calls then once the condition holds. If the run ends first, the incident has tested nothing, which is a
// violation.
func (w *world) await(what string, condition func() bool, then func()) {
	switch {
	case w.Healing:
		w.Broken("Progress", "the %s has ended before %s", w.cfg.Incident, what)
	case condition():
		w.Note("-- %s", what)
		then()
	default:
		w.After(10*events.Millisecond, "await", func() { w.await(what, condition, then) })
	}
}

// startProducer starts a producer that writes two batches to a partition.
func (w *world) startProducer(tp storage.TopicPartition) *clients.Task {
	return w.Spawn(fmt.Sprintf("producer-%d", len(w.Tasks)), func(t *clients.Task) {
		clients.IdempotentProducer(t, []storage.TopicPartition{tp}, 2)
	})
}

func (w *world) info(tp storage.TopicPartition) *metadata.PartitionInfo {
	return w.latestImage().Partition(tp.Topic, tp.Partition)
}

func (w *world) leader(tp storage.TopicPartition) *life { return w.nodes[w.info(tp).Leader-1].life }

// follower returns a random follower of a partition.
func (w *world) follower(tp storage.TopicPartition) *life {
	info := w.info(tp)
	ids := slices.DeleteFunc(slices.Clone(info.Replicas), func(id int32) bool { return id == info.Leader })
	return w.nodes[ids[w.Rand.IntN(len(ids))]-1].life
}
