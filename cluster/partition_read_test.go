package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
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
	if err != nil {
		t.Fatalf("read of %v at offset %d: %v", p.Name(), r.Offset, err)
	}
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
			_, err := p.Read(fetch(offset))
			expect.ErrorIs(t, fmt.Sprint("read at offset ", offset), err, storage.ErrOffsetOutOfRange)
		}
	})
	t.Run("13 at the end is empty", func(t *testing.T) {
		r := read(t, p, fetch(20))
		expect.Equal(t, "bytes read", r.Records.Bytes, 0)
		expect.Equal(t, "next offset", r.Records.Next, 20)
	})
	t.Run("15 the offsets are one view", func(t *testing.T) {
		r := read(t, p, fetch(5))
		expect.Equal(t, "high watermark", r.HighWatermark, 20)
		expect.Equal(t, "last stable offset", r.LastStableOffset, 20)
		expect.Equal(t, "log start offset", r.LogStartOffset, 3)
		expect.Equal(t, "next offset", r.Records.Next, 20)
	})
	t.Run("17 aborted transactions are a list for read_committed only", func(t *testing.T) {
		r := fetch(5)
		expect.Equal(t, "aborted transactions for read_uncommitted", read(t, p, r).Aborted, nil)
		r.Isolation = replica.ReadCommitted
		expect.Equal(t, "aborted transactions for read_committed", read(t, p, r).Aborted, []storage.AbortedTxn{})
		r.Offset = 20
		expect.Equal(t, "aborted transactions for read_committed at the end", read(t, p, r).Aborted, []storage.AbortedTxn{})
	})
	t.Run("24 leader epochs are compared", func(t *testing.T) {
		n.info("a", 0, func(p *metadata.PartitionInfo) { p.LeaderEpoch = 5; p.PartitionEpoch++ })
		mustAppend(t, p, "z")
		for epoch, want := range map[int32]error{-1: nil, -7: nil, 5: nil, 4: replica.ErrFencedLeaderEpoch,
			0: replica.ErrFencedLeaderEpoch, 6: replica.ErrUnknownLeaderEpoch} {
			r := fetch(5)
			r.CurrentLeaderEpoch = epoch
			result, err := p.Read(r)
			expect.ErrorIs(t, fmt.Sprint("read with the current leader epoch ", epoch), err, want)
			if err == nil {
				result.Records.Release()
			}
		}
	})
	t.Run("29 a diverging reader gets the end of its epoch", func(t *testing.T) {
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
			what := fmt.Sprintf("read at offset %d with the last fetched epoch %d", c.offset, c.epoch)
			if !expect.ErrorIs(t, what, err, c.err) || err != nil {
				continue
			}
			expect.Equal(t, "diverging epoch of a "+what, result.Diverging, c.diverging)
			if result.Diverging != nil {
				expect.Equal(t, "bytes of a diverging "+what, result.Records.Bytes, 0)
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
	expect.Equal(t, "OlderSegment at offset 0", read(t, p, fetch(0)).OlderSegment, true)
	expect.Equal(t, "OlderSegment at offset 2", read(t, p, fetch(2)).OlderSegment, false)
}

func TestOffsets_LOFF_lookups_see_only_committed_records(t *testing.T) {
	n := runNode(t, newMem())
	n.create("a", 1)
	p := n.partition("a", 0)
	none := func(t *testing.T, what string, got storage.TimestampOffset, err error) {
		t.Helper()
		expect.RequireNoError(t, "lookup of "+what, err)
		expect.Equal(t, "offset for "+what, got.Offset, -1)
		expect.Equal(t, "timestamp for "+what, got.TimestampMillis, -1)
	}
	t.Run("04 an empty log has nothing", func(t *testing.T) {
		got, err := p.OffsetForTimestamp(0, replica.ReadUncommitted)
		none(t, "timestamp 0", got, err)
		got, err = p.MaxTimestamp()
		none(t, "the largest timestamp", got, err)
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
		p.Replicas, p.ISR = []int32{1, 2}, []int32{1, 2}
		p.PartitionEpoch++
	})
	at(50) // above the high watermark
	t.Run("03 the first record at or after", func(t *testing.T) {
		got, err := p.OffsetForTimestamp(0, replica.ReadUncommitted)
		expect.RequireNoError(t, "lookup of timestamp 0", err)
		expect.Equal(t, "record for timestamp 0", got, storage.TimestampOffset{Offset: 0, TimestampMillis: 100})
		got, err = p.OffsetForTimestamp(101, replica.ReadCommitted)
		expect.RequireNoError(t, "lookup of timestamp 101", err)
		expect.Equal(t, "record for timestamp 101", got, storage.TimestampOffset{Offset: 1, TimestampMillis: 200})
	})
	t.Run("04 what only a record above the high watermark could be isn't found", func(t *testing.T) {
		got, err := p.OffsetForTimestamp(201, replica.ReadUncommitted)
		none(t, "timestamp 201", got, err)
	})
	t.Run("05 the largest timestamp, not above the high watermark", func(t *testing.T) {
		got, err := p.MaxTimestamp()
		expect.RequireNoError(t, "lookup of the largest timestamp", err)
		expect.Equal(t, "offset of the largest timestamp", got.Offset, 1)
		expect.Equal(t, "largest timestamp", got.TimestampMillis, 200)
	})
	t.Run("02 latest is the high watermark", func(t *testing.T) {
		_, highWatermark, lastStable := p.Offsets()
		expect.Equal(t, "high watermark", highWatermark, 2)
		expect.Equal(t, "last stable offset", lastStable, 2)
		expect.Equal(t, "log end offset", p.LogEndOffset(), 3)
	})
	t.Run("13 an epoch ends where the next begins, the latest at the log's end", func(t *testing.T) {
		n.info("a", 0, func(p *metadata.PartitionInfo) { p.LeaderEpoch = 4; p.PartitionEpoch++ })
		mustAppend(t, p, "z")
		for epoch, want := range map[int32]storage.EpochEnd{0: {Epoch: 0, EndOffset: 3}, 3: {Epoch: 0, EndOffset: 3},
			4: {Epoch: 4, EndOffset: 4}, 5: {Epoch: -1, EndOffset: -1}} {
			expect.Equal(t, fmt.Sprint("end of epoch ", epoch), p.EndOffsetForEpoch(epoch), want)
		}
		for offset, want := range map[int64]int32{0: 0, 3: 4, 4: 4} {
			expect.Equal(t, fmt.Sprint("leader epoch of offset ", offset), p.EpochOf(offset), want)
		}
	})
}
