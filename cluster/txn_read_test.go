package cluster

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
)

// TestReads_TXN_22_FETCH_16_17_19_while_transactions_end reads with read_committed while producers commit and abort
// transactions. Segments are small, and the high watermark moves with appends or with syncs. Each read must give a
// consistent view: nothing beyond the last stable offset, nothing of an open transaction, and records of an aborted
// transaction only together with its entry in the list of aborted ones.
func TestReads_TXN_22_FETCH_16_17_19_are_consistent_while_transactions_end(t *testing.T) {
	for _, durability := range []Durability{DurabilityOS, DurabilityFsync} {
		t.Run(fmt.Sprint("durability ", durability), func(t *testing.T) {
			n := runNode(t, newMem(), func(c *Config) { c.Durability = durability })
			n.create("a", 1)
			n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"}, "internal.segment.bytes", "2000")
			p := n.partition("a", 0)
			const producers, transactions = 3, 150
			var writers sync.WaitGroup
			var ended atomic.Int32
			for pid := range int64(producers) {
				writers.Go(func() {
					defer ended.Add(1)
					sequence := int32(0)
					for i := range transactions {
						epoch, commit := int16(i), (int64(i)+pid)%2 == 0
						sequence = 0
						for range 1 + i%3 {
							b := batch.NewBuilder().SetProducer(pid, epoch, sequence).SetTransactional()
							b.Append(time.Now().UnixMilli(), nil, fmt.Appendf(nil, "%d/%d commit=%t", pid, epoch, commit))
							if _, err := p.Append(replica.AppendRequest{Batch: batchtest.Parse(b.Build()), Acks: -1}); err != nil {
								t.Error(err)
								return
							}
							sequence++
						}
						kind := batch.ControlAbort
						if commit {
							kind = batch.ControlCommit
						}
						if _, err := p.Append(replica.AppendRequest{
							Batch: batchtest.Parse(batch.EndTxnMarker(time.Now().UnixMilli(), pid, epoch+1, kind, 0)), Acks: -1,
							Origin: storage.OriginCoordinator, BumpedEpoch: true,
						}); err != nil {
							t.Error(err)
							return
						}
					}
				})
			}
			seen, last := 0, int64(0)
			offset := int64(0)
			for done := false; ; {
				writing := ended.Load() < producers
				r, err := p.Read(replica.ReadRequest{Offset: offset, MaxBytes: 700, AtLeastOne: true,
					Isolation: replica.ReadCommitted, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1})
				testkit.Check(t, err)
				b, err := metadata.AppendRecords(nil, r.Records)
				testkit.Check(t, err)
				if r.LastStableOffset > r.HighWatermark || r.LastStableOffset < last || r.Records.Next > r.LastStableOffset {
					t.Fatalf("read up to %d; last stable offset %d, was %d; high watermark %d", r.Records.Next, r.LastStableOffset,
						last, r.HighWatermark)
				}
				last = r.LastStableOffset
				for len(b) > 0 {
					one, rest, ok, err := batch.Split(b)
					if err != nil || !ok {
						t.Fatal(err)
					}
					b = rest
					h, _ := batch.ParseHeader(one)
					if h.IsControl() {
						continue
					}
					_ = batch.EachRecord(one, 1<<20, func(_ int, rec batch.Record) error {
						told := false
						for _, a := range r.Aborted {
							told = told || a.ProducerID == h.ProducerID && a.FirstOffset <= h.BaseOffset && h.BaseOffset <= a.LastOffset
						}
						if commit := strings.HasSuffix(string(rec.Value), "commit=true"); commit == told {
							t.Errorf("%s at %d is told as aborted: %t (%v)", rec.Value, h.BaseOffset, told, r.Aborted)
						}
						seen++
						return nil
					})
				}
				if r.Records.Next == offset {
					if done {
						break
					}
					if !writing {
						end := p.LogEndOffset() - 1
						if already, _ := p.AwaitCommitted(end, p.LeaderEpoch(), func(error) {}); already {
							done = true
						}
					}
				}
				offset = r.Records.Next
			}
			writers.Wait()
			if want := producers * transactions * 2; seen != want {
				t.Errorf("%d records read of %d", seen, want)
			}
			n.stop()
		})
	}
}
