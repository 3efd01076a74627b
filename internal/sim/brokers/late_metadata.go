package brokers

import (
	"fmt"

	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/internal/txncoord"
)

// delayMetadata holds back a coordinator's Raft messages, as a slow metadata log does, while its heartbeats keep its
// lease alive. Usually its partitions then move to other brokers, so that it is the last to know.
func (w *world) delayMetadata(*life) {
	controller := w.controller()
	if controller == nil {
		return
	}
	shards := w.partitions(txncoord.StateTopic, groupcoord.OffsetsTopic)
	tp := shards[w.Rand.IntN(len(shards))]
	info := controller.img.Partition(tp.Topic, tp.Partition)
	if info == nil || info.Leader < 0 || info.Leader == controller.n.id || w.nodes[info.Leader-1].life == nil {
		return
	}
	l := w.nodes[info.Leader-1].life
	w.Note("-- the metadata of node %d is late", l.n.id)
	w.stats.MetadataDelays++
	l.n.metadataHeldUntil = max(l.n.metadataHeldUntil, w.Now+w.Between(500*events.Millisecond, 3*events.Second))

	switch w.Rand.IntN(4) {
	case 0: // the broker only lags
	case 1:
		controller.Do(func() {
			controller.member.q.Lost(quorum.ProcessExit{Node: l.n.id})
			controller.turn()
		})
	default:
		l.Do(l.terminate)
	}
}

// receiveRaft passes a Raft message to the node's member, unless its metadata is being delayed.
func (l *life) receiveRaft(from int32, message []byte) {
	if wait := l.n.metadataHeldUntil - l.w.Now; wait > 0 {
		l.Later(wait, "late metadata", func() { l.receiveRaft(from, message) })
		return
	}
	l.member.q.Receive(from, message)
	l.turn()
}

// spawnHealthyClients starts n producers and n members of groups that must never get a fatal error.
func (w *world) spawnHealthyClients(n int) {
	for i := range n {
		w.Spawn(fmt.Sprintf("healthy-producer-%d", i),
			func(t *clients.Task) { clients.HealthyProducer(t, i%2 == 0, w.partitions(topicName)) })
		w.Spawn(fmt.Sprintf("healthy-member-%d", i), func(t *clients.Task) { clients.HealthyMember(t, topicName) })
	}
}
