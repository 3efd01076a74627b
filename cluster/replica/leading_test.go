package replica_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

func TestARecordIsCommittedWhenTheWholeISRHasIt(t *testing.T) {
	n := newNode(t).create(1, 1, 2, 3)
	var consumer, follower watcher
	n.p.Watch(&consumer)
	n.p.WatchEnd(&follower)
	n.append(-1, 3)
	expect.Equal(t, "the consumer is woken by an append", consumer.woken(), false)
	expect.Equal(t, "the follower is woken by an append", follower.woken(), true)

	third, first, second := n.await(2), n.await(0), n.await(1)
	_, withdraw := n.p.AwaitCommitted(1, 0, func(error) { t.Error("a withdrawn waiter: got a call, want none") })
	withdraw()
	withdraw()

	expect.Equal(t, "next offset after a follower's fetch", n.fetch(2, 1).Records.Next, 3)
	expect.Equal(t, "follower lags", n.p.FollowerLags(), []replica.FollowerLag{{ID: 2, Records: 2, InSync: true},
		{ID: 3, Records: -1, InSync: true}})
	expect.Equal(t, "bytes that a consumer reads before the commit", testkit.Must(n.read(consumerRead(0))).Records.Bytes,
		0)

	expect.Equal(t, "the high watermark in the response", n.fetch(3, 3).HighWatermark, 1)
	expect.ErrorIs(t, "the waiter for offset 0", *first, nil)
	expect.ErrorIs(t, "the waiter for offset 1", *second, errWaiting)
	expect.ErrorIs(t, "the waiter for offset 2", *third, errWaiting)
	expect.ErrorIs(t, "a new waiter for offset 0", *n.await(0), nil)
	expect.Equal(t, "Committed for offset 0", n.p.Committed(0, 0), true)
	expect.Equal(t, "Committed for offset 1", n.p.Committed(1, 0), false)
	expect.Equal(t, "Committed for offset 0 in another epoch", n.p.Committed(0, 1), false)
	expect.Equal(t, "readable bytes reported to the consumer", consumer.bytes, batchBytes)
	expect.Equal(t, "next offset after a consumer's read", testkit.Must(n.read(consumerRead(0))).Records.Next, 1)
	toEnd := consumerRead(0)
	toEnd.Reader = replica.ReaderDebug
	expect.Equal(t, "next offset after a read to the log end", testkit.Must(n.read(toEnd)).Records.Next, 3)

	n.p.Unwatch(&consumer)
	n.p.UnwatchEnd(&follower)
	consumer, follower = watcher{}, watcher{}
	expect.Equal(t, "bytes of a fetch at the log end", n.fetch(2, 3).Records.Bytes, 0)
	expect.ErrorIs(t, "the waiter for offset 1 once all is replicated", *second, nil)
	expect.ErrorIs(t, "the waiter for offset 2 once all is replicated", *third, nil)
	expect.Equal(t, "the consumer is woken after Unwatch", consumer.woken(), false)
	expect.Equal(t, "the follower is woken after UnwatchEnd", follower.woken(), false)
}

func TestWaitersFailWhenTheirRecordMayBeLost(t *testing.T) {
	errDisk := errors.New("the disk has failed")
	for name, c := range map[string]struct {
		event func(*node)
		want  error
	}{
		"another leader": {func(n *node) { n.elect(2) }, replica.ErrNotLeader},
		"no lease": {func(n *node) {
			n.host.HasLease = func() bool { return false }
			n.p.LeaseEnded()
		}, replica.ErrNotLeader},
		"stopped": {func(n *node) { n.p.Stop(replica.ErrShuttingDown); n.elect(1) }, replica.ErrShuttingDown},
		"offline": {func(n *node) { n.p.TakeOffline(errDisk) }, errDisk},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t).create(1, 1, 2)
			n.append(-1, 1)
			testkit.Check(t, n.p.Serving())
			var consumer watcher
			n.p.Watch(&consumer)
			waiter := n.await(0)

			c.event(n)
			expect.Equal(t, "the consumer is woken", consumer.woken(), true)
			expect.Equal(t, "Stopped", n.p.Stopped(), name == "stopped")
			for call, err := range map[string]error{"the waiter": *waiter, "a new waiter": *n.await(0),
				"Append": n.tryAppend(1), "Read": errOf(n.read(consumerRead(0))), "Serving": n.p.Serving(),
				"DeleteRecords": errOf(n.p.DeleteRecords(0)), "LowWatermark": errOf(n.p.LowWatermark()),
				"SkipTo": n.p.SkipTo(5)} {
				expect.ErrorIs(t, call, err, c.want)
			}
		})
	}
}

