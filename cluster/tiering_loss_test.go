package cluster

import (
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/objectstore/storetest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestTiering_keeps_local_segments_whose_object_is_missing(t *testing.T) {
	withTieredNode(t, []string{"retention.ms", "-1"}, func(n *tieredNode) {
		n.write(4)
		rounds(2)
		testkit.Check(n.t, n.store.Delete(n.t.Context(), n.store.segments(n.Image())[1]))
		rounds(125)
		n.set(evictAtOnce...)
		rounds(2)
		n.want(0, 2, 6)

		n.restart(n.kill(), n.store.faulty())
		n.write(1)
		rounds(5)
		n.wantStatus(tier.ErrIncompleteStore)
		n.want(0, 2, 6)
		n.resolve(tier.Check, "t-0: the store lacks 1 object among offsets 2 to 3")
		held := func() bool { return n.Image().ReplicasHeld(n.p().TopicID(), 0) }
		rounds(1)
		expect.Equal(n.t, "whether reassignments wait while the disk has the last copy", held(), true)

		n.resolve(tier.AcceptLoss)
		rounds(3)
		s := n.status()
		expect.ErrorIs(n.t, "status after the object was replaced", s.Err, nil)
		expect.Equal(n.t, "missing segments after the object was replaced", s.MissingSegments, 0)
		expect.Equal(n.t, "whether reassignments wait after the object was replaced", held(), false)
		n.want(0, 8, 8)
	})
}

// The object can't be built again without its first record.
func TestTiering_keeps_local_segments_whose_object_cannot_be_replaced(t *testing.T) {
	withTieredNode(t, []string{"retention.ms", "-1"}, func(n *tieredNode) {
		n.write(4)
		rounds(2)
		testkit.Must(n.p().DeleteRecords(1))
		testkit.Check(n.t, n.store.Delete(n.t.Context(), n.store.segments(n.Image())[0]))
		n.resolve(tier.AcceptLoss, "this broker has only some of its records")
		n.set(evictAtOnce...)
		rounds(12)
		s := n.status()
		expect.ErrorIs(n.t, "status", s.Err, nil)
		expect.Equal(n.t, "missing segments", s.MissingSegments, 1)
		expect.Equal(n.t, "local log start offset", n.p().LocalLogStartOffset(), 1)

		testkit.Must(n.p().DeleteRecords(2))
		rounds(12)
		n.want(2, 6, 6)
	})
}

func TestTiering_a_check_that_misses_an_object_protects_its_local_segment(t *testing.T) {
	withTieredNode(t, []string{"retention.ms", "-1"}, func(n *tieredNode) {
		n.write(4)
		rounds(2)
		testkit.Check(n.t, n.store.Delete(n.t.Context(), n.store.segments(n.Image())[0]))
		n.resolve(tier.Check, "t-0: the store lacks 1 object among offsets 0 to 1")
		n.set(evictAtOnce...)
		rounds(2)
		n.want(0, 0, 6)
	})
}

func TestTiering_copies_past_a_gap_only_when_its_loss_is_accepted(t *testing.T) {
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		n.write(2)
		rounds(2)
		n.store.failSegments("put", storetest.Fail)
		n.write(2)
		testkit.Check(n.t, n.p().OpenedLog().AdvanceLogStart(4))
		n.store.fault.Store(nil)
		rounds(5)
		n.wantStatus(tier.ErrLeaderLacksRecords)
		n.resolve(tier.Check, "offsets 2 to 3 are neither in the store nor in the leader's log")

		n.resolve(tier.AcceptLoss)
		rounds(3)
		n.wantStatus(nil)
		expect.Equal(n.t, "records after the loss was accepted", readBothTiers(n.t, n.p(), 0), slices.Delete(n.written, 2, 4))
	})
}

func TestTiering_a_transaction_whose_marker_was_lost_keeps_its_outcome(t *testing.T) {
	for kind, want := range map[batch.ControlType]int{batch.ControlAbort: 1, batch.ControlCommit: 0} {
		withTieredNode(t, evictAtOnce, func(n *tieredNode) {
			testkit.Must(n.p().Append(replica.AppendRequest{Batch: producerBatch(0, true), Acks: -1}))
			testkit.Check(n.t, n.RollTopic("t"))
			marker := batchtest.Parse(batch.EndTxnMarker(n.WallMillis(), 7, 0, kind, 0))
			testkit.Must(n.p().Append(replica.AppendRequest{Batch: marker, Acks: -1, Origin: storage.OriginCoordinator}))
			rounds(2)

			fs := n.kill()
			for _, e := range testkit.Must(fs.ReadDir("/data/t-0")) {
				if e.Name() != "partition.metadata" {
					testkit.Check(n.t, fs.Remove("/data/t-0/"+e.Name()))
				}
			}
			n.restart(fs, n.store.faulty())
			rounds(2)
			mustAppend(n.t, n.p(), "after")

			aborted := testkit.Must(n.p().OpenedLog().AbortedTxns(1, 3))
			_, highWatermark, lastStable := n.p().Offsets()
			when := " after a lost " + markerNames[kind]
			expect.Equal(n.t, "high watermark"+when, highWatermark, 3)
			expect.Equal(n.t, "last stable offset"+when, lastStable, 3)
			expect.Equal(n.t, "aborted transactions"+when, len(aborted), want)
		})
	}
}

