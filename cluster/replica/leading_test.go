package replica_test

import (
	"errors"
	"testing"

	"github.com/kbroker/kbroker/cluster/replica"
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
	want(t, "woken by an append", []bool{consumer.woken(), follower.woken()}, []bool{false, true})
	third, first, second := n.await(2), n.await(0), n.await(1)
	_, withdraw := n.p.AwaitCommitted(1, 0, func(error) { t.Error("a withdrawn waiter is called") })
	withdraw()
	withdraw()

	want(t, "a follower reads up to", n.fetch(2, 1).Records.Next, 3)
	want(t, "lags", n.p.FollowerLags(), []replica.FollowerLag{{ID: 2, Records: 2, InSync: true},
		{ID: 3, Records: -1, InSync: true}})
	want(t, "a consumer reads", testkit.Must(n.read(consumerRead(0))).Records.Bytes, 0)
	want(t, "the high watermark in the response", n.fetch(3, 3).HighWatermark, 1)
	want(t, "waiters", []error{*first, *second, *third, *n.await(0)}, []error{nil, errWaiting, errWaiting, nil})
	want(t, "committed", []bool{n.p.Committed(0, 0), n.p.Committed(1, 0), n.p.Committed(0, 1)}, []bool{true, false, false})
	want(t, "readable bytes", consumer.bytes, batchBytes)
	want(t, "a consumer reads up to", testkit.Must(n.read(consumerRead(0))).Records.Next, 1)
	toEnd := consumerRead(0)
	toEnd.ToLogEnd = true
	want(t, "a read to the log end", testkit.Must(n.read(toEnd)).Records.Next, 3)

	n.p.Unwatch(&consumer)
	n.p.UnwatchEnd(&follower)
	consumer, follower = watcher{}, watcher{}
	want(t, "a fetch at the end", n.fetch(2, 3).Records.Bytes, 0)
	want(t, "waiters", []error{*second, *third}, []error{nil, nil})
	want(t, "woken after Unwatch", consumer.woken() || follower.woken(), false)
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
			want(t, "the consumer is woken", consumer.woken(), true)
			want(t, "gone", n.p.Stopped(), name == "stopped")
			for call, err := range map[string]error{"the waiter": *waiter, "a new waiter": *n.await(0),
				"Append": n.tryAppend(1), "Read": errOf(n.read(consumerRead(0))), "Serving": n.p.Serving(),
				"DeleteRecords": errOf(n.p.DeleteRecords(0)), "LowWatermark": errOf(n.p.LowWatermark()),
				"SkipTo": n.p.SkipTo(5)} {
				wantErr(t, call, err, c.want)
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
	wantErr(t, "OffsetsKnown", n.p.OffsetsKnown(), replica.ErrOffsetNotAvailable)
	n.fetch(2, 2)
	want(t, "after a new epoch of the same leader", []error{*waiter, n.p.OffsetsKnown()}, []error{nil, nil})
	want(t, "committed in epoch 0", n.p.Committed(1, 0), true)
	n.elect(2)
	want(t, "committed on a follower", n.p.Committed(1, 0), false)
	want(t, "a follower's lags", n.p.FollowerLags(), nil)
	n.elect(1)
	want(t, "committed in epochs 0 and 3", []bool{n.p.Committed(1, 0), n.p.Committed(1, 3)}, []bool{false, true})

	for epoch, err := range map[int32]error{-1: nil, 0: replica.ErrFencedLeaderEpoch, 2: replica.ErrFencedLeaderEpoch,
		3: nil, 4: replica.ErrUnknownLeaderEpoch} {
		r, f := consumerRead(0), n.replicaRead(2, 2)
		r.CurrentLeaderEpoch, f.CurrentLeaderEpoch = epoch, epoch
		wantErr(t, "Read", errOf(n.read(r)), err)
		wantErr(t, "ReadAsReplica", errOf(released(n.p.ReadAsReplica(f))), err)
	}
	r := request(1, records(1))
	r.LeaderEpoch = new(int32(2))
	wantErr(t, "an append for an old epoch", errOf(n.p.Append(r)), replica.ErrFencedLeaderEpoch)
	r.LeaderEpoch = new(int32(3))
	want(t, "the append's epoch", testkit.Must(n.p.Append(r)).LeaderEpoch, 3)

	n.view.EndedEpoch = new(int32(3))
	wantErr(t, "Serving with newer metadata", n.p.Serving(), replica.ErrNotLeader)
	n.elect(1)
	testkit.Check(t, n.p.Serving())
}

func TestAcksAllNeedsMinInSyncReplicas(t *testing.T) {
	n := newNode(t)
	n.minISR = 2
	n.create(1, 1, 2).append(-1, 1)
	waiter := n.await(0)
	n.setISR(1)
	wantErr(t, "the waiter", *waiter, replica.ErrNotEnoughReplicasAfterAppend)
	wantErr(t, "a new waiter", *n.await(0), replica.ErrNotEnoughReplicasAfterAppend)
	wantErr(t, "acks=all", n.tryAppend(-1), replica.ErrNotEnoughReplicas)
	n.append(1, 1)
	n.wantOffsets(0, 0, 2)
	want(t, "replicated", []bool{n.host.Replicated(), newNode(t).create(1, 1).host.Replicated()}, []bool{true, false})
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
	want(t, "offsets", []int64{done[0].Info.FirstOffset, done[1].Info.FirstOffset, done[3].Info.FirstOffset},
		[]int64{1, 1, 2})
	wantErr(t, "a gap", done[2].Err, storage.ErrOutOfOrderSequence)
	want(t, "the consumer's wake", consumer, watcher{1, 2 * batchBytes})
	want(t, "a retry is a duplicate", testkit.Must(n.p.Append(numbered(1))).Duplicate, true)
	n.wantOffsets(0, 3, 3)
	want(t, "counters", []int64{n.stats.MessagesIn.Load(), n.stats.BytesIn.Load(), n.p.Size()},
		[]int64{3, 3 * batchBytes, 3 * batchBytes})
	want(t, "producers", len(n.p.Producers()), 1)

	n.diskErr = storage.ErrNoSpace
	wantErr(t, "a full disk", n.tryAppend(1), storage.ErrNoSpace)
	want(t, "the log end", n.p.LogEndOffset(), 3)
}

func TestReadCommittedEndsAtTheLastStableOffset(t *testing.T) {
	n := newNode(t).create(1, 1)
	n.append(1, 1)
	testkit.Must(n.p.Append(request(-1, batch.NewBuilder().SetProducer(7, 0, 0).SetTransactional().
		Append(2000, nil, []byte("x")).Build())))
	r := consumerRead(0)
	r.Isolation = replica.ReadCommitted
	got := testkit.Must(n.read(r))
	want(t, "offsets", []int64{got.Records.Next, got.LastStableOffset, got.HighWatermark}, []int64{1, 1, 2})
	want(t, "aborted", got.Aborted, []storage.AbortedTxn{})
	want(t, "by time, committed", testkit.Must(n.p.OffsetForTimestamp(2000, replica.ReadCommitted)).Offset, -1)
	want(t, "by time, uncommitted", testkit.Must(n.p.OffsetForTimestamp(2000, replica.ReadUncommitted)).Offset, 1)
	want(t, "the latest timestamp", testkit.Must(n.p.MaxTimestamp()).TimestampMillis, 2000)
	_, ongoing := n.p.TxnPoint(7, 0, 1)
	want(t, "ongoing", ongoing, true)

	var consumer watcher
	n.p.Watch(&consumer)
	marker := request(-1, batch.EndTxnMarker(1, 7, 0, batch.ControlAbort, 0))
	marker.Origin = storage.OriginCoordinator
	testkit.Must(n.p.Append(marker))
	want(t, "a marker makes consumers read again", consumer, watcher{wakes: 1})
	got = testkit.Must(n.read(r))
	want(t, "after the marker", []int64{got.Records.Next, int64(len(got.Aborted))}, []int64{3, 1})
	want(t, "aborted, for read_uncommitted", testkit.Must(n.read(consumerRead(0))).Aborted, nil)
	start, highWatermark, lastStable := n.p.OffsetsNoSync()
	want(t, "marks", []int64{start, highWatermark, lastStable}, []int64{0, 3, 3})
}

func TestFetchesAreCheckedAgainstTheLeadersHistory(t *testing.T) {
	n := newNode(t).create(1, 1, 2)
	n.append(1, 3)
	n.elect(2)
	n.elect(1)
	n.append(1, 2) // offsets 3 and 4 in epoch 2
	n.fetch(2, 5)
	testkit.Must(n.p.DeleteRecords(1))
	want(t, "epochs", []int32{n.p.EpochOf(2), n.p.EpochOf(3)}, []int32{0, 2})
	want(t, "the end of epoch 1", n.p.EndOffsetForEpoch(1), storage.EpochEnd{Epoch: 0, EndOffset: 3})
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
		check := func(got replica.ReadResult, err error) {
			hasRecords := c.err == nil && c.diverging == nil && c.offset < 5
			if !errors.Is(err, c.err) || got.Records.Bytes > 0 != hasRecords {
				t.Errorf("offset %d in epoch %d: %d bytes, %v", c.offset, c.epoch, got.Records.Bytes, err)
			}
			want(t, "diverging", got.Diverging, c.diverging)
		}
		check(n.read(r))
		check(released(n.p.ReadAsReplica(f)))
	}
}

