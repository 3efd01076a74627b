package cluster

import (
	"context"
	"slices"

	"github.com/kbroker/kbroker/cluster/replica"
)

// LargestTopic is the topic that takes the most space where a broker has run out of it. It is new in format version 20.
type LargestTopic struct {
	// Name is empty if the broker doesn't tell.
	Name  string `json:"name,omitempty"`
	Bytes int64  `json:"bytes,omitempty"`
	// InBudget is set if the budget has rejected writes, and not only a data directory.
	InBudget bool `json:"inBudget,omitempty"`
	// Expires is set if retention applies to it, AwaitsUploads if it is being copied to the object store, and
	// DelaysCompaction if it is compacted with a min.compaction.lag.ms.
	Expires          bool `json:"expires,omitempty"`
	AwaitsUploads    bool `json:"awaitsUploads,omitempty"`
	DelaysCompaction bool `json:"delaysCompaction,omitempty"`
}

// LargestTopic asks a full broker what fills it.
func (n *Node) LargestTopic(ctx context.Context, broker int32) (LargestTopic, error) {
	return callScrubber[LargestTopic](ctx, n, broker, scrubCall{LargestTopic: true})
}

func (n *Node) ownLargestTopic() (largest LargestTopic) {
	full := slices.DeleteFunc(slices.Clone(n.disk.rooms), func(r *room) bool { return !n.disk.rejectsIn(r) })
	sizes := map[string]int64{}
	n.eachOpen(context.Background(), func(p *replica.Partition) {
		l, name := p.OpenedLog(), p.Name().Topic
		if !slices.ContainsFunc(full, func(r *room) bool { return r.holds(l) }) {
			return
		}
		sizes[name] += l.Size()
		if cfg := l.Config(); sizes[name] > largest.Bytes {
			largest = LargestTopic{Name: name, Bytes: sizes[name], Expires: cfg.Delete,
				AwaitsUploads:    p.RemoteLog() != nil && !cfg.Tiering.CopyDisabled,
				DelaysCompaction: cfg.Compact && cfg.MinCompactionLagMillis > 0}
		}
	})
	largest.InBudget = slices.ContainsFunc(full, (*room).isBudget)
	return largest
}
