package replica_test

import (
	"errors"
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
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
	expect.ErrorIs(t, "the waiter before the sync", *waiter, errWaiting)
	expect.Equal(t, "high watermark before the sync", highWatermark, 0)
	expect.Equal(t, "pending syncs for two appends", len(n.background), 1)

	n.runBackground()
	expect.ErrorIs(t, "the waiter after the sync", *waiter, nil)
	n.append(-1, 1)
	n.runBackground()
	n.wantOffsets(0, 3, 3)

	n.append(-1, 1)
	waiter = n.await(3)
	n.failSyncs()
	n.runBackground()
	expect.ErrorIs(t, "the waiter after a failed sync", *waiter, storage.ErrStorage)
	expect.ErrorIs(t, "a new waiter after a failed sync", *n.await(3), storage.ErrStorage)
	expect.ErrorIs(t, "LowWatermark after a failed sync", errOf(n.p.LowWatermark()), storage.ErrStorage)
	expect.Equal(t, "high watermark after a failed sync", n.p.HighWatermark(), 3)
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
	expect.Equal(t, "delays of the flushes after two lazy appends", n.flushes, []int64{replica.LazySyncMillis})

	n.p.Flush()
	n.runBackground()
	n.wantOffsets(0, 2, 2)

	lazy(records(1))
	expect.Equal(t, "scheduled flushes after a third lazy append", len(n.flushes), 2)
	waiter := n.await(2)
	n.runBackground()
	expect.ErrorIs(t, "the waiter for a lazy append", *waiter, nil)

	lazy(batch.EndTxnMarker(1, 7, 0, batch.ControlCommit, 0)) // its transaction's commit is acknowledged
	n.p.Offsets()
	n.wantOffsets(0, 4, 4)
}

// Compaction and checkpoints sync a log without its partition.
func TestALazyAppendIsCommittedIfAnotherSyncHasCoveredIt(t *testing.T) {
	n := newSyncingNode(t, 1, 1)
	r := request(-1, records(1))
	r.Lazy, r.Origin = true, storage.OriginCoordinator
	testkit.Must(n.p.Append(r))
	testkit.Check(t, n.p.OpenedLog().Sync())

	n.p.Flush()
	n.runBackground()
	expect.Equal(t, "high watermark after the flush", n.p.HighWatermark(), 1)
}

func TestFlushMillisSchedulesOneSyncAtATime(t *testing.T) {
	n := newNode(t).create(1, 1)
	n.p.Flush() // the log isn't open
	n.append(1, 1)

	n.cfg.FlushMillis = 250
	n.p.Configure(&replica.LogSettings{Log: n.cfg})
	n.append(1, 2)
	expect.Equal(t, "delays of the flushes after two appends", n.flushes, []int64{250})

	n.p.Flush()
	expect.Equal(t, "durable end offset after the flush", n.p.OpenedLog().DurableEndOffset(), 3)
	n.append(1, 1)
	expect.Equal(t, "delays of the flushes after a further append", n.flushes, []int64{250, 250})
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
		err := n.p.SyncFollower()
		expect.Equal(t, fmt.Sprintf("SyncFollower fails on a failed disk with fsync %v (error: %v)", fsync, err), err != nil,
			fsync)
		_, follows := n.p.Following()
		expect.Equal(t, fmt.Sprint("the replica still follows with fsync ", fsync), follows, !fsync)
	}
}

func TestOnlyAShortageLetsALogBeOpenedAgain(t *testing.T) {
	errBroken := errors.New("unreadable")
	for _, cause := range []error{storage.ErrNoSpace, storage.ErrMemoryBudget, replica.ErrDirMissing, errBroken} {
		t.Run(cause.Error(), func(t *testing.T) {
			n, failures := newNode(t).create(1, 1), 0
			n.host.OnOpenFailure = func(*replica.Partition, error) { failures++ }
			n.openErr = cause

			expect.ErrorIs(t, "Append without a log", n.tryAppend(1), cause)
			expect.ErrorIs(t, "Serving without a log", n.p.Serving(), cause)
			expect.ErrorIs(t, "Read without a log", errOf(n.read(consumerRead(0))), cause)
			expect.ErrorIs(t, "AwaitCommitted without a log", *n.await(0), cause)
			expect.ErrorIs(t, "MaxTimestamp without a log", errOf(n.p.MaxTimestamp()), cause)
			expect.ErrorIs(t, "MirrorPosition without a log", errOf(n.p.MirrorPosition()), cause)
			expect.ErrorIs(t, "DeleteRecords without a log", errOf(n.p.DeleteRecords(0)), cause)
			_, ongoing := n.p.TxnPoint(7, 0, 0)
			expect.Equal(t, "a transaction is ongoing without a log", ongoing, false)
			expect.Equal(t, "Size without a log", n.p.Size(), 0)
			expect.Equal(t, "Dir without a log", n.p.Dir(), "")
			expect.Equal(t, "EpochOf without a log", n.p.EpochOf(0), -1)

			n.openErr = nil
			permanent := errors.Is(cause, errBroken)
			err := n.tryAppend(1)
			expect.Equal(t, fmt.Sprintf("the next append has a storage error (%v)", err), errors.Is(err, storage.ErrStorage),
				permanent)
			expect.Equal(t, fmt.Sprintf("OnOpenFailure was called once (%d calls)", failures), failures == 1, permanent)
			expect.Equal(t, "the disk counts as full", n.noRoom > 0, !permanent && !errors.Is(cause, replica.ErrDirMissing))
			expect.Equal(t, "the partition has a directory", n.p.Dir() != "", !permanent)
		})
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
		expect.Equal(t, fmt.Sprint("durable end offset with the checkpoint ", checkpoint), log.DurableEndOffset(), 3)
		expect.Equal(t, fmt.Sprint("latest epoch with the checkpoint ", checkpoint), log.LatestEpoch(), 1)
	}
}

