package native

import (
	"cmp"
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

// topicPartition identifies a partition.
type topicPartition struct {
	topic     string
	partition int32
}

func (a topicPartition) compare(b topicPartition) int {
	return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
}

func (a topicPartition) String() string {
	return fmt.Sprintf("partition %d of %s", a.partition, a.topic)
}

// byTopic converts a map to the form that franz-go takes.
func byTopic[V any](flat map[topicPartition]V) map[string]map[int32]V {
	nested := map[string]map[int32]V{}
	for p, v := range flat {
		if nested[p.topic] == nil {
			nested[p.topic] = map[int32]V{}
		}
		nested[p.topic][p.partition] = v
	}
	return nested
}

// selectPartitions returns each topic's partitions that are in only, or all of them if only is empty.
func selectPartitions(topics kadm.TopicDetails, only []int32) (selected []topicPartition, err error) {
	for _, t := range topics.Sorted() {
		numbers := only
		if len(only) == 0 {
			numbers = slices.Sorted(maps.Keys(t.Partitions))
		}
		for _, p := range numbers {
			if _, exists := t.Partitions[p]; !exists {
				return nil, fmt.Errorf("topic %s has no partition %d: its partitions are 0 to %d", t.Topic, p,
					len(t.Partitions)-1)
			}
			selected = append(selected, topicPartition{t.Topic, p})
		}
	}
	return selected, nil
}

// spans returns the span of each topic's partitions that are in only, or of all partitions if only is empty. The read
// position of each span is the offset that at resolves to. It fails if the offsets of any of these partitions are
// unavailable.
func (s *Session) spans(ctx context.Context, topics []string, only []int32, at offsets.Position,
	listEnds offsetLister) (map[topicPartition]*span, error) {
	details, err := s.lookupTopics(ctx, topics)
	if err != nil {
		return nil, err
	}
	selected, err := selectPartitions(details, only)
	if err != nil {
		return nil, err
	}
	listers := []offsetLister{s.admin.ListStartOffsets, listEnds}
	if millis, ok := at.Timestamp(); ok {
		listers = append(listers, func(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
			return s.admin.ListOffsetsAfterMilli(ctx, millis, topics...)
		})
	}
	found := map[topicPartition][3]int64{} // for each partition, the offset from each offsetLister
	for i, list := range listers {
		// Don't fail on listErr yet, because it may concern only partitions that weren't requested.
		listed, listErr := list(ctx, details.Names()...)
		for _, p := range selected {
			o, ok := listed.Lookup(p.topic, p.partition)
			if failed := !ok || o.Err != nil; failed && details[p.topic].Partitions[p.partition].Leader < 0 {
				return nil, fmt.Errorf("cannot list the offsets of %s: it has no leader. %s", p, clusterStatusHint)
			}
			if !ok && listErr != nil {
				return nil, fmt.Errorf("cannot list the offsets of %s: %w", p, listErr)
			}
			results := found[p]
			if results[i], err = lookup.ListedOffset(listed, p.topic, p.partition); err != nil {
				return nil, err
			}
			found[p] = results
		}
	}
	all := map[topicPartition]*span{}
	for p, o := range found {
		all[p] = &span{start: o[0], at: at.Resolve(offsets.Range{Start: o[0], End: o[1]}, o[2]), end: o[1]}
	}
	return all, nil
}
