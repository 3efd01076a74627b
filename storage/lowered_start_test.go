package storage

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// repairedAfterDeletion returns a closed log's file system without the manifest, and an intact copy of the log. The
// log's first segment was lost, and was repaired after its first two batches had been deleted, so it lacks those.
func repairedAfterDeletion(t *testing.T) (fsys vfs.FS, good *Log, deleted OffsetRange) {
	t.Helper()
	fsys, good, _ = damagedLog(t, segmentFaults[0], 0)
	deleted = spanOf(headersOf(t, slurp(t, good.fs, files(t, good.fs, suffixLog)[0]))[:2])
	l := openTest(t, fsys, testConfig(), replicaOptions(true, good.LogEndOffset()))
	testkit.Check(t, l.AdvanceLogStart(deleted.End))
	testkit.Check(t, l.Repair(repairFrom(good)))
	wantDamaged(t, l)
	testkit.Check(t, l.Close(testNow))
	testkit.Check(t, fsys.Remove(good.Dir()+"/"+manifest.File))
	return fsys, good, deleted
}

// openWithUnverifiedStart opens a log of which only the checkpoint has the log start offset.
func openWithUnverifiedStart(t *testing.T, fsys vfs.FS, start int64) *Log {
	t.Helper()
	options := replicaOptions(true, 0)
	options.LogStart = start
	l := openTest(t, fsys, testConfig(), options)
	expect.RequireEqual(t, "the log start offset is verified", l.StartVerified(), false)
	return l
}

func TestCompareStart_offsets_that_a_repair_has_left_out_become_damage(t *testing.T) {
	for _, crash := range []bool{false, true} {
		t.Run(fmt.Sprintf("crash=%t", crash), func(t *testing.T) {
			fsys, good, deleted := repairedAfterDeletion(t)
			l := openWithUnverifiedStart(t, fsys, deleted.End)
			testkit.Check(t, l.CompareStart(0))
			if crash {
				l.Discard()
				l = openTest(t, fsys, testConfig(), replicaOptions(false, 0))
				testkit.Check(t, l.CompareStart(0))
			}
			wantDamaged(t, l, deleted)
			wantReadsAround(t, l, deleted)
			wantRepairedFrom(t, l, good)
		})
	}
}

func TestCompareStart_rolls_an_active_segment_that_lacks_the_offsets(t *testing.T) {
	fsys, good, deleted := repairedAfterDeletion(t)
	l := openWithUnverifiedStart(t, fsys, deleted.End)
	l.manifest.Raise(manifest.GapsBelow, 1) // otherwise the truncation finds the gap
	firstBatch := testkit.Must(good.ReadIntact(OffsetRange{Start: deleted.End, End: good.LogEndOffset()}, 1))
	testkit.Check(t, l.TruncateTo(firstBatch.Covers.End))
	expect.RequireEqual(t, "number of segments", len(l.segments.current().segments), 1)

	testkit.Check(t, l.CompareStart(0))
	wantDamaged(t, l, deleted)
	testkit.Check(t, l.Repair(repairFrom(good)))
	expect.Equal(t, "offset that a reader reaches", testkit.Must(readUntilError(t, l, 0)), l.LogEndOffset())
}

func TestCompareStart_batches_that_the_log_still_has_are_no_damage(t *testing.T) {
	fsys, good, _ := withoutSegments(t, 0, 1)
	first := files(t, good.fs, suffixLog)[0]
	spit(t, fsys, first, slurp(t, good.fs, first))
	l := openWithUnverifiedStart(t, fsys, 3)

	testkit.Check(t, l.CompareStart(0))
	expect.Equal(t, "the log needs a repair", l.Integrity().NeedsRepair(), false)
	expect.Equal(t, "offset that a reader reaches", testkit.Must(readUntilError(t, l, 0)), good.LogEndOffset())
}

func TestCompareStart_ends_a_repair_that_began_at_the_higher_start(t *testing.T) {
	fsys, good, hole := withoutSegments(t, 0, 1)
	spit(t, fsys, files(t, good.fs, suffixLog)[0], nil)
	l := openWithUnverifiedStart(t, fsys, 3)
	wantDamaged(t, l, OffsetRange{Start: 3, End: hole.End})

	err := l.Repair(RepairRequest{NowMillis: testNow, Fetch: func(wanted OffsetRange) (IntactRecords, error) {
		testkit.Check(t, l.CompareStart(0))
		return good.ReadIntact(wanted, 300)
	}})
	expect.RequireErrorIs(t, "the repair", err, errSegmentsGone)
	wantDamaged(t, l, hole)
	wantRepairedFrom(t, l, good)
}

func TestCompareStart_a_file_that_was_removed_below_the_start_is_repaired(t *testing.T) {
	fsys, good, hole := withoutSegments(t, 0, 1)
	first := files(t, good.fs, suffixLog)[0]
	spit(t, fsys, first, slurp(t, good.fs, first))
	l := openWithUnverifiedStart(t, fsys, hole.End+1)
	l.segments.current().segments[0].release()
	testkit.Check(t, fsys.Remove(first))

	testkit.Check(t, l.CompareStart(0))
	testkit.Check(t, l.Verify(VerifyRequest{NowMillis: testNow}))
	wantDamaged(t, l, hole)
	wantRepairedFrom(t, l, good)
}
