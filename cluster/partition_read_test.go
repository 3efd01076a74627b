package cluster

import (
	"errors"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
)

func fetch(offset int64) replica.ReadRequest {
	return replica.ReadRequest{Offset: offset, MaxBytes: 1 << 20, AtLeastOne: true, CurrentLeaderEpoch: -1,
		LastFetchedEpoch: -1}
}

func read(t testing.TB, p *replica.Partition, r replica.ReadRequest) replica.ReadResult {
	t.Helper()
	result, err := p.Read(r)
	testkit.Check(t, err)
	result.Records.Release()
	return result
}

func TestRead_FETCH_checks_the_offset_and_the_epochs(t *testing.T) {
	n := runNode(t, newMem())
	n.create("a", 1)
	p := n.partition("a", 0)
	for range 10 {
		mustAppend(t, p, "x", "y")
	}
	if _, err := p.DeleteRecords(3); err != nil {
		t.Fatal(err)
	}
	t.Run("13 outside of the log is out of range", func(t *testing.T) {
		for _, offset := range []int64{-1, 0, 2, 21, 1 << 40} {
			if _, err := p.Read(fetch(offset)); !errors.Is(err, storage.ErrOffsetOutOfRange) {
				t.Errorf("%d: %v", offset, err)
			}
		}
	})
	t.Run("13 at the end is empty", func(t *testing.T) {
		if r := read(t, p, fetch(20)); r.Records.Bytes != 0 || r.Records.Next != 20 {
			t.Fatalf("%+v", r)
		}
	})
	t.Run("15 the offsets are one view", func(t *testing.T) {
		if r := read(t, p, fetch(5)); r.HighWatermark != 20 || r.LastStableOffset != 20 || r.LogStartOffset != 3 ||
			r.Records.Next != 20 {
			t.Fatalf("%+v", r)
		}
	})
	t.Run("17 aborted transactions are a list for read_committed only", func(t *testing.T) {
		r := fetch(5)
		if read(t, p, r).Aborted != nil {
			t.Fatal("not nil")
		}
		r.Isolation = replica.ReadCommitted
		if read(t, p, r).Aborted == nil {
			t.Fatal("nil")
		}
		r.Offset = 20
		if read(t, p, r).Aborted == nil {
			t.Fatal("nil at the end")
		}
	})
	t.Run("24 leader epochs are compared", func(t *testing.T) {
		n.info("a", 0, func(p *metadata.PartitionInfo) { p.LeaderEpoch = 5; p.PartitionEpoch++ })
		mustAppend(t, p, "z")
		for epoch, want := range map[int32]error{-1: nil, -7: nil, 5: nil, 4: replica.ErrFencedLeaderEpoch,
			0: replica.ErrFencedLeaderEpoch, 6: replica.ErrUnknownLeaderEpoch} {
			r := fetch(5)
			r.CurrentLeaderEpoch = epoch
			if result, err := p.Read(r); !errors.Is(err, want) {
				t.Errorf("%d: %v", epoch, err)
			} else if err == nil {
				result.Records.Release()
			}
		}
	})
	t.Run("29 another history is told by its end", func(t *testing.T) {
		for _, c := range []struct {
			offset    int64
			epoch     int32
			diverging *storage.EpochEnd
			err       error
		}{
			{20, 0, nil, nil},
			{21, 0, &storage.EpochEnd{Epoch: 0, EndOffset: 20}, nil},
			{20, 3, &storage.EpochEnd{Epoch: 0, EndOffset: 20}, nil},
			{21, 5, nil, nil},
			{20, 6, nil, storage.ErrOffsetOutOfRange},
			{2, 0, nil, storage.ErrOffsetOutOfRange},
		} {
			r := fetch(c.offset)
			r.LastFetchedEpoch = c.epoch
			result, err := p.Read(r)
			if !errors.Is(err, c.err) {
				t.Errorf("%+v: %v", c, err)
				continue
			}
			if err != nil {
				continue
			}
			if (result.Diverging == nil) != (c.diverging == nil) || c.diverging != nil && *result.Diverging != *c.diverging {
				t.Errorf("%+v: diverging %+v", c, result.Diverging)
			}
			if result.Diverging != nil && result.Records.Bytes != 0 {
				t.Errorf("%+v: records of another history", c)
			}
			result.Records.Release()
		}
	})
}

