package native

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kbroker/kbroker/internal/base/offsets"
	"github.com/kbroker/kbroker/internal/cli/lookup"
)

// span holds a partition's start and end offsets at one moment. at is a read position between them.
type span struct{ start, at, end int64 }

// offsetLister lists one offset for each partition of the topics.
type offsetLister func(ctx context.Context, topics ...string) (kadm.ListedOffsets, error)

// spans returns the span of each partition in only, or of all the topic's partitions if only is empty. The read
// position of each span is the offset that at resolves to. It fails if the offsets of any of these partitions are
// unavailable.
func (s *Session) spans(ctx context.Context, topic string, only []int32, at offsets.Position,
	listEnds offsetLister) (map[int32]*span, error) {
	t, err := s.lookupTopic(ctx, topic)
	if err != nil {
		return nil, err
	}
	for _, p := range only {
		if _, exists := t.Partitions[p]; !exists {
			return nil, fmt.Errorf("topic %s has no partition %d: its partitions are 0 to %d", topic, p, len(t.Partitions)-1)
		}
	}
	if len(only) == 0 {
		only = slices.Sorted(maps.Keys(t.Partitions))
	}
	listers := []offsetLister{s.admin.ListStartOffsets, listEnds}
	if millis, ok := at.Timestamp(); ok {
		listers = append(listers, func(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
			return s.admin.ListOffsetsAfterMilli(ctx, millis, topics...)
		})
	}
	found := map[int32][3]int64{} // for each partition, the offset from each offsetLister
	for i, list := range listers {
		// Don't fail on listErr yet, because it may concern only partitions that weren't requested.
		listed, listErr := list(ctx, topic)
		for _, p := range only {
			o, ok := listed.Lookup(topic, p)
			if failed := !ok || o.Err != nil; failed && t.Partitions[p].Leader < 0 {
				return nil, fmt.Errorf("cannot list the offsets of partition %d of %s: it has no leader. %s", p, topic,
					clusterStatusHint)
			}
			if !ok && listErr != nil {
				return nil, fmt.Errorf("cannot list the offsets of partition %d of %s: %w", p, topic, listErr)
			}
			results := found[p]
			if results[i], err = lookup.ListedOffset(listed, topic, p); err != nil {
				return nil, err
			}
			found[p] = results
		}
	}
	all := map[int32]*span{}
	for p, o := range found {
		all[p] = &span{start: o[0], at: at.Resolve(offsets.Range{Start: o[0], End: o[1]}, o[2]), end: o[1]}
	}
	return all, nil
}
