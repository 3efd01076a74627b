package replica_test

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

func newSyncingNode(t *testing.T, leader int32, replicas ...int32) *node {
	n := newNode(t)
	n.host.Fsync = true
	return n.create(leader, replicas...)
}

func (n *node) failSyncs() {
	n.fs.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == vfs.OpSync }, errors.New("I/O error")))
}

func TestWithFsyncAppendsShareASyncAndAreCommittedAfterIt(t *testing.T) {
	n := newSyncingNode(t, 1, 1)
	n.append(-1, 2)
	waiter := n.await(1)
	_, highWatermark, _ := n.p.Offsets() // nothing is acknowledged, so it doesn't sync
	want(t, "before the sync", []any{*waiter, highWatermark, len(n.background)}, []any{errWaiting, int64(0), 1})
	n.runBackground()
	wantErr(t, "after the sync", *waiter, nil)
	n.append(-1, 1)
	n.runBackground()
	n.wantOffsets(0, 3, 3)

	n.append(-1, 1)
	waiter = n.await(3)
	n.failSyncs()
	n.runBackground()
	wantErr(t, "after a failed sync", *waiter, storage.ErrStorage)
	wantErr(t, "a new waiter", *n.await(3), storage.ErrStorage)
	wantErr(t, "LowWatermark", errOf(n.p.LowWatermark()), storage.ErrStorage)
	want(t, "the high watermark", n.p.HighWatermark(), 3)
}

