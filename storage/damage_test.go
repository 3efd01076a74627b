package storage

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// segmentFault changes a closed segment's files, and returns the offsets that it has made unreadable.
type segmentFault struct {
	name string
	// atOpen means that the fault is found without reading the batches.
	atOpen bool
	apply  func(t *testing.T, fsys vfs.FS, path string, batches []batch.Header) OffsetRange
}

func spanOf(batches []batch.Header) OffsetRange {
	return OffsetRange{Start: batches[0].BaseOffset, End: batches[len(batches)-1].NextOffset()}
}

// overwriteSecondBatch returns a fault that overwrites bytes of a segment's second batch.
func overwriteSecondBatch(name string, at int, with ...byte) segmentFault {
	return segmentFault{name: name, apply: func(t *testing.T, fsys vfs.FS, path string, h []batch.Header) OffsetRange {
		b := slurp(t, fsys, path)
		copy(b[h[0].Size()+at:], with)
		spit(t, fsys, path, b)
		return spanOf(h[1:2])
	}}
}

var segmentFaults = []segmentFault{
	{"missing", true, func(t *testing.T, fsys vfs.FS, path string, h []batch.Header) OffsetRange {
		testkit.Check(t, fsys.Remove(path))
		return spanOf(h)
	}},
	{"missing with all its files", true, func(t *testing.T, fsys vfs.FS, path string, h []batch.Header) OffsetRange {
		for _, suffix := range []string{suffixLog, suffixIndex, suffixTimes, suffixTxns, suffixSnapshot} {
			_ = fsys.Remove(strings.TrimSuffix(path, suffixLog) + suffix)
		}
		return spanOf(h)
	}},
	{"empty", true, func(t *testing.T, fsys vfs.FS, path string, h []batch.Header) OffsetRange {
		spit(t, fsys, path, nil)
		return spanOf(h)
	}},
	{"short by whole batches", true, func(t *testing.T, fsys vfs.FS, path string, h []batch.Header) OffsetRange {
		spit(t, fsys, path, slurp(t, fsys, path)[:h[0].Size()])
		return spanOf(h[1:])
	}},
	{"torn", true, func(t *testing.T, fsys vfs.FS, path string, h []batch.Header) OffsetRange {
		spit(t, fsys, path, slurp(t, fsys, path)[:h[0].Size()+30])
		return spanOf(h[1:])
	}},
	{"without a batch in the middle", true, func(t *testing.T, fsys vfs.FS, path string, h []batch.Header) OffsetRange {
		spit(t, fsys, path, slices.Delete(slurp(t, fsys, path), h[0].Size(), h[0].Size()+h[1].Size()))
		return spanOf(h[1:2])
	}},
	overwriteSecondBatch("corrupt records", 65, 1, 2, 3, 4),
	overwriteSecondBatch("corrupt magic", 16, 9),
	overwriteSecondBatch("corrupt base offset", 2, 1),
	overwriteSecondBatch("corrupt leader epoch", 12, 1),
}

// damagedLog returns a closed log's file system after a fault in segment i, and an intact copy of the log.
func damagedLog(t *testing.T, f segmentFault, i int) (vfs.FS, *Log, OffsetRange) {
	t.Helper()
	good := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
	workload(t, good)
	fsys := testDirFS(t)
	l := openTest(t, fsys, testConfig(), OpenOptions{})
	workload(t, l)
	testkit.Check(t, l.Close(testNow))
	// Windows' clock advances in steps of up to 16 ms, and the fault must give the file another modification time.
	for closed := time.Now().UnixNano(); time.Now().UnixNano() == closed; {
		time.Sleep(time.Millisecond)
	}
	return fsys, good, applyFault(t, fsys, f, i)
}

func applyFault(t *testing.T, fsys vfs.FS, f segmentFault, i int) OffsetRange {
	t.Helper()
	path := files(t, fsys, suffixLog)[i]
	return f.apply(t, fsys, path, headersOf(t, slurp(t, fsys, path)))
}

