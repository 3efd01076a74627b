package quorum

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// ErrSecondCluster is the fatal error of a controller that has bootstrapped a new cluster while all other nodes of its
// previous cluster were down.
var ErrSecondCluster = errors.New("this node has bootstrapped a second cluster with the same cluster ID")

// secondCluster reports whether an unknown node treats this node as a voter while this node's own cluster is still
// empty. That means that this node has bootstrapped a duplicate of the sender's cluster.
func (m *Member) secondCluster(message *raftpb.Message) bool {
	img := m.core.Image()
	toVoter := []raftpb.MessageType{raftpb.MsgPreVote, raftpb.MsgVote, raftpb.MsgApp, raftpb.MsgHeartbeat}
	return slices.Contains(toVoter, message.GetType()) && len(img.Brokers()) == 0 && img.NumTopics() == 0 &&
		len(m.core.quorum().Voters) == 1
}

// errOutgrown is the fatal error of an only voter whose cluster has another controller.
var errOutgrown = errors.New("this node is its cluster's only voter, but another node leads that cluster")

// outgrown reports whether an unknown node leads a later state of the quorum in which this node believes to be alone.
// Both would acknowledge records.
func (m *Member) outgrown(message *raftpb.Message) bool {
	q := m.core.quorum()
	return message.GetType() == raftpb.MsgHeartbeat && !m.core.joining && slices.Equal(q.Voters, []int32{m.cfg.NodeID}) &&
		(message.GetTerm() >= m.core.currentTerm() || int64(message.GetCommit()) > q.LogEndOffset)
}

// fromAnotherCluster reports whether a message must be dropped, and stops this node if it has split off.
func (m *Member) fromAnotherCluster(from int32, message *raftpb.Message) bool {
	switch {
	case m.core.Member(from):
		return false
	case m.core.Leads() && m.secondCluster(message):
		m.failed = fmt.Errorf("%w: node %d belongs to the original cluster, but this node's data directory no "+
			"longer has that cluster's metadata. Restart this node with its original data directory, or with an empty one "+
			"while the other nodes are running", ErrSecondCluster, from)
	case m.outgrown(message):
		m.failed = fmt.Errorf("%w: node %d. If this data directory is a copy from before the cluster grew, set it aside "+
			"and start with an empty one. If the other nodes are from before a recovery or restore, stop them",
			errOutgrown, from)
		return true
	}
	return m.core.Leads() // a leader knows all members of its quorum
}