func TestOnlyCurrentReplicasMayFetch(t *testing.T) {
	n := newNode(t).create(1, 1, 2)
	n.host.HasLease = func() bool { return false } // followers need none
	n.fetch(2, 0)
	wantErr(t, "another broker", errOf(n.p.ReadAsReplica(n.replicaRead(3, 0))), replica.ErrUnknownLeaderEpoch)
	for epoch, err := range map[int64]error{-1: nil, 0: replica.ErrStaleBrokerEpoch, 19: replica.ErrStaleBrokerEpoch,
		21: nil} {
		f := n.replicaRead(2, 0)
		f.ReplicaEpoch = epoch
		wantErr(t, "a broker epoch", errOf(n.p.ReadAsReplica(f)), err)
	}
	n.elect(2)
	wantErr(t, "a fetch from a follower", errOf(n.p.ReadAsReplica(n.replicaRead(2, 0))), replica.ErrNotLeader)
}

func TestDeleteRecordsReportsTheLowWatermarkOfLiveReplicas(t *testing.T) {
	n := newNode(t).create(1, 1, 2, 3)
	n.append(1, 4)
	n.fetch(2, 3)
	n.fetch(3, 3)
	var consumer, deleter watcher
	n.p.Watch(&consumer)
	for _, offset := range []int64{-2, 4} {
		wantErr(t, "DeleteRecords", errOf(n.p.DeleteRecords(offset)), storage.ErrOffsetOutOfRange)
	}
	want(t, "before 0", testkit.Must(n.p.DeleteRecords(0)), replica.DeletedRecords{})
	want(t, "woken without a change", consumer.woken(), false)
	want(t, "before the high watermark", testkit.Must(n.p.DeleteRecords(-1)), replica.DeletedRecords{Before: 3})
	want(t, "woken", consumer.woken(), true)
	n.wantOffsets(3, 3, 4)

	n.p.WatchStarts(&deleter)
	f := n.replicaRead(2, 3)
	f.LogStart = 3
	testkit.Must(released(n.p.ReadAsReplica(f)))
	want(t, "woken by a follower's new start", deleter.woken(), true)
	want(t, "the low watermark", testkit.Must(n.p.LowWatermark()), 0)
	want(t, "followers with offset 0", n.p.SyncFollowers(0), []replica.SyncFollower{{ID: 3, End: 3}})
	want(t, "followers with offset 3", len(n.p.SyncFollowers(3)), 2)
	want(t, "followers with offset 4", n.p.SyncFollowers(4), nil)
	n.brokers[3].Fenced = true
	want(t, "the low watermark without a fenced broker", testkit.Must(n.p.LowWatermark()), 3)
	n.setISR(1, 2)
	want(t, "in-sync followers with offset 0", n.p.SyncFollowers(0), nil)
}