func verifyAll(t *testing.T, l *Log) {
	t.Helper()
	testkit.Check(t, l.Verify(VerifyRequest{NowMillis: testNow, VerifiedBeforeMillis: testNow + 1}))
}

func wantDamaged(t *testing.T, l *Log, want ...OffsetRange) {
	t.Helper()
	expect.RequireEqual(t, "damaged offsets", l.Integrity().Damaged(), want, cmpopts.EquateEmpty())
}

// readUntilError reads from offset on, and returns the offset that it reached.
func readUntilError(t *testing.T, l *Log, offset int64) (int64, error) {
	t.Helper()
	for offset < l.LogEndOffset() {
		r, err := l.Read(offset, l.LogEndOffset(), 1<<20, true)
		if err != nil {
			return offset, err
		}
		batches, err := splitVerified(contents(t, r))
		testkit.Check(t, err)
		for _, b := range batches {
			expect.Equal(t, "base offset of the next batch", b.BaseOffset, offset)
			offset = b.NextOffset()
		}
		expect.Equal(t, "next offset of a read", r.Next, offset)
	}
	return offset, nil
}

// wantReadStopsAt checks that a reader from offset 0 gets as far as the given offset, and then fails with ErrDamaged.
func wantReadStopsAt(t *testing.T, l *Log, offset int64) {
	t.Helper()
	reached, err := readUntilError(t, l, 0)
	expect.RequireErrorIs(t, fmt.Sprintf("read that should stop at offset %d", offset), err, ErrDamaged)
	expect.RequireEqual(t, "offset at which the reader stopped", reached, offset)
}

// wantReadsAround checks that everything but the hole can be read, and that no read skips the hole.
func wantReadsAround(t *testing.T, l *Log, hole OffsetRange) {
	t.Helper()
	wantReadStopsAt(t, l, hole.Start)
	_, err := readUntilError(t, l, hole.End)
	expect.RequireNoError(t, fmt.Sprintf("read behind the damage at %v", hole), err)
}

func repairFrom(source *Log) RepairRequest {
	return RepairRequest{NowMillis: testNow, Fetch: func(r OffsetRange) (IntactRecords, error) {
		return source.ReadIntact(r, 300)
	}}
}

func TestDamage_IsFoundKeptAndRepaired(t *testing.T) {
	for _, f := range segmentFaults {
		for _, i := range []int{0, 2} {
			for name, o := range map[string]OpenOptions{"clean": {CleanShutdown: true}, "crash": {}} {
				t.Run(fmt.Sprintf("%s/segment %d/%s", f.name, i, name), func(t *testing.T) {
					fsys, good, hole := damagedLog(t, f, i)
					l := openTest(t, fsys, testConfig(), o)
					if !f.atOpen {
						verifyAll(t, l)
					}
					wantDamaged(t, l, hole)
					expect.Equal(t, "log end offset", l.LogEndOffset(), good.LogEndOffset())
					wantReadsAround(t, l, hole)

					l = reopenClean(t, l)
					if f.name == "corrupt leader epoch" {
						verifyAll(t, l)
					}
					wantDamaged(t, l, hole)
					testkit.Check(t, l.Repair(repairFrom(good)))
					for _, when := range []string{"after the repair", "after the repair and a restart"} {
						expect.Equal(t, "the log needs a repair "+when, l.Integrity().NeedsRepair(), false)
						wantState(t, when, l, state(t, good))
						l = reopenClean(t, l)
						verifyAll(t, l)
					}
				})
			}
		}
	}
}

func TestDamage_ATornSwapFileReplacesNoSegment(t *testing.T) {
	for _, originalIsGone := range []bool{false, true} {
		t.Run(fmt.Sprintf("original is gone=%t", originalIsGone), func(t *testing.T) {
			fsys, good, hole := damagedLog(t, segmentFault{
				apply: func(t *testing.T, fsys vfs.FS, path string, h []batch.Header) OffsetRange {
					spit(t, fsys, path+suffixSwap, slurp(t, fsys, path)[:h[0].Size()+30])
					if originalIsGone {
						testkit.Check(t, fsys.Remove(path))
					}
					return spanOf(h[1:])
				}}, 1)
			l := openTest(t, fsys, testConfig(), OpenOptions{CleanShutdown: true})
			if originalIsGone {
				wantDamaged(t, l, hole)
				testkit.Check(t, l.Repair(repairFrom(good)))
			}
			wantSameState(t, l, good)
		})
	}
}

