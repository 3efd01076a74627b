package handlers

import "github.com/kbroker/kbroker/cluster/metadata"

// Fetching from followers (KIP-392). If replica.selector.class selects the rack-aware selector, a leader directs a
// consumer to a replica in the consumer's rack. A follower serves records up to its own high watermark, to any consumer
// whose Fetch version supports follower fetching. At damage in its log, it directs the consumer back to the leader.

// followerFetchSince is the first version in which consumers read from followers.
const followerFetchSince = 11

// selectsReplica reports whether the leader should look for a replica that is closer to the consumer.
func (f *fetchCall) selectsReplica() bool {
	return f.rack != "" && f.replicaID == consumerReplica && f.r.Version >= followerFetchSince &&
		f.h.settings.rackAware
}

// preferred chooses the replica from which the consumer should read a partition, like Kafka's RackAwareReplicaSelector.
// ok is false if the consumer should keep reading from the leader, either because the leader is in the consumer's rack
// or because that rack has no suitable follower. A follower is suitable if it is in sync, has the requested offset, and
// is reachable by the consumer. Of the suitable followers, the one with the highest log end offset is chosen.
func (f *fetchCall) preferred(row *fetchRow, img *metadata.Image) (id int32, ok bool) {
	rackOf := func(id int32) string {
		if b := img.Broker(id); b != nil && b.Rack != nil {
			return *b.Rack
		}
		return ""
	}
	if rackOf(f.h.NodeID) == f.rack {
		return 0, false
	}

	highestEnd := int64(-1)
	for _, follower := range row.part.SyncFollowers(row.request.offset) {
		if follower.End <= highestEnd || rackOf(follower.ID) != f.rack {
			continue
		}
		if _, _, reachable := f.h.endpointIn(img, f.r, follower.ID); reachable {
			id, ok = follower.ID, true
			highestEnd = follower.End
		}
	}
	return id, ok
}