func TestAFollowerExpiresOnlyWhatItsLeaderHasDeleted(t *testing.T) {
	n := newNode(t)
	n.cfg.SegmentBytes = int(batchBytes)
	n.cfg.RetentionBytes = 0
	n.create(2, 1, 2).elect(2)
	for offset := range int64(3) {
		testkit.Check(t, n.p.Replicated(1, stored(offset, 1), offset+1, 0))
	}
	want(t, "segments deleted by its own retention", n.p.ApplyLeadersRetention(5000), 0)
	n.host.Disk = fullDisk{}
	wantErr(t, "an append", n.p.Replicated(1, stored(3, 1), 3, 2), storage.ErrNoSpace)
	n.runBackground()
	want(t, "the size after the leader's deletion", n.p.Size(), batchBytes)
	n.elect(1)
	want(t, "segments deleted as leader", n.p.ApplyLeadersRetention(5000), 1)
}

func TestARestartedReplicaIsCompactedOnceItHasBeenInSync(t *testing.T) {
	n := newFollower(t)
	n.create(2, 1, 2).setISR(2)
	n.cfg.Compact = true
	testkit.Must(n.p.Log()).SetConfig(n.cfg)
	want(t, "before", n.p.Cleanable() != nil, false)
	n.setISR(1, 2)
	want(t, "in sync", n.p.Cleanable() != nil, true)
	n.setISR(2)
	want(t, "afterwards", n.p.Cleanable() != nil, true)
}