func TestTiering_a_check_reports_damage_that_stops_the_copying(t *testing.T) {
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		n.store.failSegments("put", storetest.Fail)
		n.write(3)
		testkit.Check(n.t, vfs.WriteFile(n.fs, "/data/t-0/"+storage.SegmentFileName(2, storage.FileLog), nil, true))
		rounds(20)
		n.store.fault.Store(nil)
		n.resolve(tier.Check, "t-0: offsets 2..3 are damaged")
	})
}

func (n *tieredNode) wantReadFailure(offset int64) {
	n.t.Helper()
	_, err := n.p().ReadWait(n.t.Context(),
		replica.ReadRequest{Offset: offset, MaxBytes: 1000, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1})
	expect.RequireErrorIs(n.t, fmt.Sprint("read at offset ", offset), err, replica.ErrRemoteUnavailable)
}

func TestTiering_reads_skip_an_accepted_loss_until_the_object_is_back(t *testing.T) {
	for state, damage := range objectDamages {
		withBothCopies(t, func(n *tieredNode, key string) {
			n.evictAllTiered(n.t.Context())
			intact := testkit.Must(n.store.Get(n.t.Context(), key, 1<<20))
			damage(n, key)
			n.wantReadFailure(2)
			n.resolve(tier.AcceptLoss)

			for range 2 {
				got := readBothTiers(n.t, n.p(), 0)
				rounds(2)
				reads, _ := n.RemoteReadStats()
				s := n.status()
				when := " after the loss of a " + state + " object was accepted"
				expect.RequireEqual(n.t, "records"+when, got, slices.Concat(n.written[:2], n.written[4:]))
				expect.RequireNoError(n.t, "status"+when, s.Err)
				expect.RequireEqual(n.t, "missing segments"+when, s.MissingSegments, 0)
				expect.RequireEqual(n.t, "unreadable objects"+when, reads.Unreadable, nil, cmpopts.EquateEmpty())
				n.resolve(tier.Check)
				n.restart(n.kill(), n.store.faulty())
			}

			testkit.Check(n.t, n.store.Put(n.t.Context(), key, intact))
			n.resolve(tier.Check)
			n.want(0, 6, 6)
		})
	}
}

func TestTiering_an_accepted_loss_covers_no_older_object_and_expires_with_its_own(t *testing.T) {
	withBothCopies(t, func(n *tieredNode, key string) {
		n.evictAllTiered(n.t.Context())
		n.loseObject(key)
		n.resolve(tier.AcceptLoss)
		n.loseObject(n.store.segments(n.Image())[0])
		n.restart(n.kill(), n.store.faulty())
		rounds(2)
		n.wantStatus(tier.ErrIncompleteStore)
		n.wantReadFailure(0)
		n.resolve(tier.Check, "lacks 1 object among offsets 0 to 1. Put them back")

		testkit.Must(n.p().DeleteRecords(4))
		rounds(2)
		expect.Equal(n.t, "recorded losses after their records were deleted", n.Image().TopicLosses(n.p().TopicID()), nil,
			cmpopts.EquateEmpty())
	})
}

func TestTiering_only_the_corrupt_block_of_an_object_is_given_up(t *testing.T) {
	withTieredNode(t, []string{"local.retention.bytes", "0"}, func(n *tieredNode) {
		for range 10 {
			mustAppend(n.t, n.p(), string(make([]byte, 600<<10)))
		}
		rounds(3)
		key := n.store.segments(n.Image())[0]
		data := testkit.Must(n.store.Get(n.t.Context(), key, 8<<20))
		data[n.remote().Bytes-1] ^= 1
		testkit.Check(n.t, n.store.Put(n.t.Context(), key, data))
		n.wantReadFailure(9)

		n.resolve(tier.AcceptLoss)
		lost := n.Image().TopicLosses(n.p().TopicID())[0]
		readable := len(readBothTiers(n.t, n.p(), 0))
		if readable == 0 {
			n.t.Error("readable records: got none, want those before the corrupt block")
		}
		expect.Equal(n.t, "first lost offset", lost.Start, int64(readable))
		expect.Equal(n.t, "end of the lost offsets", lost.End, 10)
		last := testkit.Must(n.p().Read(
			replica.ReadRequest{Offset: lost.Start, MaxBytes: 1000, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1}))
		expect.Equal(n.t, "next offset after a read at the first lost one", last.Records.Next, 10)
	})
}
