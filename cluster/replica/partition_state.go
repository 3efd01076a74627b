package replica

import "github.com/kbroker/kbroker/cluster/metadata"

// partitionState is an immutable snapshot of a partition's state.
type partitionState struct {
	info   *metadata.PartitionInfo
	minISR int // effective min.insync.replicas
	// since is the first leader epoch of this node's uninterrupted leadership, or -1 while it doesn't lead.
	since int32
	// mirrorState and link are set if the partition is mirrored from another cluster.
	mirrorState metadata.MirrorState
	link        string
	// behindTier is set while this node is the elected leader but its log conflicts with the remote log. During that time,
	// the since field is -1.
	behindTier bool
	// err is set once the partition has been stopped permanently; all methods then return it.
	err error
}

// isLeader reports whether this node acts as the partition's leader. It doesn't consider the node's lease.
func (s *partitionState) isLeader() bool { return s.since >= 0 }

// followsOther reports whether the partition has a leader other than the given node.
func (s *partitionState) followsOther(self int32) bool {
	return s.info.Leader >= 0 && s.info.Leader != self
}

// ledSince reports whether this node has been the leader without interruption since leaderEpoch. If not, the records
// that it appended in that epoch may have been replaced.
func (s *partitionState) ledSince(leaderEpoch int32) bool {
	return s.isLeader() && s.since <= leaderEpoch && leaderEpoch <= s.info.LeaderEpoch
}

// afterCommit returns ErrNotEnoughReplicasAfterAppend if the ISR has shrunk below min.insync.replicas since the append
// (rule PROD-23 in docs/contributing/kafka-rules.md).
func (s *partitionState) afterCommit() error {
	if s.err == nil && len(s.info.ISR) < s.minISR {
		return ErrNotEnoughReplicasAfterAppend
	}
	return nil
}