func TestRead_FETCH_10_reports_an_older_segment(t *testing.T) {
	n := runNode(t, newMem())
	n.create("a", 1)
	n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"}, "segment.bytes", "1048576")
	p := n.partition("a", 0)
	for range 3 {
		mustAppend(t, p, strings.Repeat("x", 600_000))
	}
	if !read(t, p, fetch(0)).OlderSegment || read(t, p, fetch(2)).OlderSegment {
		t.Fatal("wrong")
	}
}

func TestOffsets_LOFF_lookups_see_only_committed_records(t *testing.T) {
	n := runNode(t, newMem())
	n.create("a", 1)
	p := n.partition("a", 0)
	none := func(t *testing.T, got storage.TimestampOffset, err error) {
		t.Helper()
		if err != nil || got.Offset != -1 || got.TimestampMillis != -1 {
			t.Fatalf("%+v, %v", got, err)
		}
	}
	t.Run("04 an empty log has nothing", func(t *testing.T) {
		got, err := p.OffsetForTimestamp(0, replica.ReadUncommitted)
		none(t, got, err)
		got, err = p.MaxTimestamp()
		none(t, got, err)
	})
	at := func(millis ...int64) {
		t.Helper()
		b := batch.NewBuilder()
		for _, m := range millis {
			b.Append(m, nil, []byte("x"))
		}
		if _, err := p.Append(replica.AppendRequest{Batch: batchtest.Parse(b.Build()), Acks: 1}); err != nil {
			t.Fatal(err)
		}
	}
	at(100, 200)
	n.info("a", 0, func(p *metadata.PartitionInfo) {
		p.Replicas, p.ISR = []int32{1, 2},
			[]int32{1, 2}
		p.PartitionEpoch++
	})
	at(50) // above the high watermark
	t.Run("03 the first record at or after", func(t *testing.T) {
		if got, err := p.OffsetForTimestamp(0, replica.ReadUncommitted); err != nil ||
			got != (storage.TimestampOffset{Offset: 0, TimestampMillis: 100}) {
			t.Fatalf("%+v, %v", got, err)
		}
		if got, err := p.OffsetForTimestamp(101, replica.ReadCommitted); err != nil ||
			got != (storage.TimestampOffset{Offset: 1, TimestampMillis: 200}) {
			t.Fatalf("%+v, %v", got, err)
		}
	})
	t.Run("04 what only a record above the high watermark could be isn't found", func(t *testing.T) {
		got, err := p.OffsetForTimestamp(201, replica.ReadUncommitted)
		none(t, got, err)
	})
	t.Run("05 the largest timestamp, not above the high watermark", func(t *testing.T) {
		if got, err := p.MaxTimestamp(); err != nil || got.Offset != 1 || got.TimestampMillis != 200 {
			t.Fatalf("%+v, %v", got, err)
		}
	})
	t.Run("02 latest is the high watermark", func(t *testing.T) {
		if _, hw, lso := p.Offsets(); hw != 2 || lso != 2 || p.LogEndOffset() != 3 {
			t.Fatal(hw, lso)
		}
	})
	t.Run("13 an epoch ends where the next begins, the latest at the log's end", func(t *testing.T) {
		n.info("a", 0, func(p *metadata.PartitionInfo) { p.LeaderEpoch = 4; p.PartitionEpoch++ })
		mustAppend(t, p, "z")
		for epoch, want := range map[int32]storage.EpochEnd{0: {Epoch: 0, EndOffset: 3}, 3: {Epoch: 0, EndOffset: 3},
			4: {Epoch: 4, EndOffset: 4}, 5: {Epoch: -1, EndOffset: -1}} {
			if got := p.EndOffsetForEpoch(epoch); got != want {
				t.Errorf("%d: %+v, want %+v", epoch, got, want)
			}
		}
		if p.EpochOf(0) != 0 || p.EpochOf(3) != 4 || p.EpochOf(4) != 4 {
			t.Error(p.EpochOf(0), p.EpochOf(3), p.EpochOf(4))
		}
	})
}
