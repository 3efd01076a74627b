package quorum

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// Quorum is the state of the metadata quorum, as its leader sees it. Offsets are those of records in the metadata log:
// the entry with Raft index i has offset i-1.
type Quorum struct {
	LeaderID      int32 // -1 if there is no leader
	LeaderEpoch   int32 // Raft's term
	HighWatermark int64
	LogEndOffset  int64
	Voters        []int32
	// Learners replicate the log but don't vote. Kafka calls them observers.
	Learners []int32
	// Progress is the replication progress of the other nodes, by node ID. Only the leader knows it.
	Progress map[int32]ReplicaProgress
	// StalledDisks are the brokers that report a stalled disk. Only the leader knows them.
	StalledDisks []int32 `json:",omitempty"`
}

// AsOfMillis returns the time of this state on the leader's clock, the only clock that LastContactMillis may be
// compared with. The leader reports it as its last contact with itself. For a leader of an earlier release, which
// doesn't, the latest contact with another node approximates it.
func (q Quorum) AsOfMillis() (millis int64) {
	for _, p := range q.Progress {
		millis = max(millis, p.LastContactMillis)
	}
	return millis
}

// ReplicaProgress is a node's progress in the metadata log, as known to the leader.
type ReplicaProgress struct {
	// Match is the index of the last entry that the node is known to have.
	Match uint64
	// LastContactMillis is the time of the node's last message, on the leader's clock; 0 if there has been none.
	LastContactMillis int64
}

// quorum returns the state of the quorum as of the last completed write (see controller.written).
func (c *controller) quorum() Quorum {
	s := c.raft.BasicStatus()
	q := Quorum{LeaderID: -1, LeaderEpoch: int32(s.GetTerm()), HighWatermark: int64(s.GetCommit())}
	if s.Lead != 0 {
		q.LeaderID = nodeOfRaftID(s.Lead)
	}
	if last, err := c.storage.LastIndex(); err == nil { // the in-memory storage returns no errors
		q.LogEndOffset = int64(last)
	}
	q.Voters, q.Learners = nodesOfRaftIDs(c.conf.GetVoters()), nodesOfRaftIDs(c.conf.GetLearners())
	return q
}

// progress returns the replication progress of the other nodes, if this node leads. lastContact holds the time of each
// node's last message.
func (c *controller) progress(lastContact map[int32]int64) map[int32]ReplicaProgress {
	all := map[int32]ReplicaProgress{}
	c.raft.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		node := nodeOfRaftID(id)
		all[node] = ReplicaProgress{Match: p.Match, LastContactMillis: lastContact[node]}
	})
	return all
}

// Member reports whether a node is a voter or learner of the quorum.
func (c *controller) Member(node int32) bool {
	id := raftID(node)
	return slices.Contains(c.conf.GetVoters(), id) || slices.Contains(c.conf.GetLearners(), id)
}

// nodeOfRaftID is the inverse of raftID.
func nodeOfRaftID(id uint64) int32 { return int32(id - 1) }

func nodesOfRaftIDs(ids []uint64) (nodes []int32) {
	for _, id := range ids {
		nodes = append(nodes, nodeOfRaftID(id))
	}
	return nodes
}
