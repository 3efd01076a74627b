package backup

import (
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/backup/service"
	"github.com/kbroker/kbroker/storage/batch"
)

func TestPartitionCopy(t *testing.T) {
	// read is a response with single-record batches from a broker whose log is compacted up to an offset.
	read := func(broker int32, cleaned int64, offsets ...int64) service.Response {
		r := service.Response{CleanerState: service.CleanerState{Broker: broker, Cleaned: cleaned}}
		for _, offset := range offsets {
			r.Batches = append(r.Batches, batch.NewBuilder().SetBaseOffset(offset).Append(1, nil, nil).Build()...)
		}
		return r
	}
	running := read(1, 0, 1)
	running.Cleanable = 9
	type responses = []service.Response
	for name, c := range map[string]struct {
		inherited int64
		responses responses
		want      verdict
		next      int64
	}{
		"gaps while the cleaner rests":       {0, responses{read(1, 3, 1), read(1, 3, 5)}, appendBatches, 6},
		"the rest is compacted away":         {0, responses{read(1, 8, 1), read(1, 8)}, appendBatches, 10},
		"a compaction that removed nothing":  {0, responses{read(1, 0, 0), read(1, 20, 1)}, appendBatches, 2},
		"a gap after a compaction":           {0, responses{read(1, 0, 0), read(1, 5, 2)}, restart, 0},
		"a gap that was there before":        {0, responses{read(1, 3, 0), read(1, 5, 2)}, appendBatches, 3},
		"a gap just beyond that":             {0, responses{read(1, 2, 0), read(1, 5, 2)}, restart, 0},
		"a gap on another replica":           {0, responses{read(1, 0, 0), read(2, 0, 2)}, restart, 0},
		"a prefix from a less compacted one": {0, responses{read(1, 8, 0), read(2, 0, 1), read(1, 8, 3)}, restart, 0},
		"a restart starts from a clean slate": {0, responses{read(1, 0, 0), read(1, 1, 2), read(1, 1, 0), read(1, 1, 4)},
			appendBatches, 5},
		"a gap after an earlier backup":        {2, responses{read(1, 0, 3)}, restart, 0},
		"no gap after an earlier backup":       {2, responses{read(1, 1, 2)}, appendBatches, 3},
		"compacted beyond the stable offset":   {0, responses{read(1, 9, 1)}, compactedPastPoint, 0},
		"being compacted beyond it":            {0, responses{running}, compactedPastPoint, 0},
		"the start has moved":                  {2, responses{{Start: 3}}, startMoved, 3},
		"the start has moved beyond the point": {2, responses{{Start: 30}}, startMoved, 10},
		"an empty read of a plain log":         {2, responses{{Start: 2}}, corrupt, 2},
	} {
		p := &partition{Extent: service.Extent{End: 10, Unstable: 2}}
		if c.inherited > 0 {
			p.Chunks = []chunk{{End: c.inherited}}
		}
		pc, got := newPartitionCopy(p), outcome{}
		for _, r := range c.responses {
			got = pc.apply(r)
		}
		if got.verdict != c.want || pc.next != c.next {
			t.Errorf("%s: got verdict %d and next offset %d, want %d and %d", name, got.verdict, pc.next, c.want, c.next)
		}
	}
}

func TestReusableChunks(t *testing.T) {
	previous := &partition{Extent: service.Extent{Start: 5},
		Chunks: []chunk{{First: 0, End: 10, Bytes: 100}, {First: 10, End: 20, Bytes: 100}, {First: 20, End: 30, Bytes: 9}}}
	for name, c := range map[string]struct {
		now  service.Extent
		want []int64
	}{
		"nothing has changed":              {service.Extent{Start: 5, End: 30}, []int64{0, 10, 20}},
		"a small chunk has a successor":    {service.Extent{Start: 5, End: 31}, []int64{0, 10}},
		"the start has moved":              {service.Extent{Start: 10, End: 30}, []int64{10, 20}},
		"the start has moved back":         {service.Extent{Start: 4, End: 30}, nil},
		"the log is shorter":               {service.Extent{Start: 5, End: 29}, []int64{0, 10}},
		"the cleaner has passed them":      {service.Extent{Start: 5, End: 40, Cleaned: 31, Bytes: 999}, nil},
		"the cleaner has reached the end":  {service.Extent{Start: 5, End: 40, Cleaned: 30, Bytes: 105}, []int64{0, 10, 20}},
		"the cleaner is before the last":   {service.Extent{Start: 5, End: 40, Cleaned: 20, Bytes: 105}, []int64{0, 10}},
		"they are twice as big as the log": {service.Extent{Start: 5, End: 40, Cleaned: 30, Bytes: 104}, nil},
	} {
		var got []int64
		for _, chunk := range reusableChunks(previous, c.now, 10) {
			got = append(got, chunk.First)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got the chunks at %v, want %v", name, got, c.want)
		}
	}
}
