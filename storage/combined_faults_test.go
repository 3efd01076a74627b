package storage

import (
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// After a sync without space, a corrupt batch shows that the kernel has dropped a write, unless it was corrupt before.
func TestFullDisk_known_damage_is_no_dropped_write(t *testing.T) {
	l, _, hole := openDamaged(t, corruptRecords, 1)
	wantDamaged(t, l, hole)
	s := l.segments.current().segments[1]
	s.durability.unconfirmedRange = byteRange{end: s.size.Load()}
	s.durability.syncDroppedData = true
	h := testkit.Must(s.acquire())
	defer h.unref()

	expect.RequireNoError(t, "rewriting the damaged segment", s.rewriteUnconfirmed(h))
}

func TestLeaderEpochs_AnOutdatedCheckpointIsNoticedInFrontOfAMissingLastSegment(t *testing.T) {
	fsys := testDirFS(t)
	l := openTest(t, fsys, testConfig(), replicaOptions(false, 0))
	workload(t, l)
	testkit.Must(l.RollActive(testNow, 1))
	testkit.Check(t, l.Sync())
	end, epochs := l.LogEndOffset(), l.epochs.load()
	testkit.Check(t, l.Close(testNow))
	hole := applyFault(t, fsys, removeSegment, len(files(t, fsys, suffixLog))-2)
	want := l.EpochOf(hole.Start - 1)
	if want == epochs[0].epoch {
		t.Fatalf("leader epoch in front of the hole: got %d, want a later one than the first", want)
	}
	spit(t, fsys, l.epochs.path(), []byte("0\n1\n0 0\n"))

	// The recovery point is from a later time than the partition's files.
	l = openTest(t, fsys, testConfig(), replicaOptions(true, end+1))
	wantDamaged(t, l, hole)
	expect.Equal(t, "leader epoch in front of the hole", l.EpochOf(hole.Start-1), want)
}

// A crash can keep the checkpoint from dropping an epoch without records, when batches of an earlier one are appended.
func TestRepair_MovesAnEpochWithoutRecordsOutOfTheHole(t *testing.T) {
	l, good, hole := openDamaged(t, removeSegment, 0)
	wrong := slices.Clone(l.epochs.load())
	wrong[1].start = hole.Start + 1
	l.epochs.set(wrong)

	request := repairFrom(good)
	request.InSync = true
	expect.RequireNoError(t, "repair", l.Repair(request))
	wantDamaged(t, l)
	expect.Equal(t, "leader epoch of the second offset", l.EpochOf(hole.Start+1), good.EpochOf(hole.Start+1))
}

// As the start of a transaction, such an offset would let the last stable offset pass all open ones.
func TestBaseOffset_BeyondItsSegmentStartsNoTransaction(t *testing.T) {
	fsys := testDirFS(t)
	l := openTest(t, fsys, testConfig(), replicaOptions(false, 0))
	mustAppend(t, l, txn(1, 0, 0))
	testkit.Must(l.RollActive(testNow, 1))
	mustAppend(t, l, txn(2, 0, 0))
	end := l.LogEndOffset()
	testkit.Check(t, l.Close(testNow))

	first := files(t, fsys, suffixLog)[0]
	b := slurp(t, fsys, first)
	batch.SetBaseOffset(b, 1<<20)
	spit(t, fsys, first, b)
	for _, name := range append(files(t, fsys, suffixSnapshot), "/data/t-0/"+manifest.File) {
		testkit.Check(t, fsys.Remove(name))
	}

	l = openTest(t, fsys, testConfig(), replicaOptions(true, end))
	if unstable, open := l.FirstUnstableOffset(); !open || unstable >= end {
		t.Errorf("first unstable offset: got %d (open: %t), want one below %d", unstable, open, end)
	}
}

func TestSync_MakesARecreatedActiveSegmentDurable(t *testing.T) {
	mem := testDirFS(t).(*vfs.Mem)
	l := openTest(t, mem, testConfig(), replicaOptions(false, 0))
	mustAppend(t, l, produce{n: 1, size: 90, ts: testNow})
	testkit.Must(l.RollActive(testNow, 1))
	testkit.Check(t, l.Close(testNow))
	testkit.Check(t, mem.Remove(files(t, mem, suffixLog)[1]))
	mem = mem.Crash(vfs.CrashOptions{Unsynced: vfs.KeepAll}) // makes the removal durable

	l = openTest(t, mem, testConfig(), replicaOptions(true, 1))
	mustAppend(t, l, produce{n: 1, size: 90, ts: testNow})
	testkit.Check(t, l.Sync())

	l = openTest(t, mem.Crash(vfs.CrashOptions{}), testConfig(), replicaOptions(false, 0))
	expect.Equal(t, "log end offset after a power failure", l.LogEndOffset(), 2)
}