func TestDamage_ALogWithoutAnyBatchGetsItsLeaderEpochsBack(t *testing.T) {
	good := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
	workload(t, good)
	l := openTest(t, testDirFS(t), testConfig(), OpenOptions{Replica: true})
	testkit.Check(t, l.ResetAsFollower(good.LogEndOffset()))
	testkit.Check(t, l.CompareStart(0))
	testkit.Check(t, l.Repair(repairFrom(good)))
	want := good.epochs.load()
	if len(want) < 2 {
		t.Fatalf("leader epochs of the workload: got %v, want at least two", want)
	}
	for _, when := range []string{"after the repair", "after a restart"} {
		expect.RequireEqual(t, "leader epochs "+when, l.epochs.load(), want)
		l = reopenClean(t, l)
	}
}

func TestDamage_IsFoundWhileTheLogIsOpen(t *testing.T) {
	for _, f := range segmentFaults[2:] {
		t.Run(f.name, func(t *testing.T) {
			fsys, good, _ := damagedLog(t, segmentFault{apply: func(*testing.T, vfs.FS, string, []batch.Header) OffsetRange {
				return OffsetRange{}
			}}, 0)
			l := openTest(t, fsys, testConfig(), OpenOptions{CleanShutdown: true})
			hole := applyFault(t, fsys, f, 1)
			verifyAll(t, l)
			wantDamaged(t, l, hole)
			wantReadsAround(t, l, hole)
			testkit.Check(t, l.Repair(repairFrom(good)))
			wantSameState(t, l, good)
		})
	}
}

func TestDamage_RetentionTruncationAndResetAreNotDamage(t *testing.T) {
	for name, change := range map[string]func(l *Log) error{
		"retention": func(l *Log) error {
			_, _, err := l.DropOldest(testNow, l.LogEndOffset(), 2)
			return err
		},
		"truncation": func(l *Log) error { return l.TruncateTo(l.LogEndOffset() / 2) },
		"reset":      func(l *Log) error { return l.Reset(3) },
	} {
		t.Run(name, func(t *testing.T) {
			l := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
			workload(t, l)
			testkit.Check(t, l.Sync())
			testkit.Check(t, change(l))
			end := l.LogEndOffset()
			l = reopenCrashed(t, l)
			wantDamaged(t, l)
			expect.Equal(t, "log end offset", l.LogEndOffset(), end)
		})
	}
}

func TestDamage_ALogWithoutAManifestIsTakenAsItIs(t *testing.T) {
	fsys, _, _ := damagedLog(t, segmentFaults[1], 1) // like a gap from Kafka's compaction
	testkit.Check(t, fsys.Remove("/data/t-0/"+manifest.File))
	l := reopenClean(t, openTest(t, fsys, testConfig(), OpenOptions{CleanShutdown: true}))
	verifyAll(t, l)
	wantDamaged(t, l)
	testkit.Check(t, l.Close(testNow))

	hole := applyFault(t, fsys, segmentFaults[0], 2)
	wantDamaged(t, openTest(t, fsys, testConfig(), OpenOptions{}), hole)
}

func TestDamage_SurvivesATruncationBehindIt(t *testing.T) {
	fsys, good, hole := damagedLog(t, segmentFaults[0], 1)
	l := openTest(t, fsys, testConfig(), OpenOptions{CleanShutdown: true})
	testkit.Check(t, l.TruncateTo(hole.End))
	expect.Equal(t, "log end offset", l.LogEndOffset(), hole.End)
	l = reopenClean(t, l)
	wantDamaged(t, l, hole)
	testkit.Check(t, l.Repair(repairFrom(good)))
	_, err := readUntilError(t, l, 0)
	expect.RequireNoError(t, "read after the repair", err)
}

