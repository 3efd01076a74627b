package replica_test

import (
	"math"
	"os"
	"testing"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
)

// A truncation reloads the producer state, which can advance the last stable offset without the high watermark.
func TestATruncationAboveTheHighWatermarkWakesConsumers(t *testing.T) {
	n := newNode(t).create(2, 1, 2)
	testkit.Check(t, n.p.Replicated(0, stored(0, 0, 0, 0), 1, 0))
	var consumer watcher
	n.p.Watch(&consumer)

	testkit.Check(t, n.p.Diverged(0, storage.EpochEnd{EndOffset: 2}))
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
	expect.RequireEqual(t, "damaged offsets", l.Damaged(), []storage.OffsetRange{{Start: 1, End: 2}})

	expect.ErrorIs(t, "a read_committed read", errOf(n.read(committed)), storage.ErrDamaged)
	expect.Equal(t, "last stable offset of another read", testkit.Must(n.read(consumerRead(2))).LastStableOffset, -1)
}