func TestALeaderEpochCountsOnlyWhileTheLeadershipIsUnbroken(t *testing.T) {
	n := newNode(t).create(1, 1, 2)
	n.append(-1, 2)
	n.fetch(2, 1)
	waiter := n.await(1)
	n.elect(1)
	expect.ErrorIs(t, "OffsetsKnown before a fetch in the new epoch", n.p.OffsetsKnown(), replica.ErrOffsetNotAvailable)
	n.fetch(2, 2)
	expect.ErrorIs(t, "the waiter after a new epoch of the same leader", *waiter, nil)
	expect.ErrorIs(t, "OffsetsKnown after a fetch in the new epoch", n.p.OffsetsKnown(), nil)
	expect.Equal(t, "Committed in epoch 0", n.p.Committed(1, 0), true)

	n.elect(2)
	expect.Equal(t, "Committed on a follower", n.p.Committed(1, 0), false)
	expect.Equal(t, "a follower's lags", n.p.FollowerLags(), nil)

	n.elect(1)
	expect.Equal(t, "Committed in epoch 0 after another leader", n.p.Committed(1, 0), false)
	expect.Equal(t, "Committed in epoch 3", n.p.Committed(1, 3), true)

	for epoch, err := range map[int32]error{-1: nil, 0: replica.ErrFencedLeaderEpoch, 2: replica.ErrFencedLeaderEpoch,
		3: nil, 4: replica.ErrUnknownLeaderEpoch} {
		r, f := consumerRead(0), n.replicaRead(2, 2)
		r.CurrentLeaderEpoch, f.CurrentLeaderEpoch = epoch, epoch
		expect.ErrorIs(t, fmt.Sprint("Read with the current leader epoch ", epoch), errOf(n.read(r)), err)
		expect.ErrorIs(t, fmt.Sprint("ReadAsReplica with the current leader epoch ", epoch),
			errOf(released(n.p.ReadAsReplica(f))), err)
	}

	r := request(1, records(1))
	r.LeaderEpoch = new(int32(2))
	expect.ErrorIs(t, "an append for an old epoch", errOf(n.p.Append(r)), replica.ErrFencedLeaderEpoch)
	r.LeaderEpoch = new(int32(3))
	expect.Equal(t, "the append's epoch", testkit.Must(n.p.Append(r)).LeaderEpoch, 3)

	n.view.EndedEpoch = new(int32(3))
	expect.ErrorIs(t, "Serving with newer metadata", n.p.Serving(), replica.ErrNotLeader)
	n.elect(1)
	testkit.Check(t, n.p.Serving())
}

func TestAcksAllNeedsMinInSyncReplicas(t *testing.T) {
	n := newNode(t)
	n.minISR = 2
	n.create(1, 1, 2).append(-1, 1)
	waiter := n.await(0)
	n.setISR(1)
	expect.ErrorIs(t, "the waiter after the ISR has shrunk", *waiter, replica.ErrNotEnoughReplicasAfterAppend)
	expect.ErrorIs(t, "a new waiter after the ISR has shrunk", *n.await(0), replica.ErrNotEnoughReplicasAfterAppend)
	expect.ErrorIs(t, "an append with acks=all", n.tryAppend(-1), replica.ErrNotEnoughReplicas)
	n.append(1, 1)
	n.wantOffsets(0, 0, 2)

	expect.Equal(t, "Replicated of a host with two replicas", n.host.Replicated(), true)
	expect.Equal(t, "Replicated of a host with one replica", newNode(t).create(1, 1).host.Replicated(), false)
}

