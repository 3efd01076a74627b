package quorum

import (
	"context"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// Proposal is an operation or voter change that has been submitted to a Member.
type Proposal struct {
	ctx    context.Context
	op     metadata.Operation
	change *VoterChange // set for a voter change, in which case op is nil
	result any
	err    error
	index  uint64
	done   chan struct{}
	then   func()
}

// NewProposal creates a proposal for an operation. The Member skips the proposal if ctx is already done when the
// proposal arrives.
func NewProposal(ctx context.Context, op metadata.Operation) *Proposal {
	return &Proposal{ctx: ctx, op: op, done: make(chan struct{})}
}

// NewChange creates a proposal for a voter change.
func NewChange(ctx context.Context, change *VoterChange) *Proposal {
	p := NewProposal(ctx, nil)
	p.change = change
	return p
}

// Then registers f to be called at the end of Finish. Call Then before the proposal is passed to a Member.
func (p *Proposal) Then(f func()) *Proposal {
	p.then = f
	return p
}

// Finish completes the proposal with its outcome. It is called once.
func (p *Proposal) Finish(result any, err error) {
	p.result, p.err = result, err
	close(p.done)
	if p.then != nil {
		p.then()
	}
}

// Context returns the proposer's context.
func (p *Proposal) Context() context.Context { return p.ctx }

// Done returns a channel that is closed when the proposal is finished.
func (p *Proposal) Done() <-chan struct{} { return p.done }

// Outcome returns the outcome of a finished proposal. The returned index is a Raft log index: a node that has applied
// the metadata log up to that index sees the proposal's effect.
func (p *Proposal) Outcome() (result any, index uint64, err error) { return p.result, p.index, p.err }
