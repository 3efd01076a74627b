package reassign

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/kbroker/kbroker/internal/base/text"
)

const (
	// maxCountAttempts is how often the visible partitions are compared with the cluster's total. The numbers also differ
	// for a moment whenever a topic is created or deleted.
	maxCountAttempts = 8
	// maxHiddenNamed is the maximum number of hidden topics that an error names.
	maxHiddenNamed = 5
)

// completeSnapshot is like snapshot, but fails unless the user can see every topic that matters. Metadata responses
// silently omit the topics that the user may not describe, and a plan without them would leave their replicas behind.
func (r *run) completeSnapshot(ctx context.Context, matters func(topic string) bool) (*state, error) {
	if r.CountPartitions == nil {
		return r.snapshot(ctx)
	}
	for attempt := 1; ; attempt++ {
		st, err := r.snapshot(ctx)
		if err != nil {
			return nil, err
		}
		total, err := r.CountPartitions(ctx)
		if err != nil {
			return nil, fmt.Errorf("cannot check that the user may describe all topics: %w; %w", err, errRunAgain)
		}
		err = st.checkComplete(total, matters)
		if err == nil || attempt == maxCountAttempts {
			return st, err
		}
		if !r.sleep(ctx, pollInterval) {
			return nil, ctx.Err()
		}
	}
}

// checkComplete returns an error unless each of the cluster's partitions is either visible, or known to belong to a
// topic that doesn't matter. The brokers' log directories reveal hidden partitions, unless all their replicas are down.
func (st *state) checkComplete(total int, matters func(topic string) bool) error {
	irrelevant := map[partitionID]bool{}
	hidden := map[string]bool{}
	for _, logs := range st.logs {
		for id := range logs.sizes {
			switch _, visible := st.details[id]; {
			case visible:
			case matters(id.topic):
				hidden[id.topic] = true
			default:
				irrelevant[id] = true
			}
		}
	}
	if len(hidden) == 0 && len(st.partitions)+len(irrelevant) >= total {
		return nil
	}
	examples := ""
	if len(hidden) > 0 {
		examples = " (hidden: " + text.Printable(text.Some(slices.Sorted(maps.Keys(hidden)), maxHiddenNamed)) + ")"
	}
	return fmt.Errorf("the user may describe only %d of the cluster's %d partitions%s. Grant it Describe, "+
		"DescribeConfigs and AlterConfigs on all topics, or authenticate as another user",
		len(st.partitions), total, examples)
}
