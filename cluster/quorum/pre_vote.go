package quorum

import (
	"encoding/binary"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// entryID identifies an entry of the Raft log. A field is 0 if it is unknown.
type entryID struct{ index, term uint64 }

// preVoteContext is what a candidate adds to its pre-vote, as four unsigned varints. Older nodes ignore it.
type preVoteContext struct {
	// receiver and sender are entries that these nodes are known to have applied.
	receiver, sender entryID
}

func (p *preVoteContext) fields() []*uint64 {
	return []*uint64{&p.receiver.index, &p.receiver.term, &p.sender.index, &p.sender.term}
}

func decodePreVoteContext(b []byte) (p preVoteContext) {
	for _, field := range p.fields() {
		value, n := binary.Uvarint(b)
		if n <= 0 {
			break
		}
		*field = value
		b = b[n:]
	}
	return p
}

// preVoteContextFor returns the encoded context of a pre-vote for a node.
func (c *controller) preVoteContextFor(node int32) (b []byte) {
	p := preVoteContext{receiver: c.entryAt(c.appliedBy(node)), sender: c.entryAt(c.applied)}
	for _, field := range p.fields() {
		b = binary.AppendUvarint(b, *field)
	}
	return b
}

func (c *controller) entryAt(index uint64) entryID {
	term, _ := c.storage.Term(index) // 0 if the log doesn't have the entry, or a snapshot has replaced it
	return entryID{index: index, term: term}
}

// learnPromotion commits what a candidate has applied, if this node is asked to vote but takes itself for a learner.
// With a longer log, it would otherwise reject the candidate and never campaign, and two voters could elect nobody.
func (c *controller) learnPromotion(preVote *raftpb.Message) error {
	applied := decodePreVoteContext(preVote.GetContext()).sender
	if c.Leader() != 0 || slices.Contains(c.conf.GetVoters(), c.id) || applied.index <= c.applied || applied.term == 0 ||
		c.entryAt(applied.index) != applied {
		return nil
	}
	// Raft takes a commit index only from a leader, hence the empty append. The candidate ignores the response.
	err := c.raft.Step(&raftpb.Message{Type: raftpb.MsgApp.Enum(), From: preVote.From, To: preVote.To,
		Term: new(c.currentTerm()), Index: &applied.index, LogTerm: &applied.term, Commit: &applied.index})
	if err != nil {
		return err
	}
	return c.forgetLeader()
}
