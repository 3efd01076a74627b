package lag

import (
	"context"
	"slices"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/base/unread"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage/batch"
)

// plainLogs is a Source without transactions. Each offset has a record that is a minute old.
type plainLogs struct {
	localStarts map[int32]int64
	mu          sync.Mutex
	fetched     []int32
}

func each(ids []ID, offset func(ID) int64) map[ID]int64 {
	found := map[ID]int64{}
	for _, id := range ids {
		found[id] = offset(id)
	}
	return found
}

func (*plainLogs) NowMillis() int64                                                { return 100_000 }
func (*plainLogs) OffsetsAfter(context.Context, []ID, int64) map[ID]int64          { return nil }
func (*plainLogs) OpenTransactions(context.Context, []ID) map[ID][]OpenTransaction { return nil }
func (*plainLogs) Transactions(context.Context, []int64) map[int64]Described       { return nil }
func (*plainLogs) Activity(context.Context, string) groups.Activity                { return groups.Activity{} }

func (*plainLogs) StableOffsets(_ context.Context, ids []ID) map[ID]int64 {
	return each(ids, func(ID) int64 { return 1 << 40 })
}

func (l *plainLogs) LocalStarts(_ context.Context, ids []ID) map[ID]int64 {
	return each(ids, func(id ID) int64 { return l.localStarts[id.Partition] })
}

func (l *plainLogs) Fetch(_ context.Context, id ID, f unread.Fetch) (unread.Fetched, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.fetched = append(l.fetched, id.Partition)
	return unread.Fetched{Next: f.Offset, HasRecord: true, TimestampMillis: 40_000}, nil
}

func TestLook_fetches_ages_for_the_ten_largest_lags_and_nothing_from_an_object_store(t *testing.T) {
	g := Group{ID: "g"}
	for n := range int32(13) {
		g.Positions = append(g.Positions, position(n, 5, 5+int64(n)))
	}
	logs := &plainLogs{localStarts: map[int32]int64{11: 5, 12: 6}}
	a := Look(t.Context(), logs, g, &Samples{}, at(0))

	var aged []int32
	for _, r := range a.Rows {
		if r.AgeMillis != nil {
			aged = append(aged, r.Partition)
			expect.Equal(t, "age in "+r.Name(), *r.AgeMillis, 60_000)
		}
	}
	want := []int32{3, 4, 5, 6, 7, 8, 9, 10, 11}
	expect.Equal(t, "partitions with an age", aged, want)
	expect.Equal(t, "fetched partitions", slices.Sorted(slices.Values(logs.fetched)), want)
}

func twoRecords() []byte {
	return batch.NewBuilder().SetBaseOffset(4).Append(1000, nil, nil).Append(2000, nil, nil).Build()
}

func TestFirstRecord_has_the_timestamp_of_the_record_and_rejects_a_corrupt_batch(t *testing.T) {
	p := &kmsg.FetchResponseTopicPartition{RecordBatches: twoRecords()}
	size := len(p.RecordBatches)
	for offset, want := range map[int64]unread.Fetched{
		2: {Next: 4, HasRecord: true, TimestampMillis: 1000, Bytes: size},
		5: {Next: 5, HasRecord: true, TimestampMillis: 2000, Bytes: size},
		6: {Next: 6, Bytes: size},
	} {
		got, err := FirstRecord(p, offset)
		expect.Equal(t, "error", err, nil)
		expect.Equal(t, "outcome", got, want)
	}

	p.RecordBatches[size-1] ^= 1
	if got, err := FirstRecord(p, 4); err == nil {
		t.Errorf("a corrupt batch: got %+v, want an error", got)
	}
}

func FuzzFirstRecord(f *testing.F) {
	f.Add(twoRecords(), int64(5))
	f.Fuzz(func(t *testing.T, batches []byte, offset int64) {
		got, _ := FirstRecord(&kmsg.FetchResponseTopicPartition{RecordBatches: batches}, offset)
		if got.Next < offset {
			t.Errorf("the search went back from offset %d to %d", offset, got.Next)
		}
	})
}
