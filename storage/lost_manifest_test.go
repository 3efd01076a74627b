package storage

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// withoutSegments returns a closed log's file system without the manifest and n segments from segment i on, and an
// intact copy of the log.
func withoutSegments(t *testing.T, i, n int) (vfs.FS, *Log, OffsetRange) {
	t.Helper()
	fsys, good, hole := damagedLog(t, segmentFaults[1], i)
	for range n - 1 {
		hole.End = applyFault(t, fsys, segmentFaults[1], i).End
	}
	testkit.Check(t, fsys.Remove(good.Dir()+"/"+manifest.File))
	return fsys, good, hole
}

func wantRepairedFrom(t *testing.T, l, good *Log) {
	t.Helper()
	repair := repairFrom(good)
	repair.InSync = true
	testkit.Check(t, l.Repair(repair))
	wantDamaged(t, l)
	expect.Equal(t, "offset that a reader reaches after the repair", testkit.Must(readUntilError(t, l, 0)),
		good.LogEndOffset())
	for _, s := range l.segments.current().segments {
		if size := s.size.Load(); size > 2*int64(l.Config().SegmentBytes) {
			t.Errorf("size of segment %d after the repair: got %d, want at most twice segment.bytes, %d", s.base, size,
				2*l.Config().SegmentBytes)
		}
	}
}

func TestLostManifest_MissingSegmentsInTheMiddleAreDamage(t *testing.T) {
	for _, n := range []int{1, 3} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			fsys, good, hole := withoutSegments(t, 1, n)
			l := openTest(t, fsys, testConfig(), OpenOptions{CleanShutdown: true, ExpectManifest: true})
			wantDamaged(t, l, hole)
			wantReadsAround(t, l, hole)
			wantRepairedFrom(t, l, good)
			testkit.Check(t, l.Close(testNow))
			wantDamaged(t, openTest(t, fsys, testConfig(), OpenOptions{ExpectManifest: true}))
		})
	}
}

func TestLostManifest_AMissingSegmentBehindACorruptOneIsDamage(t *testing.T) {
	fsys, good, hole := withoutSegments(t, 1, 1)
	corrupt := applyFault(t, fsys, overwriteSecondBatch("", 65, 1, 2, 3, 4), 0)
	options := replicaOptions(false, good.LogEndOffset())
	options.verifyAll = true
	l := openTest(t, fsys, testConfig(), options)
	wantDamaged(t, l, OffsetSetOf(corrupt, hole)...)
	wantRepairedFrom(t, l, good)
}

func TestLostManifest_MissingFirstSegmentsAreFoundByComparingStarts(t *testing.T) {
	for _, n := range []int{1, 3} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			fsys, good, hole := withoutSegments(t, 0, n)
			l := openTest(t, fsys, testConfig(), OpenOptions{ExpectManifest: true})
			expect.Equal(t, "the log start offset is verified", l.StartVerified(), false)
			testkit.Check(t, l.CompareStart(0))
			wantReadsAround(t, l, hole)
			l.Discard()

			l = openTest(t, fsys, testConfig(), OpenOptions{ExpectManifest: true})
			wantDamaged(t, l, hole)
			wantRepairedFrom(t, l, good)
			expect.Equal(t, "aborted transactions", abortedIn(t, l), abortedIn(t, good), cmpopts.EquateEmpty())
		})
	}
}

func TestLostManifest_AnOlderVersionsStartNeedsTrimmedEpochs(t *testing.T) {
	lost, _, _ := withoutSegments(t, 0, 1)
	expect.Equal(t, "the log start offset is verified with untrimmed epochs",
		openTest(t, lost, testConfig(), OpenOptions{Replica: true}).StartVerified(), false)

	fsys, good, hole := withoutSegments(t, 0, 1)
	trimmed := fmt.Appendf(nil, "0\n1\n%d %d\n", good.EpochOf(hole.End), hole.End)
	testkit.Check(t, vfs.WriteFile(fsys, good.Dir()+"/"+leaderEpochFile, trimmed, false))
	expect.Equal(t, "the log start offset is verified with trimmed epochs",
		openTest(t, fsys, testConfig(), OpenOptions{Replica: true}).StartVerified(), true)
}

func TestLostManifest_ALostStartIsRepairedWhereverItLies(t *testing.T) {
	for start := int64(1); start < 4; start++ {
		t.Run(fmt.Sprintf("log start %d", start), func(t *testing.T) {
			fsys, good, _ := withoutSegments(t, 0, 2)
			l := openTest(t, fsys, testConfig(), replicaOptions(false, good.LogEndOffset()))
			testkit.Check(t, l.CompareStart(start))
			repair := repairFrom(good)
			repair.InSync = true
			testkit.Check(t, l.Repair(repair))
			testkit.Check(t, l.Close(testNow))

			l = openTest(t, fsys, testConfig(), replicaOptions(true, good.LogEndOffset()))
			testkit.Check(t, l.Verify(VerifyRequest{NowMillis: testNow, VerifiedBeforeMillis: testNow + 1}))
			wantDamaged(t, l)
			expect.Equal(t, "log start offset", l.LogStartOffset(), start)
			first := testkit.Must(l.ReadIntact(OffsetRange{Start: start, End: l.LogEndOffset()}, 1))
			expect.Equal(t, "first batch", string(first.Records), string(testkit.Must(good.ReadIntact(first.Covers, 1)).Records))
			expect.Equal(t, "offset that a reader reaches", testkit.Must(readUntilError(t, l, first.Covers.End)),
				good.LogEndOffset())
		})
	}
}

func abortedIn(t *testing.T, l *Log) (all []AbortedTxn) {
	for _, s := range l.segments.current().segments {
		all = append(append(all, testkit.Must(s.readTxns())...), s.txns.tail...)
	}
	return all
}

func TestLostManifest_AStartThatAnotherReplicaSharesIsVerified(t *testing.T) {
	fsys, _, hole := withoutSegments(t, 0, 1)
	l := openTest(t, fsys, testConfig(), OpenOptions{ExpectManifest: true})
	testkit.Check(t, l.CompareStart(hole.End))
	testkit.Check(t, l.Close(testNow))

	l = openTest(t, fsys, testConfig(), OpenOptions{ExpectManifest: true})
	testkit.Check(t, l.CompareStart(0))
	expect.Equal(t, "log start offset", l.LogStartOffset(), hole.End)
	wantDamaged(t, l)
}
