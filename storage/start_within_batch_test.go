package storage

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// emptyReplicaAt returns a replica's log without records that starts at an offset.
func emptyReplicaAt(t *testing.T, offset int64) *Log {
	t.Helper()
	fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	testkit.Check(t, vfs.MakeDurableDir(fsys, "/data"))
	l := openTest(t, fsys, DefaultLogConfig(), replicaOptions(false, 0))
	testkit.Check(t, l.Reset(offset))
	return l
}

// trimmedLog returns a log with two batches of ten records from base on, whose records below start are deleted.
func trimmedLog(t *testing.T, base, start int64) *Log {
	t.Helper()
	l := emptyReplicaAt(t, base)
	for _, seq := range []int32{0, 10} {
		p := produce{n: 10, size: 10, ts: testNow, producer: true, pid: 1, seq: seq}
		testkit.Must(appendAsLeader(l, testNow, 0, OriginClient, p.batch()))
	}
	testkit.Check(t, l.AdvanceLogStart(start))
	return l
}

func restartReplica(t *testing.T, l *Log) *Log {
	t.Helper()
	testkit.Check(t, l.Close(testNow))
	return openTest(t, l.fs, l.Config(), replicaOptions(true, l.LogEndOffset()))
}

func wantSameRecords(t *testing.T, l, good *Log) {
	t.Helper()
	verifyAll(t, l)
	wantDamaged(t, l)
	expect.Equal(t, "log start offset", l.LogStartOffset(), good.LogStartOffset())
	expect.Equal(t, "batches", readAll(t, l, 1<<20), readAll(t, good, 1<<20))
	expect.Equal(t, "producers", l.Producers(), good.Producers())
	_, err := l.Read(good.LogStartOffset()-1, l.LogEndOffset(), 1<<20, true)
	expect.ErrorIs(t, "read below the log start offset", err, ErrOffsetOutOfRange)
}

// eachLostTrimmedLog calls test with logs that have lost their only segment, and have been restarted twice since.
func eachLostTrimmedLog(t *testing.T, test func(t *testing.T, l, good *Log)) {
	for _, fault := range []segmentFault{removeSegment, removeAllFiles} {
		for _, base := range []int64{0, 1000, 1 << 40} {
			for _, deleted := range []int64{0, 5, 10, 15} {
				t.Run(fmt.Sprintf("segment %d %s, %d deleted", base, fault.name, deleted), func(t *testing.T) {
					l, good := trimmedLog(t, base, base+deleted), trimmedLog(t, base, base+deleted)
					testkit.Check(t, l.Close(testNow))
					applyFault(t, l.fs, fault, 0)

					l = restartReplica(t, openTest(t, l.fs, l.Config(), replicaOptions(true, base+20)))
					wantDamaged(t, l, OffsetRange{Start: base + deleted, End: base + 20})
					test(t, l, good)
				})
			}
		}
	}
}

func TestRepair_restores_the_only_segment_wherever_the_log_starts(t *testing.T) {
	eachLostTrimmedLog(t, func(t *testing.T, l, good *Log) {
		testkit.Check(t, l.Repair(repairFrom(good)))
		wantSameRecords(t, l, good)
		l = restartReplica(t, l)
		wantSameRecords(t, l, good)
		wantSameRecords(t, reopenCrashed(t, l), good)
	})
}

func TestLostEnd_is_repaired_by_putting_the_file_back_wherever_the_log_starts(t *testing.T) {
	eachLostTrimmedLog(t, func(t *testing.T, l, good *Log) {
		testkit.Check(t, l.Close(testNow))
		name := files(t, good.fs, suffixLog)[0]
		spit(t, l.fs, name, slurp(t, good.fs, name))

		l = openTest(t, l.fs, l.Config(), replicaOptions(true, good.LogEndOffset()))
		wantSameRecords(t, l, good)
		l = restartReplica(t, l)
		testkit.Must(l.ApplyRetention(testNow, l.LogEndOffset()))
		wantSameRecords(t, l, good)
	})
}

// skippedLoss returns a new follower that has skipped all offsets of good as lost, and now knows that they are back.
func skippedLoss(t *testing.T, good *Log) *Log {
	t.Helper()
	lost := OffsetRange{Start: good.LogStartOffset(), End: good.LogEndOffset()}
	l := emptyReplicaAt(t, lost.Start)
	testkit.Must(l.AppendAsFollower(testNow, contents(t, good.Placeholder(lost.End-1))))
	l.Integrity().SetLosses([]Loss{{OffsetRange: lost}})
	testkit.Check(t, l.Verify(VerifyRequest{NowMillis: testNow, VerifiedBeforeMillis: testNow + 1,
		IsRestored: func(OffsetRange) bool { return true }}))
	wantDamaged(t, l, lost)
	testkit.Check(t, l.fs.SyncDir(l.dir))
	return l
}

func TestRepair_extends_a_segment_that_starts_within_a_batch_despite_a_crash_at_any_operation(t *testing.T) {
	good := trimmedLog(t, 0, 5)
	for _, unsynced := range []vfs.Survival{vfs.LoseUnsynced, vfs.KeepAll, vfs.KeepSubset} {
		for n, done := int64(1), false; !done; n++ {
			l := skippedLoss(t, good)
			fsys := l.fs.(*vfs.Mem)
			fsys.SetFault(vfs.CrashAt(fsys.Ops() + n))
			err := l.Repair(repairFrom(good))
			if done = err == nil; !done {
				expect.RequireErrorIs(t, "interrupted repair", err, vfs.ErrCrashed)
			}

			t.Run(fmt.Sprintf("crash at %d, %v", n, unsynced), func(t *testing.T) {
				crash := vfs.CrashOptions{Unsynced: unsynced, Seed: uint64(n)}
				again := openTest(t, fsys.Crash(crash), l.Config(), replicaOptions(false, 20))
				testkit.Check(t, again.Repair(repairFrom(good)))
				wantSameRecords(t, again, good)
				expect.Equal(t, "log start offset to checkpoint", again.OffsetsToSave().LogStart, 5)
				wantSameRecords(t, restartReplica(t, again), good)
			})
		}
	}
}

// No checksum covers a base offset.
func TestRepair_rejects_a_batch_from_below_a_segment_that_began_with_a_whole_batch(t *testing.T) {
	l, good := trimmedLog(t, 10, 10), trimmedLog(t, 10, 10)
	testkit.Must(l.RollActive(testNow, 30))
	testkit.Check(t, l.Close(testNow))
	hole := applyFault(t, l.fs, removeSegment, 0)
	l = openTest(t, l.fs, l.Config(), replicaOptions(true, 30))

	err := l.Repair(RepairRequest{Fetch: func(r OffsetRange) (IntactRecords, error) {
		found, err := good.ReadIntact(r, 1<<20)
		batch.SetBaseOffset(found.Records, 8)
		return found, err
	}})
	expect.ErrorIs(t, "repair", err, ErrBadRepairSource)
	wantDamaged(t, l, hole)
}
