package replica_test

import (
	"math"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// The log advances the last stable offset under its mutex, which a slow write may hold. A client that is told in the
// meantime that its transaction has ended would not find the records.
func TestAMarkerIsNotCommittedBeforeTheLastStableOffsetHasPassedIt(t *testing.T) {
	n := newNode(t).create(1, 1, 2)
	testkit.Must(n.p.Append(request(-1, transactional(0))))
	marker := request(-1, batch.EndTxnMarker(n.now, 7, 0, batch.ControlCommit, 0))
	marker.Origin = storage.OriginCoordinator
	markerOffset := testkit.Must(n.p.Append(marker)).LastOffset
	l := n.p.OpenedLog()

	writing, resume := make(chan struct{}), make(chan struct{})
	n.fs.SetFault(func(vfs.Op) error {
		n.fs.SetFault(nil)
		close(writing)
		<-resume
		return nil
	})
	var requests sync.WaitGroup
	requests.Go(func() { expect.ErrorIs(t, "the slow append", n.tryAppend(1), nil) })
	<-writing
	requests.Go(func() { n.fetch(2, markerOffset+1) })
	testkit.Await(t, time.Minute, "the follower's fetch to reach the log", func() bool {
		return l.HighWatermark() > markerOffset
	})

	_, _, lastStable := n.p.OffsetsNoSync()
	expect.Equal(t, "whether the marker is committed during the write", n.p.Committed(markerOffset, 0),
		lastStable > markerOffset)

	close(resume)
	requests.Wait()
	_, _, lastStable = n.p.OffsetsNoSync()
	expect.Equal(t, "whether the marker is committed after the write", n.p.Committed(markerOffset, 0), true)
	expect.Equal(t, "last stable offset after the write", lastStable, markerOffset+1)
}

// A truncation reloads the producer state, which can advance the last stable offset without the high watermark.
func TestATruncationAboveTheHighWatermarkWakesConsumers(t *testing.T) {
	n := newNode(t).create(2, 1, 2)
	testkit.Check(t, n.p.Replicated(0, stored(0, 0, 0, 0), 1, 0))
	var consumer watcher
	n.p.Watch(&consumer)

	testkit.Check(t, n.p.ApplyDiverging(0, storage.EpochEnd{EndOffset: 2}, unknownStart))
	n.wantOffsets(0, 1, 2)
	expect.Equal(t, "the consumer is woken", consumer.woken(), true)
}

// A consumer would take the start of the transaction for the end of the partition.
func TestALeaderReportsNoLastStableOffsetWhileACorruptBatchMayBeAMarker(t *testing.T) {
	n := newNode(t).create(2, 1, 2)
	open := transactional(0)
	testkit.Check(t, n.p.Replicated(0, append(open, stored(1, 0, 0)...), 3, 0))
	l := n.p.OpenedLog()
	testkit.Must(l.RollActive(n.now, 1))
	testkit.Check(t, l.Sync())
	n.elect(1)
	committed := consumerRead(0)
	committed.Isolation = replica.ReadCommitted
	expect.Equal(t, "last stable offset of the intact log", testkit.Must(n.read(committed)).LastStableOffset, 0)

	segment := testkit.Must(n.fs.Open("/d/orders-0/"+storage.SegmentFileName(0, storage.FileLog), os.O_RDWR))
	testkit.Must(segment.WriteAt([]byte("bad"), int64(len(open))+batchBytes-4))
	testkit.Check(t, segment.Close())
	testkit.Check(t, l.Verify(storage.VerifyRequest{NowMillis: n.now, VerifiedBeforeMillis: math.MaxInt64}))
	expect.RequireEqual(t, "damaged offsets", l.Integrity().Damaged(), []storage.OffsetRange{{Start: 1, End: 2}})

	expect.ErrorIs(t, "a read_committed read", errOf(n.read(committed)), storage.ErrDamaged)
	expect.Equal(t, "last stable offset of another read", testkit.Must(n.read(consumerRead(2))).LastStableOffset, -1)
}