type fullDisk struct{}

func (fullDisk) Admit(storage.Origin, int) error { return storage.ErrNoSpace }
func (fullDisk) RecordNoSpace(error)             {}

func TestRetentionStopsAtTheHighWatermark(t *testing.T) {
	n := newNode(t)
	n.cfg.SegmentBytes, n.cfg.RetentionMillis = int(batchBytes), 100
	n.create(1, 1, 2)
	want(t, "cleanable before the log is open", n.p.Cleanable(), nil)
	n.append(1, 3)
	want(t, "outlived before the commit", n.p.RetentionDue(5000), false)
	n.fetch(2, 2)
	got := testkit.Must(n.read(consumerRead(1)))
	want(t, "a read of an older segment", []any{got.OlderSegment, got.EndSegment}, []any{true, int64(2)})
	var consumer watcher
	n.p.Watch(&consumer)
	want(t, "too early", []any{n.p.ApplyRetention(1000), consumer.woken()}, []any{0, false})
	want(t, "expired", []any{n.p.RetentionDue(5000), n.p.ApplyRetention(5000), consumer.woken()}, []any{true, 2, true})
	n.wantOffsets(2, 2, 3)
	n.fetch(2, 3)
	want(t, "a new segment makes consumers read again", consumer, watcher{wakes: 1})
	want(t, "the last segment is older", testkit.Must(n.read(consumerRead(2))).OlderSegment, false)

	want(t, "cleanable without compaction", n.p.Cleanable(), nil)
	n.cfg.Compact = true
	n.p.Configure(&replica.LogSettings{Log: n.cfg})
	want(t, "cleanable", n.p.Cleanable() != nil, true)
	n.p.Stop(replica.ErrShuttingDown)
	want(t, "cleanable after Stop", n.p.Cleanable(), nil)
}

func TestRetentionBySizeCountsOnlyCommittedRecords(t *testing.T) {
	n := newNode(t)
	n.cfg.SegmentBytes, n.cfg.RetentionBytes, n.cfg.RetentionMillis = 2*int(batchBytes), 3*batchBytes, -1
	n.create(1, 1, 2)
	n.append(1, 8)
	n.fetch(2, 4)
	want(t, "with four committed", n.p.ApplyRetention(0), 0)
	n.fetch(2, 5)
	want(t, "with five", n.p.ApplyRetention(0), 1)
}

func TestSkipToMovesAnEmptyLog(t *testing.T) {
	n := newNode(t).create(1, 1, 2)
	n.fetch(2, 0)
	testkit.Check(t, n.p.SkipTo(100))
	want(t, "the follower's position is forgotten", n.p.FollowerLags()[0].Records, -1)
	n.append(1, 1)
	n.wantOffsets(100, 100, 101)
}
