package cluster

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
)

// A consumer reads with read_committed while producers commit and abort transactions. Segments are small, and the high
// watermark moves with appends or with syncs. Each read must give a consistent view: nothing beyond the last stable
// offset, nothing of an open transaction, and records of an aborted transaction only together with its entry in the
// list of aborted ones.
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
								t.Errorf("append of producer %d in transaction %d: %v", pid, i, err)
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
							t.Errorf("marker of producer %d in transaction %d: %v", pid, i, err)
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

				if r.LastStableOffset < last || r.LastStableOffset > r.HighWatermark {
					t.Fatalf("last stable offset: got %d, want from the previous one, %d, to the high watermark, %d",
						r.LastStableOffset, last, r.HighWatermark)
				}
				if r.Records.Next > r.LastStableOffset {
					t.Fatalf("next offset: got %d, want at most the last stable offset, %d", r.Records.Next, r.LastStableOffset)
				}
				last = r.LastStableOffset

				for len(b) > 0 {
					one, rest, ok, err := batch.Split(b)
					expect.RequireNoError(t, "splitting the records", err)
					expect.RequireEqual(t, "whether the records end with a whole batch", ok, true)
					b = rest
					h, _ := batch.ParseHeader(one)
					if h.IsControl() {
						continue
					}
					_ = batch.EachRecord(one, 1<<20, func(_ int, rec batch.Record) error {
						listed := slices.ContainsFunc(r.Aborted, func(a storage.AbortedTxn) bool {
							return a.ProducerID == h.ProducerID && a.FirstOffset <= h.BaseOffset && h.BaseOffset <= a.LastOffset
						})
						if aborted := !strings.HasSuffix(string(rec.Value), "commit=true"); listed != aborted {
							t.Errorf("whether %q at offset %d is listed as aborted: got %t, want %t; the list is %v", rec.Value,
								h.BaseOffset, listed, aborted, r.Aborted)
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
			expect.Equal(t, "records read", seen, producers*transactions*2)
			n.stop()
		})
	}
}