func TestBatchesAppendedTogetherHaveTheirOwnResults(t *testing.T) {
	n := newNode(t).create(1, 1)
	var consumer watcher
	n.p.Watch(&consumer)
	numbered := func(sequence int32) replica.AppendRequest {
		return request(-1, batch.NewBuilder().SetProducer(7, 0, sequence).Append(1, []byte("key"), []byte("value")).Build())
	}
	n.append(1, 1)
	consumer.woken()

	done := make([]storage.Appended, 4)
	n.p.AppendBatches([]replica.AppendRequest{numbered(0), numbered(0), numbered(5), numbered(1)}, done)
	expect.Equal(t, "offset of the first batch", done[0].Info.FirstOffset, 1)
	expect.Equal(t, "offset of its duplicate", done[1].Info.FirstOffset, 1)
	expect.Equal(t, "offset of the batch after the rejected one", done[3].Info.FirstOffset, 2)
	expect.ErrorIs(t, "the batch with a sequence gap", done[2].Err, storage.ErrOutOfOrderSequence)
	expect.Equal(t, "the consumer's wake", consumer, watcher{1, 2 * batchBytes})

	expect.Equal(t, "a retry is a duplicate", testkit.Must(n.p.Append(numbered(1))).Duplicate, true)
	n.wantOffsets(0, 3, 3)
	expect.Equal(t, "MessagesIn", n.stats.MessagesIn.Load(), 3)
	expect.Equal(t, "BytesIn", n.stats.BytesIn.Load(), 3*batchBytes)
	expect.Equal(t, "Size", n.p.Size(), 3*batchBytes)
	expect.Equal(t, "producers", len(n.p.Producers()), 1)

	n.diskErr = storage.ErrNoSpace
	expect.ErrorIs(t, "an append on a full disk", n.tryAppend(1), storage.ErrNoSpace)
	expect.Equal(t, "log end offset after the rejected append", n.p.LogEndOffset(), 3)
}

func TestReadCommittedEndsAtTheLastStableOffset(t *testing.T) {
	n := newNode(t).create(1, 1)
	n.append(1, 1)
	testkit.Must(n.p.Append(request(-1, batch.NewBuilder().SetProducer(7, 0, 0).SetTransactional().
		Append(2000, nil, []byte("x")).Build())))

	r := consumerRead(0)
	r.Isolation = replica.ReadCommitted
	got := testkit.Must(n.read(r))
	expect.Equal(t, "next offset with an open transaction", got.Records.Next, 1)
	expect.Equal(t, "last stable offset with an open transaction", got.LastStableOffset, 1)
	expect.Equal(t, "high watermark with an open transaction", got.HighWatermark, 2)
	expect.Equal(t, "aborted transactions before the marker", got.Aborted, []storage.AbortedTxn{})
	expect.Equal(t, "offset by time with read_committed",
		testkit.Must(n.p.OffsetForTimestamp(2000, replica.ReadCommitted)).Offset, -1)
	expect.Equal(t, "offset by time with read_uncommitted",
		testkit.Must(n.p.OffsetForTimestamp(2000, replica.ReadUncommitted)).Offset, 1)
	expect.Equal(t, "the latest timestamp", testkit.Must(n.p.MaxTimestamp()).TimestampMillis, 2000)
	_, ongoing := n.p.TxnPoint(7, 0, 1)
	expect.Equal(t, "the transaction is ongoing", ongoing, true)

	var consumer watcher
	n.p.Watch(&consumer)
	marker := request(-1, batch.EndTxnMarker(1, 7, 0, batch.ControlAbort, 0))
	marker.Origin = storage.OriginCoordinator
	testkit.Must(n.p.Append(marker))
	expect.Equal(t, "the consumer's wake by a marker", consumer, watcher{wakes: 1})

	got = testkit.Must(n.read(r))
	expect.Equal(t, "next offset after the marker", got.Records.Next, 3)
	expect.Equal(t, "aborted transactions after the marker", len(got.Aborted), 1)
	expect.Equal(t, "aborted transactions with read_uncommitted", testkit.Must(n.read(consumerRead(0))).Aborted, nil)
	start, highWatermark, lastStable := n.p.OffsetsNoSync()
	expect.Equal(t, "log start offset after the marker", start, 0)
	expect.Equal(t, "high watermark after the marker", highWatermark, 3)
	expect.Equal(t, "last stable offset after the marker", lastStable, 3)
}