func TestDamage_InUnsyncedSegmentsCountsUntilTheMachineRestarts(t *testing.T) {
	good := openTest(t, testDirFS(t), testConfig(), OpenOptions{})
	workload(t, good)
	killed := func() *Log {
		l := openTest(t, testDirFS(t), testConfig(), OpenOptions{BootID: "first"})
		workload(t, l)
		return l
	}
	for _, f := range segmentFaults[:7] {
		for _, i := range []int{0, 1, 2} {
			t.Run(fmt.Sprintf("%s/segment %d", f.name, i), func(t *testing.T) {
				l := killed()
				l.Discard()
				hole := applyFault(t, l.fs, f, i)
				l = openTest(t, l.fs, testConfig(), OpenOptions{BootID: "first"})
				wantDamaged(t, l, hole)
				expect.Equal(t, "recovery point", l.DurableEndOffset(), 0)
				request := repairFrom(good)
				request.InSync = true // the leader epochs had not been saved
				testkit.Check(t, l.Repair(request))
				wantSameState(t, l, good)
			})
		}
	}

	l := killed()
	l.Discard()
	hole := applyFault(t, l.fs, corruptRecords, 2)
	l = openTest(t, l.fs, testConfig(), OpenOptions{BootID: "second"})
	wantDamaged(t, l)
	expect.Equal(t, "log end offset after a restart of the machine", l.LogEndOffset(), hole.Start)

	l = killed()
	_, _, err := l.DropOldest(testNow, l.LogEndOffset(), 1)
	testkit.Check(t, errors.Join(err, l.TruncateTo(l.segments.current().active().base-3)))
	l.Discard()
	again := openTest(t, l.fs, testConfig(), OpenOptions{BootID: "first"})
	wantDamaged(t, again)
	wantOffsets(t, "after a deletion, a truncation and a kill", again, l.LogStartOffset(), l.LogEndOffset())
}

func TestVerifyReads_FindCorruptionFromBeforeTheStart(t *testing.T) {
	for _, fault := range []segmentFault{overwriteSecondBatch("records", 65, 1, 2, 3, 4),
		overwriteSecondBatch("leader epoch", 12, 1)} {
		t.Run(fault.name, func(t *testing.T) {
			fsys := testDirFS(t)
			l := openTest(t, fsys, testConfig(), OpenOptions{})
			workload(t, l)
			testkit.Check(t, l.Close(testNow))
			hole := applyFault(t, fsys, fault, len(files(t, fsys, suffixLog))-1)

			l = openTest(t, fsys, testConfig(), OpenOptions{CleanShutdown: true, VerifyReads: true})
			wantReadStopsAt(t, l, hole.Start)
			testkit.Check(t, l.Verify(VerifyRequest{NowMillis: testNow}))
			wantDamaged(t, l, hole)
		})
	}
}

func TestTruncation_SurvivesCorruptionThatIsNotKnownYet(t *testing.T) {
	_, good, hole := damagedLog(t, overwriteSecondBatch("", 16, 9), 2)
	v := good.segments.current()
	for offset := hole.Start - 2; offset <= v.endOf(2)+2; offset++ {
		if testkit.Must(v.batchBase(offset)) != offset { // a leader names only the ends of batches
			continue
		}
		fsys, _, _ := damagedLog(t, overwriteSecondBatch("", 16, 9), 2)
		l := openTest(t, fsys, testConfig(), OpenOptions{CleanShutdown: true})
		if err := l.TruncateTo(offset); err != nil {
			t.Fatalf("truncation to offset %d: got the error %v, want none", offset, err)
		}
		verifyAll(t, l)
		testkit.Check(t, l.Repair(repairFrom(good)))
		expect.Equal(t, fmt.Sprintf("offset that a reader reaches after a truncation to %d", offset),
			testkit.Must(readUntilError(t, l, 0)), l.LogEndOffset())
	}
}
