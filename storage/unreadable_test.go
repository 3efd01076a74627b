package storage

import (
	"fmt"
	"math"
	"path"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

func setUnreadable(t *testing.T, fsys vfs.FS, name string, off, n int) {
	t.Helper()
	testkit.Check(t, fsys.(*vfs.Mem).SetUnreadable(name, int64(off), int64(n)))
}

var unreadableFile = segmentFault{apply: func(t *testing.T, fsys vfs.FS, name string, h []batch.Header) OffsetRange {
	setUnreadable(t, fsys, name, 0, math.MaxInt32)
	return spanOf(h)
}}

// closedWorkload returns a closed log's file system, and an open copy of the log.
func closedWorkload(t *testing.T) (*vfs.Mem, *Log) {
	nothing := func(*testing.T, vfs.FS, string, []batch.Header) OffsetRange { return OffsetRange{} }
	fsys, good, _ := damagedLog(t, segmentFault{apply: nothing}, 0)
	return fsys.(*vfs.Mem), good
}

func TestUnreadable_VerifyContinuesAndRepairReplacesTheFile(t *testing.T) {
	fsys, good := closedWorkload(t)
	l := openTest(t, fsys, testConfig(), OpenOptions{CleanShutdown: true})
	l.dataDir.Load().failed = func(err error) { t.Errorf("the data directory has failed with %v, want it online", err) }
	unreadable, corrupt := applyFault(t, fsys, unreadableFile, 0), applyFault(t, fsys, corruptRecords, 2)
	_, err := readUntilError(t, l, 0)
	expect.ErrorIs(t, "read of an unreadable segment", err, ErrDamaged)
	expect.Equal(t, "the log has suspect segments", l.Integrity().HasSuspects(), true)
	verifyAll(t, l)
	wantDamaged(t, l, unreadable, corrupt)
	l = reopenClean(t, l)
	wantDamaged(t, l, unreadable, corrupt)
	testkit.Check(t, l.Repair(repairFrom(good)))
	wantSameState(t, l, good)
}

func TestUnreadable_AnySectorOfAnyFileIsRepaired(t *testing.T) {
	const sector = 512
	intact, good := closedWorkload(t)
	end := good.LogEndOffset()
	for start, o := range map[string]OpenOptions{
		"standalone": {CleanShutdown: true, RecoveryPoint: end, OnlyCopy: true},
		"clean":      replicaOptions(true, end),
		"crash":      replicaOptions(false, 0),
	} {
		for _, name := range files(t, intact, "") {
			for pos := 0; pos < len(slurp(t, intact, name)) && path.Base(name) != partitionMetadataFile; pos += sector {
				t.Run(fmt.Sprint(start, name, "@", pos), func(t *testing.T) {
					fsys := intact.Clone()
					setUnreadable(t, fsys, name, pos, sector)
					l := openTest(t, fsys, testConfig(), o)
					verifyAll(t, l)
					request := repairFrom(good)
					request.InSync = true
					testkit.Check(t, l.Repair(request))
					if !o.CleanShutdown { // a follower fetches the end that no checkpoint covered
						rest := testkit.Must(good.Read(max(l.LogEndOffset(), good.SegmentBaseOf(end)), end, 1<<20, true))
						testkit.Must(l.AppendAsFollower(testNow, contents(t, rest)))
					}
					wantSameState(t, reopenClean(t, l), good)
				})
			}
		}
	}
}

func TestUnreadable_TheEndOfAnOnlyCopyIsReportedAndNotTruncated(t *testing.T) {
	fsys, good := closedWorkload(t)
	hole := applyFault(t, fsys, unreadableFile, len(files(t, fsys, suffixLog))-1)
	l := openTest(t, fsys, testConfig(), OpenOptions{OnlyCopy: true})
	wantDamaged(t, l, OffsetRange{Start: hole.Start, End: hole.Start + 1})
	expect.Equal(t, "size of the log", l.Size(), good.Size())
	mustAppend(t, l, produce{})
	testkit.Check(t, l.AcceptLoss(testNow))
	wantDamaged(t, reopenClean(t, l))
}

func TestUnreadable_DamageEndsWhenTheBytesAreReadableAgain(t *testing.T) {
	fsys, good, hole := damagedLog(t, unreadableFile, 1)
	l := openTest(t, fsys, testConfig(), OpenOptions{CleanShutdown: true})
	verifyAll(t, l)
	wantReadsAround(t, l, hole)
	setUnreadable(t, fsys, files(t, fsys, suffixLog)[1], 0, 0)
	verifyAll(t, l)
	wantSameState(t, l, good)
}

func TestUnreadable_OneFailedReadDuringRecoveryLosesNothing(t *testing.T) {
	intact, good := closedWorkload(t)
	for n, left := 1, 0; left <= 0; n++ {
		fsys := intact.Clone()
		left = n
		fsys.SetFault(vfs.FailWhere(func(op vfs.Op) bool {
			if op.Kind != vfs.OpRead {
				return false
			}
			left--
			return left == 0
		}, syscall.EIO))
		t.Run(fmt.Sprintf("read %d fails", n), func(t *testing.T) {
			l := openTest(t, fsys, testConfig(), OpenOptions{OnlyCopy: true, StoredID: testID})
			fsys.SetFault(nil)
			wantSameState(t, l, good)
		})
	}
}

func TestVerify_ContinuesAfterASegmentThatItCannotCheck(t *testing.T) {
	fsys, _, hole := damagedLog(t, corruptRecords, 2)
	l := openTest(t, fsys, testConfig(), OpenOptions{CleanShutdown: true})
	fsys.(*vfs.Mem).SetFault(failingOps(vfs.OpRead, offsetFile(0, suffixLog), errBoom))
	expect.ErrorIs(t, "Verify with a read that fails",
		l.Verify(VerifyRequest{NowMillis: testNow, VerifiedBeforeMillis: testNow}), errBoom)
	wantDamaged(t, l, hole)
}