func TestAcknowledgedRecordsAreSyncedForRequestsThatNeedThem(t *testing.T) {
	for name, call := range map[string]func(*node){
		"Offsets":       func(n *node) { n.p.Offsets() },
		"MaxTimestamp":  func(n *node) { testkit.Must(n.p.MaxTimestamp()) },
		"DeleteRecords": func(n *node) { testkit.Must(n.p.DeleteRecords(0)) },
		"Read": func(n *node) {
			testkit.Must(n.read(replica.ReadRequest{LastFetchedEpoch: -1, Acknowledged: true}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newSyncingNode(t, 1, 1)
			n.append(1, 1)
			testkit.Must(n.read(consumerRead(0)))
			n.wantOffsets(0, 0, 1)
			call(n)
			n.wantOffsets(0, 1, 1)
		})
	}
}

func TestALazyAppendIsSyncedLaterOrWhenItIsAwaited(t *testing.T) {
	n := newSyncingNode(t, 1, 1)
	lazy := func(b []byte) {
		r := request(-1, b)
		r.Lazy, r.Origin = true, storage.OriginCoordinator
		testkit.Must(n.p.Append(r))
	}
	lazy(records(1))
	lazy(records(1))
	n.runBackground()
	n.p.Offsets()
	n.wantOffsets(0, 0, 2)
	want(t, "flushes", n.flushes, []int64{replica.LazySyncMillis})
	n.p.Flush()
	n.runBackground()
	n.wantOffsets(0, 2, 2)

	lazy(records(1))
	want(t, "flushes", len(n.flushes), 2)
	waiter := n.await(2)
	n.runBackground()
	wantErr(t, "the waiter", *waiter, nil)
	lazy(batch.EndTxnMarker(1, 7, 0, batch.ControlCommit, 0)) // its transaction's commit is acknowledged
	n.p.Offsets()
	n.wantOffsets(0, 4, 4)
}

func TestFlushMillisSchedulesOneSyncAtATime(t *testing.T) {
	n := newNode(t).create(1, 1)
	n.p.Flush() // the log isn't open
	n.append(1, 1)
	n.cfg.FlushMillis = 250
	n.p.Configure(&replica.LogSettings{Log: n.cfg})
	n.append(1, 2)
	want(t, "flushes", n.flushes, []int64{250})
	n.p.Flush()
	want(t, "the durable end", n.p.OpenedLog().DurableEndOffset(), 3)
	n.append(1, 1)
	want(t, "flushes", n.flushes, []int64{250, 250})
}

func TestAFollowerSyncsBeforeItAcknowledges(t *testing.T) {
	for _, fsync := range []bool{false, true} {
		n := newNode(t)
		n.host.Fsync = fsync
		n.create(2, 1, 2)
		testkit.Check(t, n.p.Replicated(0, stored(0, 0), 0, 0))
		position := replica.FollowerPosition{Leader: 2, Offset: 1, InSync: true, Unsynced: fsync}
		n.wantPosition(position)
		testkit.Check(t, n.p.SyncFollower())
		position.Unsynced = false
		n.wantPosition(position)
		testkit.Check(t, n.p.Replicated(0, stored(1, 0), 0, 0))
		n.failSyncs()
		want(t, "the sync fails", n.p.SyncFollower() != nil, fsync)
		_, follows := n.p.Following()
		want(t, "it still follows", follows, !fsync)
	}
}

func TestOnlyAShortageLetsALogBeOpenedAgain(t *testing.T) {
	errBroken := errors.New("unreadable")
	for _, cause := range []error{storage.ErrNoSpace, storage.ErrMemoryBudget, replica.ErrDirMissing, errBroken} {
		n, failures := newNode(t).create(1, 1), 0
		n.host.OnOpenFailure = func(*replica.Partition, error) { failures++ }
		n.openErr = cause
		for _, err := range []error{n.tryAppend(1), n.p.Serving(), errOf(n.read(consumerRead(0))), *n.await(0),
			errOf(n.p.MaxTimestamp()), errOf(n.p.MirrorPosition()), errOf(n.p.DeleteRecords(0))} {
			wantErr(t, "while the log can't be opened", err, cause)
		}
		_, ongoing := n.p.TxnPoint(7, 0, 0)
		want(t, "defaults", []any{n.p.Size(), n.p.Dir(), n.p.EpochOf(0), ongoing}, []any{int64(0), "", int32(-1), false})
		n.openErr = nil
		permanent := errors.Is(cause, errBroken)
		want(t, "a storage failure", errors.Is(n.tryAppend(1), storage.ErrStorage), permanent)
		want(t, "reported once", failures == 1, permanent)
		want(t, "the disk counts as full", n.noRoom > 0, !permanent && !errors.Is(cause, replica.ErrDirMissing))
		want(t, "it has a directory", n.p.Dir() != "", !permanent)
	}
}

func TestAnOpenedLogStartsAtTheCheckpointedHighWatermark(t *testing.T) {
	for checkpoint, highWatermark := range map[int64]int64{2: 2, 9: 3} {
		n := newNode(t).create(1, 1, 2)
		n.append(1, 3)
		log := n.p.OpenedLog()
		n.host.Fsync, n.host.Open = true, func(*replica.Partition) (*storage.Log, error) { return log, nil }
		n.host.CheckpointedHighWatermark = func(storage.TopicPartition) (int64, bool) { return checkpoint, true }
		n.create(1, 1, 2).elect(1)
		n.wantOffsets(0, highWatermark, 3)
		want(t, "the durable end", log.DurableEndOffset(), 3)
		want(t, "the log's epoch", log.LatestEpoch(), 1)
	}
}

func TestAfterACrashClientsWaitForALogAndOtherCallersRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, opened := newNode(t).create(1, 1, 2), 0
		n.host.OnOpen = func(*replica.Partition) { opened++ }
		n.host.Recover(2)
		marker := request(-1, records(1))
		marker.Origin = storage.OriginCoordinator
		wantErr(t, "a coordinator", errOf(n.p.Append(marker)), replica.ErrRecovering)
		wantErr(t, "a follower", errOf(n.p.ReadAsReplica(n.replicaRead(2, 0))), replica.ErrRecovering)
		want(t, "recovering", []any{n.p.Recovering(), len(n.background)}, []any{true, 2})
		client := make(chan error, 1)
		go func() { client <- n.p.Serving() }()
		synctest.Wait()
		want(t, "responses during the recovery", len(client), 0)
		n.runBackground()
		wantErr(t, "the client", <-client, nil)
		want(t, "recovered", []any{n.p.Recovering(), opened}, []any{false, 1})

		n.create(1, 1, 2)
		n.host.EndRecoveryWait()
		wantErr(t, "a client after the wait", n.p.Serving(), replica.ErrRecovering)
		n.openErr = storage.ErrNoSpace
		n.runBackground()
		wantErr(t, "after a shortage", n.p.Serving(), storage.ErrNoSpace)
		n.openErr = errors.New("unreadable")
		n.runBackground()
		wantErr(t, "after a failure", n.p.Serving(), storage.ErrStorage)
		want(t, "opened", opened, 1)
		n.create(1, 1, 2).p.Stop(replica.ErrShuttingDown)
		wantErr(t, "after Stop", n.p.Serving(), replica.ErrShuttingDown)
	})
}

func TestPendingIOMeasuresTheTimeWithoutProgress(t *testing.T) {
	var io replica.PendingIO
	at := func(millis int64) func() int64 { return func() int64 { return millis } }
	io.Begin(at(100))
	io.Begin(at(200))
	want(t, "with two pending", io.WaitMillis(250), 150)
	io.End(at(300))
	want(t, "after one has completed", io.WaitMillis(350), 50)
	io.End(at(400))
	want(t, "with none pending", io.WaitMillis(999), 0)
}