func TestFetchesAreCheckedAgainstTheLeadersHistory(t *testing.T) {
	n := newNode(t).create(1, 1, 2)
	n.append(1, 3)
	n.elect(2)
	n.elect(1)
	n.append(1, 2) // offsets 3 and 4 in epoch 2
	n.fetch(2, 5)
	testkit.Must(n.p.DeleteRecords(1))
	expect.Equal(t, "epoch of offset 2", n.p.EpochOf(2), 0)
	expect.Equal(t, "epoch of offset 3", n.p.EpochOf(3), 2)
	expect.Equal(t, "the end of epoch 1", n.p.EndOffsetForEpoch(1), storage.EpochEnd{Epoch: 0, EndOffset: 3})

	for _, c := range []struct {
		offset    int64
		epoch     int32
		diverging *storage.EpochEnd
		err       error
	}{
		{1, -1, nil, nil}, {5, -1, nil, nil}, {1, 0, nil, nil}, {3, 0, nil, nil}, {5, 2, nil, nil},
		{0, -1, nil, storage.ErrOffsetOutOfRange}, {6, -1, nil, storage.ErrOffsetOutOfRange},
		{0, 1, nil, storage.ErrOffsetOutOfRange}, {4, 3, nil, storage.ErrOffsetOutOfRange},
		{4, 0, &storage.EpochEnd{Epoch: 0, EndOffset: 3}, nil}, {1, 1, &storage.EpochEnd{Epoch: 0, EndOffset: 3}, nil},
		{6, 2, &storage.EpochEnd{Epoch: 2, EndOffset: 5}, nil},
	} {
		r, f := consumerRead(c.offset), n.replicaRead(2, c.offset)
		r.LastFetchedEpoch, f.LastFetchedEpoch = c.epoch, c.epoch
		check := func(call string, got replica.ReadResult, err error) {
			t.Helper()
			what := fmt.Sprintf("%s at offset %d after epoch %d", call, c.offset, c.epoch)
			hasRecords := c.err == nil && c.diverging == nil && c.offset < 5
			expect.ErrorIs(t, what, err, c.err)
			expect.Equal(t, what+": returns records", got.Records.Bytes > 0, hasRecords)
			expect.Equal(t, what+": diverging epoch", got.Diverging, c.diverging)
		}
		got, err := n.read(r)
		check("Read", got, err)
		got, err = released(n.p.ReadAsReplica(f))
		check("ReadAsReplica", got, err)
	}
}

func TestOnlyCurrentReplicasMayFetch(t *testing.T) {
	n := newNode(t).create(1, 1, 2)
	n.host.HasLease = func() bool { return false } // followers need none
	n.fetch(2, 0)
	expect.ErrorIs(t, "a fetch by a broker without a replica", errOf(n.p.ReadAsReplica(n.replicaRead(3, 0))),
		replica.ErrUnknownLeaderEpoch)
	for epoch, err := range map[int64]error{-1: nil, 0: replica.ErrStaleBrokerEpoch, 19: replica.ErrStaleBrokerEpoch,
		21: nil} {
		f := n.replicaRead(2, 0)
		f.ReplicaEpoch = epoch
		expect.ErrorIs(t, fmt.Sprint("a fetch with the broker epoch ", epoch), errOf(n.p.ReadAsReplica(f)), err)
	}
	n.elect(2)
	expect.ErrorIs(t, "a fetch from a follower", errOf(n.p.ReadAsReplica(n.replicaRead(2, 0))), replica.ErrNotLeader)
}

