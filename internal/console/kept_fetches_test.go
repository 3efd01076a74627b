package console

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage/batch"
)

func TestKeptFetches_keeps_what_the_next_scan_needs_within_its_limit(t *testing.T) {
	at := func(offset int64) *kmsg.FetchResponseTopicPartition {
		third := make([]byte, maxKeptFetchBytes/3)
		return &kmsg.FetchResponseTopicPartition{
			RecordBatches: batch.NewBuilder().SetBaseOffset(offset).Append(0, nil, third).Append(0, nil, nil).Build()}
	}
	for backward, want := range map[bool][2]int64{true: {10, 12}, false: {12, 14}} {
		k := keptFetches{backward: backward, byPartition: map[partitionID]keptFetch{}}
		var kept [][2]int64
		for n := range int32(3) {
			id := partitionID{Partition: n}
			k.offer(id, at(10), true)
			k.offer(id, at(12), false)
			kept = append(kept, [2]int64{k.of(id).offsets.start, k.of(id).offsets.end})
		}
		expect.Equal(t, "the kept offsets of each partition", kept, [][2]int64{want, want, {}})
	}
}
