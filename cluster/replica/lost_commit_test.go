package replica_test

import (
	"math"
	"os"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// damageFirstSegment rolls the log, and makes it find that only the first batch is left in its first segment.
func (n *node) damageFirstSegment() {
	n.t.Helper()
	l := n.p.OpenedLog()
	testkit.Must(l.RollActive(n.now, 1))
	testkit.Check(n.t, l.Sync())

	path := l.Dir() + "/00000000000000000000.log"
	content := testkit.Must(vfs.ReadFile(n.fs, path, 1<<20))
	clear(content[batchBytes:])
	f := testkit.Must(n.fs.Open(path, os.O_RDWR))
	testkit.Must(f.WriteAt(content, 0))
	testkit.Check(n.t, f.Close())
	testkit.Check(n.t, l.Verify(storage.VerifyRequest{NowMillis: n.now, VerifiedBeforeMillis: math.MaxInt64}))
}

func TestARecordThatIsLostWhileItWaitsIsNotAcknowledged(t *testing.T) {
	n := newNode(t).create(1, 1, 2)
	n.append(-1, 2)
	kept, lost := n.await(0), n.await(1)
	n.damageFirstSegment()
	n.p.OpenedLog().Integrity().SetLosses([]storage.Loss{{OffsetRange: storage.OffsetRange{Start: 1, End: 2}}})

	n.fetch(2, 2) // the follower has skipped the loss
	expect.ErrorIs(t, "the commit of the record before the loss", *kept, nil)
	expect.ErrorIs(t, "the commit of the lost record", *lost, storage.ErrBatchLost)
}

func TestARecordInAHoleIsNotAcknowledgedWhenTheISRShrinks(t *testing.T) {
	n := newNode(t).create(1, 1, 2)
	n.append(-1, 2)
	damaged := n.await(1)
	n.damageFirstSegment()

	n.setISR(1)
	expect.ErrorIs(t, "the commit of the record in the hole", *damaged, storage.ErrDamaged)
}

func TestReadAsReplica_waits_for_an_unreadable_last_shared_batch_only_until_it_is_lost(t *testing.T) {
	n := newNode(t).create(1, 1, 2, 3)
	n.append(1, 2)
	n.setISR(1, 3)
	n.damageFirstSegment()
	fetch := n.replicaRead(2, 2)
	fetch.LastFetchedEpoch = 0
	expect.ErrorIs(t, "the first fetch behind a hole", errOf(released(n.p.ReadAsReplica(fetch))), storage.ErrDamaged)

	n.p.OpenedLog().Integrity().SetLosses([]storage.Loss{{OffsetRange: storage.OffsetRange{Start: 1, End: 2}}})
	expect.ErrorIs(t, "the first fetch behind a loss", errOf(released(n.p.ReadAsReplica(fetch))), nil)
}
