package handlers

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/twmb/franz-go/pkg/kerr"
)

// leaderHint returns the current leader for a client that sent its request to the wrong broker (KIP-951). It returns
// nil if code isn't a leadership error or no leader is known. It also returns nil if NOT_LEADER_OR_FOLLOWER would name
// this broker as the leader, because the client would then retry in a loop.
func (h *Handlers) leaderHint(img *metadata.Image, code int16, name string, id metadata.TopicID,
	partition int32) *metadata.PartitionInfo {
	if code != kerr.NotLeaderForPartition.Code && code != kerr.FencedLeaderEpoch.Code {
		return nil
	}
	info := partitionOf(img, name, id, partition)
	if info == nil || info.Leader < 0 {
		return nil
	}
	if info.Leader == h.NodeID && code == kerr.NotLeaderForPartition.Code {
		return nil
	}
	return info
}

// partitionOf finds a partition by topic name or, if the name is empty, by topic ID.
func partitionOf(img *metadata.Image, name string, id metadata.TopicID, partition int32) *metadata.PartitionInfo {
	if name == "" {
		t := img.TopicByID(id)
		if t == nil {
			return nil
		}
		name = t.Name
	}
	return img.Partition(name, partition)
}
