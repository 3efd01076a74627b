package cluster

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/scrub"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage/dirs"
)

// stuckDeletionRounds is how many consecutive rounds of deletionInterval must find a deletion refused before it is a
// problem. That is at least a minute, which a virus scanner doesn't need.
const stuckDeletionRounds = 5

// StuckDeletion is a deletion that a broker's file system keeps refusing.
type StuckDeletion struct {
	Dir   string `json:"dir"`
	Cause string `json:"cause"`
}

// refusalTracker tells the refused deletions that pass from those that don't.
type refusalTracker struct {
	// rounds counts the consecutive rounds with a refusal, by directory. Only observe uses it.
	rounds map[string]int
	stuck  atomic.Pointer[[]StuckDeletion]
}

// observe takes the refusals of one round.
func (t *refusalTracker) observe(refusals []dirs.Refusal) {
	rounds := map[string]int{}
	var stuck []StuckDeletion
	for _, r := range refusals {
		rounds[r.Dir] = t.rounds[r.Dir] + 1
		if rounds[r.Dir] >= stuckDeletionRounds && len(stuck) < scrub.MaxListed {
			stuck = append(stuck, StuckDeletion{Dir: r.Dir, Cause: r.Cause.Error()})
		}
	}
	t.rounds = rounds
	t.stuck.Store(&stuck)
}

// list returns the first scrub.MaxListed stuck deletions.
func (t *refusalTracker) list() []StuckDeletion {
	if stuck := t.stuck.Load(); stuck != nil {
		return slices.Clone(*stuck)
	}
	return nil
}

// reviewRefusals ends a round of deletions. It signals retry if there are refusals, so that none is reported on the
// strength of an attempt from a whole retention interval ago.
func (n *Node) reviewRefusals(retry chan struct{}) {
	refusals := n.cfg.Manager.Refusals()
	n.refusals.observe(refusals)
	if len(refusals) > 0 {
		wake.Signal(retry)
	}
}

func isRetentionRefused(p *replica.Partition) bool { return p.OpenedLog().RetentionRefusal() != nil }

// StuckDeletions returns the deletions that each broker's file system keeps refusing.
func (n *Node) StuckDeletions(ctx context.Context) []BrokerResult[[]StuckDeletion] {
	results := callAllScrubbers[[]StuckDeletion](ctx, n, scrubCall{Deletions: true})
	for i, r := range results {
		// An older broker responds with its damaged replicas instead.
		results[i].Result = slices.DeleteFunc(r.Result, func(d StuckDeletion) bool { return d.Dir == "" })
	}
	return results
}