func TestDeleteRecordsReportsTheLowWatermarkOfLiveReplicas(t *testing.T) {
	n := newNode(t).create(1, 1, 2, 3)
	n.append(1, 4)
	n.fetch(2, 3)
	n.fetch(3, 3)
	var consumer, deleter watcher
	n.p.Watch(&consumer)
	for _, offset := range []int64{-2, 4} {
		expect.ErrorIs(t, fmt.Sprint("DeleteRecords before ", offset), errOf(n.p.DeleteRecords(offset)),
			storage.ErrOffsetOutOfRange)
	}
	expect.Equal(t, "DeleteRecords before 0", testkit.Must(n.p.DeleteRecords(0)), replica.DeletedRecords{})
	expect.Equal(t, "the consumer is woken without a change", consumer.woken(), false)
	expect.Equal(t, "DeleteRecords before the high watermark", testkit.Must(n.p.DeleteRecords(-1)),
		replica.DeletedRecords{Before: 3, Advanced: true})
	expect.Equal(t, "the consumer is woken by the deletion", consumer.woken(), true)
	n.wantOffsets(3, 3, 4)

	n.p.WatchStarts(&deleter)
	f := n.replicaRead(2, 3)
	f.LogStart = 3
	testkit.Must(released(n.p.ReadAsReplica(f)))
	expect.Equal(t, "the deleter is woken by a follower's new start", deleter.woken(), true)
	expect.Equal(t, "the low watermark", testkit.Must(n.p.LowWatermark()), 0)
	expect.Equal(t, "followers with offset 0", n.p.SyncFollowers(0), []replica.SyncFollower{{ID: 3, End: 3}})
	expect.Equal(t, "followers with offset 3", len(n.p.SyncFollowers(3)), 2)
	expect.Equal(t, "followers with offset 4", n.p.SyncFollowers(4), nil)
	n.brokers[3].Fenced = true
	expect.Equal(t, "the low watermark without a fenced broker", testkit.Must(n.p.LowWatermark()), 3)
	n.setISR(1, 2)
	expect.Equal(t, "in-sync followers with offset 0", n.p.SyncFollowers(0), nil)
}

func TestAFollowerExpiresOnlyWhatItsLeaderHasDeleted(t *testing.T) {
	n := newNode(t)
	n.cfg.SegmentBytes = int(batchBytes)
	n.cfg.RetentionBytes = 0
	n.create(2, 1, 2).elect(2)
	for offset := range int64(3) {
		testkit.Check(t, n.p.Replicated(1, stored(offset, 1), offset+1, 0))
	}
	expect.Equal(t, "segments deleted by its own retention", n.p.ApplyLeadersRetention(5000), 0)
	n.host.Disk = fullDisk{}
	expect.ErrorIs(t, "Replicated on a full disk", n.p.Replicated(1, stored(3, 1), 3, 2), storage.ErrNoSpace)
	n.runBackground()
	expect.Equal(t, "the size after the leader's deletion", n.p.Size(), batchBytes)
	n.elect(1)
	expect.Equal(t, "segments deleted as leader", n.p.ApplyLeadersRetention(5000), 1)
}

func TestARestartedReplicaIsCompactedOnceItHasBeenInSync(t *testing.T) {
	n := newFollower(t)
	n.create(2, 1, 2).setISR(2)
	n.cfg.Compact = true
	testkit.Must(n.p.Log()).SetConfig(n.cfg)
	expect.Equal(t, "cleanable before it has been in sync", n.p.Cleanable() != nil, false)
	n.setISR(1, 2)
	expect.Equal(t, "cleanable while it is in sync", n.p.Cleanable() != nil, true)
	n.setISR(2)
	expect.Equal(t, "cleanable after it has left the ISR", n.p.Cleanable() != nil, true)
}

type fullDisk struct{}

func (fullDisk) Admit(*storage.Log, replica.Writer, int) error { return storage.ErrNoSpace }
func (fullDisk) RecordNoSpace(*storage.Log, error)             {}

func TestRetentionStopsAtTheHighWatermark(t *testing.T) {
	n := newNode(t)
	n.cfg.SegmentBytes, n.cfg.RetentionMillis = int(batchBytes), 100
	n.create(1, 1, 2)
	expect.Equal(t, "cleanable before the log is open", n.p.Cleanable(), nil)
	n.append(1, 3)
	expect.Equal(t, "RetentionDue before the commit", n.p.RetentionDue(5000), false)

	n.fetch(2, 2)
	got := testkit.Must(n.read(consumerRead(1)))
	expect.Equal(t, "OlderSegment of a read at offset 1", got.OlderSegment, true)
	expect.Equal(t, "EndSegment of a read at offset 1", got.EndSegment, 2)

	var consumer watcher
	n.p.Watch(&consumer)
	expect.Equal(t, "segments deleted before they expire", n.p.ApplyRetention(1000), 0)
	expect.Equal(t, "the consumer is woken without a deletion", consumer.woken(), false)
	expect.Equal(t, "RetentionDue after the expiry", n.p.RetentionDue(5000), true)
	expect.Equal(t, "segments deleted after the expiry", n.p.ApplyRetention(5000), 2)
	expect.Equal(t, "the consumer is woken by the deletion", consumer.woken(), true)
	n.wantOffsets(2, 2, 3)

	n.fetch(2, 3)
	expect.Equal(t, "the consumer's wake by a new segment", consumer, watcher{wakes: 1})
	expect.Equal(t, "OlderSegment of a read in the last segment", testkit.Must(n.read(consumerRead(2))).OlderSegment,
		false)

	expect.Equal(t, "cleanable without compaction", n.p.Cleanable(), nil)
	n.cfg.Compact = true
	n.p.Configure(&replica.LogSettings{Log: n.cfg})
	expect.Equal(t, "cleanable with compaction", n.p.Cleanable() != nil, true)
	n.p.Stop(replica.ErrShuttingDown)
	expect.Equal(t, "cleanable after Stop", n.p.Cleanable(), nil)
}

