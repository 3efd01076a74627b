package quorum

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// Raft lets a candidate win on the others' votes while its own disk still has the previous term. After a crash, it
// could win the same term again, and write other entries in it. Votes therefore wait until the term is durable.

// earlyVotes holds the votes that were granted before this node stored their term.
type earlyVotes struct {
	storedTerm uint64
	// held has at most one vote from each node.
	held []*raftpb.Message
}

// holdEarlyVote reports whether a vote has to wait for releaseEarlyVotes.
func (c *controller) holdEarlyVote(m *raftpb.Message) bool {
	e := &c.earlyVotes
	if m.GetReject() || m.GetTerm() != c.currentTerm() || m.GetTerm() <= e.storedTerm || !c.candidate() {
		return false
	}
	e.held = append(slices.DeleteFunc(e.held, func(h *raftpb.Message) bool { return h.GetFrom() == m.GetFrom() }), m)
	return true
}

// releaseEarlyVotes must be called when a term has become durable.
func (c *controller) releaseEarlyVotes(storedTerm uint64) {
	held := c.earlyVotes.held
	c.earlyVotes = earlyVotes{storedTerm: storedTerm}
	for _, m := range held {
		if !c.holdEarlyVote(m) {
			_ = c.raft.Step(m) // fails only if the voter has been removed from the quorum
		}
	}
}