func TestAfterACrashClientsWaitForALogAndOtherCallersRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, opened := newNode(t).create(1, 1, 2), 0
		n.host.OnOpen = func(*replica.Partition) { opened++ }
		n.host.Recover(2)
		marker := request(-1, records(1))
		marker.Origin = storage.OriginCoordinator
		expect.ErrorIs(t, "a coordinator's append during the recovery", errOf(n.p.Append(marker)), replica.ErrRecovering)
		expect.ErrorIs(t, "a follower's fetch during the recovery", errOf(n.p.ReadAsReplica(n.replicaRead(2, 0))),
			replica.ErrRecovering)
		expect.Equal(t, "Recovering before the log is open", n.p.Recovering(), true)
		expect.Equal(t, "background jobs of the recovery", len(n.background), 2)

		client := make(chan error, 1)
		go func() { client <- n.p.Serving() }()
		synctest.Wait()
		expect.Equal(t, "responses during the recovery", len(client), 0)
		n.runBackground()
		expect.ErrorIs(t, "the waiting client after the recovery", <-client, nil)
		expect.Equal(t, "Recovering once the log is open", n.p.Recovering(), false)
		expect.Equal(t, "calls of OnOpen", opened, 1)

		n.create(1, 1, 2)
		n.host.EndRecoveryWait()
		expect.ErrorIs(t, "Serving after EndRecoveryWait", n.p.Serving(), replica.ErrRecovering)
		n.openErr = storage.ErrNoSpace
		n.runBackground()
		expect.ErrorIs(t, "Serving after a full disk", n.p.Serving(), storage.ErrNoSpace)
		n.openErr = errors.New("unreadable")
		n.runBackground()
		expect.ErrorIs(t, "Serving after a failed open", n.p.Serving(), storage.ErrStorage)
		expect.Equal(t, "calls of OnOpen after the failures", opened, 1)
		n.create(1, 1, 2).p.Stop(replica.ErrShuttingDown)
		expect.ErrorIs(t, "Serving after Stop", n.p.Serving(), replica.ErrShuttingDown)
	})
}

func TestPendingIOMeasuresTheTimeWithoutProgress(t *testing.T) {
	var io replica.PendingIO
	at := func(millis int64) func() int64 { return func() int64 { return millis } }
	io.Begin(at(100))
	io.Begin(at(200))
	expect.Equal(t, "WaitMillis with two pending", io.WaitMillis(250), 150)
	io.End(at(300))
	expect.Equal(t, "WaitMillis after one has completed", io.WaitMillis(350), 50)
	io.End(at(400))
	expect.Equal(t, "WaitMillis with none pending", io.WaitMillis(999), 0)
}

func TestARetryIsCommittedIfTheSyncOfItsOriginalFailedForLackOfSpace(t *testing.T) {
	n := newNode(t)
	n.cfg.FlushMessages = 1
	n.create(1, 1)
	produce := func(sequence int32) (storage.AppendInfo, error) {
		records := batch.NewBuilder().SetProducer(7, 0, sequence).Append(n.now, nil, []byte("v")).Build()
		return n.p.Append(request(-1, records))
	}
	testkit.Must(produce(0))

	n.fs.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == vfs.OpSync }, syscall.ENOSPC))
	_, err := produce(1)
	expect.RequireErrorIs(t, "the append whose sync fails", err, storage.ErrNoSpace)
	expect.Equal(t, "high watermark after the failed sync", n.p.HighWatermark(), 1)

	n.fs.SetFault(nil)
	n.now += 5000 // the log rejects writes for a while
	retry, err := produce(1)
	expect.RequireNoError(t, "the retry", err)
	expect.Equal(t, "the retry is a duplicate", retry.Duplicate, true)
	expect.Equal(t, "high watermark after the retry", n.p.HighWatermark(), 2)
}