func TestRetentionBySizeCountsOnlyCommittedRecords(t *testing.T) {
	n := newNode(t)
	n.cfg.SegmentBytes, n.cfg.RetentionBytes, n.cfg.RetentionMillis = 2*int(batchBytes), 3*batchBytes, -1
	n.create(1, 1, 2)
	n.append(1, 8)
	n.fetch(2, 4)
	expect.Equal(t, "segments deleted with four committed records", n.p.ApplyRetention(0), 0)
	n.fetch(2, 5)
	expect.Equal(t, "segments deleted with five committed records", n.p.ApplyRetention(0), 1)
}

func TestSkipToMovesAnEmptyLog(t *testing.T) {
	n := newNode(t).create(1, 1, 2)
	n.fetch(2, 0)
	testkit.Check(t, n.p.SkipTo(100))
	expect.Equal(t, "the follower's lag after SkipTo", n.p.FollowerLags()[0].Records, -1)
	expect.Equal(t, "the log's high watermark", n.p.OpenedLog().HighWatermark(), 100)
	n.append(1, 1)
	n.wantOffsets(100, 100, 101)
	n.fetch(2, 101)
	n.wantOffsets(100, 101, 101)
}

func TestARestartedFollowerIsCompactedOnceALeaderConfirmsItsHighWatermark(t *testing.T) {
	n := newFollower(t)
	n.create(2, 1, 2).setISR(2)
	n.cfg.Compact = true
	l := testkit.Must(n.p.Log())
	l.SetConfig(n.cfg)
	n.elect(2)
	end, epoch := l.LogEndOffset(), n.info.LeaderEpoch
	expect.Equal(t, "cleanable before a response", n.p.Cleanable() != nil, false)

	n.diskErr = storage.ErrNoSpace
	expect.ErrorIs(t, "Replicated on a full disk", n.p.Replicated(epoch, stored(end, epoch), end+5, 0), storage.ErrNoSpace)
	expect.Equal(t, "cleanable after a response whose records don't fit", n.p.Cleanable() != nil, true)
	n.wantOffsets(0, end, end)
}

func TestAppend_tells_the_disk_who_writes(t *testing.T) {
	marker := func() []byte { return batch.EndTxnMarker(1000, 7, 0, batch.ControlAbort, 0) }
	n := newNode(t).create(1, 1, 2)
	for want, r := range map[replica.Writer]replica.AppendRequest{
		replica.ByClient:         request(1, records(1000)),
		replica.ByCoordinator:    request(1, records(1000)),
		replica.ByTransactionEnd: request(1, marker()),
	} {
		if want != replica.ByClient {
			r.Origin = storage.OriginCoordinator
		}
		testkit.Must(n.p.Append(r))
		expect.Equal(t, "the leader's writer", n.writer.Load().(replica.Writer), want)
	}

	n.elect(2)
	testkit.Check(t, n.p.Replicated(1, storedBatch(marker(), 3, 1), 0, 0))
	expect.Equal(t, "the writer of a fetched marker", n.writer.Load().(replica.Writer), replica.ByTransactionEnd)
	testkit.Check(t, n.p.Replicated(1, append(storedBatch(marker(), 4, 1), stored(5, 1)...), 0, 0))
	expect.Equal(t, "the writer of a marker and a record", n.writer.Load().(replica.Writer), replica.ByFollower)
}
