package replica_test

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
)

// withPartlyLostSegment returns a leader that has lost the second of two records, and the transaction index.
func withPartlyLostSegment(t *testing.T) *node {
	n := newNode(t).create(1, 1)
	n.append(1, 2)
	testkit.Check(t, n.p.OpenedLog().RebuildAbortedTxns(n.now)) // the log's state now depends on the batches
	n.damageFirstSegment()
	n.p.OpenedLog().Integrity().SetLosses([]storage.Loss{{OffsetRange: storage.OffsetRange{Start: 1, End: 2}}})
	n.runBackground()
	return n
}

func committedRead(offset int64) replica.ReadRequest {
	r := consumerRead(offset)
	r.Isolation = replica.ReadCommitted
	return r
}

func TestReadersOfAPartlyLostSegmentWaitForOneReplay(t *testing.T) {
	n := withPartlyLostSegment(t)
	var w watcher
	n.p.Watch(&w)
	for range 50 {
		result, err := n.read(committedRead(0))
		expect.ErrorIs(t, "a read_committed read before the replay", err, replica.ErrRemotePending)
		expect.Equal(t, "its high watermark", result.HighWatermark, 2)
	}
	expect.Equal(t, "replays", len(n.background), 1)
	expect.Equal(t, "bytes for read_uncommitted", testkit.Must(n.read(consumerRead(0))).Records.Bytes, batchBytes)

	n.runBackground()
	expect.Equal(t, "the readers are woken", w.woken(), true)
	expect.Equal(t, "bytes after the replay", testkit.Must(n.read(committedRead(0))).Records.Bytes, batchBytes)
	expect.Equal(t, "further replays", len(n.background), 0)
}

func TestAPartlyLostSegmentIsReplayedBeforeItsFirstReader(t *testing.T) {
	n := withPartlyLostSegment(t)
	n.p.DamageChanged()
	n.runBackground()
	expect.Equal(t, "bytes of the first read", testkit.Must(n.read(committedRead(0))).Records.Bytes, batchBytes)
}
