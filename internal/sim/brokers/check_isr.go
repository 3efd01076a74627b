package brokers

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
)

// This file checks the evidence on which a replica joins an ISR. By the time that it has joined, it has mostly fetched
// what it lacked.

// followership identifies a follower in one leader epoch.
type followership struct {
	leadership
	follower int32
}

// seenFetches is what a follower has shown to its leader.
type seenFetches struct {
	// end is the highest fetch offset, and brokerEpoch the latest broker epoch.
	end, brokerEpoch int64
	// withoutEpoch is set after a fetch of a running broker that an operator has unregistered. As in Kafka, the
	// controller can't check such a one.
	withoutEpoch bool
}

// trackFetch is called before a leader handles a fetch, which may make it propose the follower.
func (w *world) trackFetch(leader *replica.Partition, r replica.ReplicaRead) {
	key := followership{leadership{logKey(leader.Name(), leader.TopicID()), leader.LeaderEpoch()}, r.ReplicaID}
	seen := w.fetches[key]
	w.fetches[key] = seenFetches{end: max(seen.end, r.Offset), brokerEpoch: max(seen.brokerEpoch, r.ReplicaEpoch),
		withoutEpoch: seen.withoutEpoch || r.ReplicaEpoch < 0}
}

// checkProposal checks that the latest leader proposes only followers that have fetched all committed records.
func (l *life) checkProposal(p *replica.Partition, change metadata.AlterPartition) {
	w, r, info := l.w, l.replicas[p.Name()], l.w.newestInfo(p.Name())
	if r == nil || r.p != p || info == nil || info.PartitionEpoch != change.PartitionEpoch || !l.isSound(r) {
		return
	}
	if w.newest.TopicByID(p.TopicID()) == nil { // info belongs to a later topic of that name
		return
	}

	// The leader can't know how many records of earlier epochs are committed.
	required := max(w.committedEnd[r.key], r.log().EndOffsetForEpoch(change.LeaderEpoch-1).EndOffset)
	for _, m := range change.ISR {
		fetched := w.fetches[followership{leadership{r.key, change.LeaderEpoch}, m.BrokerID}]
		if !slices.Contains(info.ISR, m.BrokerID) && fetched.end < required {
			w.Broken("In sync", "%v may be committed up to %d, and node %d proposes node %d, which has fetched up to %d",
				r.tp, required, l.n.id, m.BrokerID, fetched.end)
		}
	}
}

// checkJoins checks that a replica joins an ISR only on a fetch of its broker's current process (KIP-903).
func (w *world) checkJoins(tp storage.TopicPartition, before, after *metadata.Image) {
	old, next := before.Partition(tp.Topic, tp.Partition), after.Partition(tp.Topic, tp.Partition)
	if old == nil || next == nil || old.LeaderEpoch != next.LeaderEpoch || next.PartitionEpoch != old.PartitionEpoch+1 {
		return
	}
	for _, id := range next.ISR {
		fetched := w.fetches[followership{leadership{logKey(tp, after.Topic(tp.Topic).ID), next.LeaderEpoch}, id}]
		if !slices.Contains(old.ISR, id) && !fetched.withoutEpoch && fetched.brokerEpoch != after.Broker(id).Epoch {
			w.Broken("In sync", "node %d joins the ISR of %v in broker epoch %d, and has fetched in epoch %d", id, tp,
				after.Broker(id).Epoch, fetched.brokerEpoch)
		}
	}
}
