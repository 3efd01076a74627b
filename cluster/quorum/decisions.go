package quorum

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// inFlight is the entry that was proposed and isn't committed yet: an operation, or a change of the quorum's
// membership.
type inFlight struct {
	index, term uint64
	// image and delta are the operation's outcome. They aren't set for a membership change.
	image  *metadata.Image
	delta  metadata.Delta
	change bool
}

// busy reports whether an operation is in flight.
func (c *controller) busy() bool { return c.inFlight != nil }

// decision is the outcome of an operation's Decide method, before it is submitted to Raft.
type decision struct {
	inFlight
	result any
	// data holds the encoded records. It is empty if the operation changes nothing.
	data          []byte
	newPartitions int
}

// decide evaluates op against the latest image.
func (c *controller) decide(op metadata.Operation, env metadata.Env) (decision, error) {
	if !c.Leads() || c.busy() {
		return decision{}, ErrNotController
	}
	env.Applied = c.applied
	d, err := op.Decide(c.image, env)
	if err != nil || len(d.Records) == 0 {
		return decision{result: d.Result}, err
	}
	// Records that cannot be applied must not be committed: every node would fail on them at every startup.
	img, delta, err := c.image.Apply(c.applied+1, d.Records)
	if err != nil {
		return decision{}, err
	}
	decided := decision{inFlight: inFlight{index: c.applied + 1, term: c.term, image: img, delta: delta}, result: d.Result,
		data: metadata.EncodeRecords(nil, d.Records)}
	if len(decided.data) > maxProposalBytes {
		return decision{}, ErrProposalTooBig
	}
	for _, p := range delta.Partitions {
		if p.Old == nil {
			decided.newPartitions++
		}
	}
	return decided, nil
}

// submit proposes a decision to Raft. It returns ErrNotController if the leadership has changed since decide.
func (c *controller) submit(d decision) error {
	if !c.Leads() || c.busy() || d.term != c.term || d.index != c.applied+1 {
		return ErrNotController
	}
	if err := c.raft.Propose(d.data); err != nil {
		return notProposed(err)
	}
	c.inFlight = &d.inFlight
	return nil
}

// proposeChange proposes a membership change. Once busy returns false, the change is either committed or was lost in a
// leader change. A leadership transfer commits nothing.
func (c *controller) proposeChange(v VoterChange) error {
	if !c.Leads() || c.busy() {
		return ErrNotController
	}
	id := raftID(v.Node)
	if v.Kind == transferLeader {
		c.transferLeadership(v.Node)
		return nil
	}
	change := &raftpb.ConfChange{NodeId: &id}
	switch v.Kind {
	case promoteVoter:
		change.Type = raftpb.ConfChangeAddNode.Enum()
	case addLearner, demoteVoter:
		change.Type = raftpb.ConfChangeAddLearnerNode.Enum()
	case removeVoter:
		change.Type = raftpb.ConfChangeRemoveNode.Enum()
	}
	if err := c.raft.ProposeConfChange(change); err != nil {
		return notProposed(err)
	}
	c.inFlight = &inFlight{index: c.applied + 1, term: c.term, change: true}
	return nil
}

// notProposed translates the error for a proposal that Raft did not accept. Raft drops proposals during a leadership
// transfer. Raft's error for that case becomes ErrNotController, so that the caller retries with the next leader.
func notProposed(err error) error {
	if errors.Is(err, raft.ErrProposalDropped) {
		return ErrNotController
	}
	return fmt.Errorf("raft: %w", err)
}
