package console

import (
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// maxOutcomes is how many records one call may ask about. The page holds 500.
	maxOutcomes = 1000
	// outcomeWindow is the widest range of offsets that is scanned at once, so that scattered records are cheap.
	outcomeWindow = 1000
)

// showOutcomes tells which of some pending records have been committed or aborted. The request has their offsets by
// partition. The response has each outcome under PARTITION:OFFSET.
func (c *call) showOutcomes() (any, error) {
	t, err := c.topic(kmsg.ACLOperationRead)
	if err != nil {
		return nil, err
	}
	var in map[int32][]int64
	if err := c.body(&in); err != nil {
		return nil, err
	}
	asked, total := map[partitionID][]int64{}, 0
	for n, offsets := range in {
		id, err := partitionOf(t, n)
		if err != nil {
			return nil, err
		}
		asked[id] = slices.Sorted(slices.Values(offsets))
		total += len(offsets)
	}
	if total > maxOutcomes {
		return nil, invalid("the request lists %d records, but the limit is %d", total, maxOutcomes)
	}

	outcomes := map[string]string{}
	for id, stable := range c.stableOffsets(c.ctx, slices.Collect(maps.Keys(asked))) {
		for offsets := asked[id]; len(offsets) > 0 && offsets[0] < stable; {
			n, _ := slices.BinarySearch(offsets, min(offsets[0]+outcomeWindow, stable))
			window := offsets[:n]
			for _, offset := range window {
				outcomes[fmt.Sprint(id.Partition, ":", offset)] = "" // unknown if the record has been deleted
			}
			err := c.scan(c.ctx, id, span{window[0], window[n-1] + 1}, func(r *record) error {
				if _, isAsked := slices.BinarySearch(window, r.offset); isAsked {
					outcomes[fmt.Sprint(id.Partition, ":", r.offset)] = r.transaction
				}
				return nil
			})
			if err != nil {
				return nil, err
			}
			offsets = offsets[n:]
		}
	}
	return outcomes, nil
}
