package native

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// span is the offsets that a partition had at one moment, and a place between them.
type span struct{ start, at, end int64 }

// lister asks for one offset of each partition.
type lister func(ctx context.Context, topics ...string) (kadm.ListedOffsets, error)

// spans finds a place in some partitions of a topic, in all if only is empty. It fails if one of them can't say where
// it begins or ends.
func (s *Session) spans(ctx context.Context, topic string, only []int32, at place, ends lister) (map[int32]*span,
	error) {
	t, err := s.known(ctx, topic)
	if err != nil {
		return nil, err
	}
	for _, p := range only {
		if _, there := t.Partitions[p]; !there {
			return nil, fmt.Errorf("%s has no partition %d (allowed: 0 to %d)", topic, p, len(t.Partitions)-1)
		}
	}
	if len(only) == 0 {
		only = slices.Sorted(maps.Keys(t.Partitions))
	}
	lists := []lister{s.admin.ListStartOffsets, ends}
	if at.kind == sinceTime {
		lists = append(lists, func(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
			return s.admin.ListOffsetsAfterMilli(ctx, at.n, topics...)
		})
	}
	found := map[int32][3]int64{} // what each of the lists says
	for i, list := range lists {
		listed, err := list(ctx, topic) // an error may be that of a partition that isn't wanted
		for _, p := range only {
			o, ok := listed.Lookup(topic, p)
			if !ok || o.Err != nil {
				return nil, fmt.Errorf("partition %d of %s doesn't say which records it has: %w", p, topic,
					cmp.Or(o.Err, err, error(kerr.LeaderNotAvailable)))
			}
			offsets := found[p]
			offsets[i] = o.Offset
			found[p] = offsets
		}
	}
	all := map[int32]*span{}
	for p, o := range found {
		all[p] = &span{start: o[0], at: at.in(o[0], o[1], o[2]), end: o[1]}
	}
	return all, nil
}
