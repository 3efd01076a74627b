package storage

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// The other replicas adopt a leader's log start offset, so no wrong file may advance it.

// closedReplica returns the files of a replica that has four segments, each with one record.
func closedReplica(t *testing.T, id TopicID, start int64) vfs.FS {
	fsys := testDirFS(t)
	l := testkit.Must(OpenLog(fsys, "/data/t-0", testTP, id, testConfig(), replicaOptions(false, 0)))
	for i := range 4 {
		if i > 0 {
			testkit.Check(t, rollNow(l, testNow))
		}
		mustAppend(t, l, produce{n: 1, size: 10, ts: testNow})
	}
	testkit.Check(t, l.AdvanceLogStart(start))
	testkit.Check(t, l.Close(testNow))
	return fsys
}

func TestRetention_deletes_nothing_because_of_a_wrong_file(t *testing.T) {
	const name = "/data/t-0/" + manifest.File
	zeroTimestamp := func(t *testing.T, fsys vfs.FS) {
		first := files(t, fsys, suffixLog)[0]
		b := slurp(t, fsys, first)
		b[37] = 0
		spit(t, fsys, first, b)
		testkit.Check(t, fsys.Remove(files(t, fsys, suffixTimes)[0]))
	}
	for name, damage := range map[string]func(*testing.T, vfs.FS){
		"another log's manifest": func(t *testing.T, fsys vfs.FS) {
			spit(t, fsys, name, slurp(t, closedReplica(t, TopicID{9, 9}, 2), name))
		},
		"a corrupt timestamp without the time index": zeroTimestamp,
		"the same without the manifest": func(t *testing.T, fsys vfs.FS) {
			zeroTimestamp(t, fsys)
			testkit.Check(t, fsys.Remove(name))
		},
		"garbage behind the batches": func(t *testing.T, fsys vfs.FS) {
			path := files(t, fsys, suffixLog)[2]
			spit(t, fsys, path, append(slurp(t, fsys, path), make([]byte, 20_000)...))
		},
	} {
		t.Run(name, func(t *testing.T) {
			fsys := closedReplica(t, testID, 0)
			damage(t, fsys)
			cfg := testConfig()
			cfg.RetentionBytes = 10_000
			l := openTest(t, fsys, cfg, replicaOptions(true, 4))
			for range 2 {
				mustRetain(t, l, testNow, 4)
				expect.Equal(t, "log start offset", l.LogStartOffset(), int64(0))
				testkit.Check(t, l.Sync())
				verifyAll(t, l)
			}
			mustRetain(t, l, 2*testNow, 4)
			expect.Equal(t, "log start offset once all has expired", l.LogStartOffset(), int64(4))
		})
	}
}

func TestOpen_sets_aside_a_segment_that_starts_within_another(t *testing.T) {
	fsys := testDirFS(t)
	l := openTest(t, fsys, testConfig(), OpenOptions{})
	workload(t, l)
	testkit.Check(t, l.Close(testNow))
	spit(t, fsys, "/data/t-0/"+offsetFile(1, suffixLog), nil)
	l = openTest(t, fsys, testConfig(), OpenOptions{CleanShutdown: true})
	testkit.Must(readUntilError(t, l, 1))
	expect.Equal(t, "files set aside", len(files(t, fsys, suffixCut)), 1)
}

func TestAbortedTxns_survive_a_change_of_their_index_while_the_log_is_open(t *testing.T) {
	for name, change := range map[string]func(fsys vfs.FS, path string){
		"emptied": func(fsys vfs.FS, path string) { spit(t, fsys, path, nil) },
		"removed": func(fsys vfs.FS, path string) { testkit.Check(t, fsys.Remove(path)) },
		"another producer": func(fsys vfs.FS, path string) {
			b := slurp(t, fsys, path)
			b[9] ^= 1
			spit(t, fsys, path, b)
		},
	} {
		fsys := testDirFS(t)
		l := openTest(t, fsys, testConfig(), OpenOptions{})
		workload(t, l)
		want := mustListAborted(t, l, 0, l.LogEndOffset())
		change(fsys, files(t, fsys, suffixTxns)[0])
		testkit.Check(t, l.Sync())
		testkit.Check(t, l.Repair(RepairRequest{NowMillis: testNow}))
		expect.Equal(t, name+": aborted transactions", mustListAborted(t, l, 0, l.LogEndOffset()), want)
	}
}

func TestVerify_accepts_the_transaction_indexes_that_recovery_has_rebuilt(t *testing.T) {
	fsys := testDirFS(t)
	l := openTest(t, fsys, testConfig(), OpenOptions{BootID: "boot"})
	workload(t, l)
	l.Discard()
	l = openTest(t, fsys, testConfig(), OpenOptions{BootID: "boot"})
	verifyAll(t, l)
	expect.Equal(t, "the log needs a repair", l.Integrity().NeedsRepair(), false)
}

func TestLog_stays_online_if_its_snapshots_are_removed(t *testing.T) {
	fsys := testDirFS(t)
	l := openTest(t, fsys, testConfig(), OpenOptions{})
	workload(t, l)
	for _, path := range files(t, fsys, suffixSnapshot) {
		testkit.Check(t, fsys.Remove(path))
	}
	mustRetain(t, l, 2*testNow, l.LogEndOffset()/3)
	testkit.Check(t, l.TruncateTo(l.LogEndOffset()/2))
	testkit.Check(t, l.Close(testNow))
}

func TestRebuildAbortedTxns_restores_an_index_that_no_manifest_covers(t *testing.T) {
	fsys := testDirFS(t)
	l := openTest(t, fsys, testConfig(), OpenOptions{})
	workload(t, l)
	want := mustListAborted(t, l, 0, l.LogEndOffset())
	testkit.Check(t, l.Close(testNow))
	testkit.Check(t, fsys.Remove(files(t, fsys, suffixTxns)[0]))
	l = openTest(t, fsys, testConfig(), OpenOptions{CleanShutdown: true, Gaps: true})
	testkit.Check(t, l.RebuildAbortedTxns(testNow))
	expect.Equal(t, "aborted transactions", mustListAborted(t, l, 0, l.LogEndOffset()), want)
}

func TestVerify_restores_an_active_segment_that_was_replaced(t *testing.T) {
	fsys := testDirFS(t)
	l := openTest(t, fsys, testConfig(), OpenOptions{})
	mustAppend(t, l, produce{n: 1, size: 10, ts: testNow})
	path := files(t, fsys, suffixLog)[0]
	spit(t, fsys, "/data/older", slurp(t, fsys, path))
	mustAppend(t, l, produce{n: 1, size: 10, ts: testNow})
	testkit.Check(t, fsys.Rename("/data/older", path))
	verifyAll(t, l)
	expect.Equal(t, "log end offset", reopenClean(t, l).LogEndOffset(), int64(2))
}

func TestAnotherLogsSnapshot_does_not_make_a_new_batch_a_duplicate(t *testing.T) {
	send := func(l *Log, pid int64, seq int32) (AppendInfo, error) {
		p := produce{n: 1, ts: testNow, producer: true, pid: pid, seq: seq}
		return appendAsLeader(l, testNow, 0, OriginClient, p.batch())
	}
	fsys, otherFS := testDirFS(t), testDirFS(t)
	l, other := openTest(t, fsys, testConfig(), OpenOptions{}), openTest(t, otherFS, testConfig(), OpenOptions{})
	testkit.Must(send(l, 1, 0))
	testkit.Must(send(l, 2, 0))
	testkit.Must(send(other, 1, 0))
	testkit.Must(send(other, 1, 1))
	testkit.Check(t, errors.Join(l.Close(testNow), other.Close(testNow)))
	name := files(t, fsys, suffixSnapshot)[0]
	testkit.Check(t, vfs.WriteFile(fsys, name, slurp(t, otherFS, name), true))

	l = openTest(t, fsys, testConfig(), OpenOptions{CleanShutdown: true})
	_, err := send(l, 1, 1)
	expect.ErrorIs(t, "append with another log's producer state", err, ErrDamaged)
	testkit.Check(t, l.Repair(RepairRequest{NowMillis: testNow}))
	expect.Equal(t, "the offset after the rebuild", testkit.Must(send(l, 1, 1)).FirstOffset, 2)
	expect.Equal(t, "the retry of a stored batch is a duplicate", testkit.Must(send(l, 2, 0)).Duplicate, true)
}

func TestADuplicate_is_not_acknowledged_while_its_original_cannot_be_read(t *testing.T) {
	o := newObservedLog(t, DefaultLogConfig())
	p := produce{n: 1, ts: testNow, producer: true, pid: 1}
	mustAppend(t, o.Log, p)
	o.mem.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == vfs.OpRead }, errors.New("input/output error")))
	_, err := appendAsLeader(o.Log, testNow, 0, OriginClient, p.batch())
	expect.ErrorIs(t, "the retry", err, ErrStorage)
}

func TestSizeRetention_waits_for_the_verification_of_a_suspect_segment(t *testing.T) {
	cfg := testConfig()
	cfg.RetentionBytes = 1
	l := testkit.Must(OpenLog(closedReplica(t, TopicID{1}, 0), "/data/t-0", testTP, TopicID{1}, cfg,
		replicaOptions(true, 4)))
	l.segments.current().active().markSuspect()
	expect.Equal(t, "segments deleted while one is suspect", mustRetain(t, l, testNow, 4), 0)
	testkit.Check(t, l.Verify(VerifyRequest{}))
	expect.Equal(t, "segments deleted after the verification", mustRetain(t, l, testNow, 4), 3)
}

func TestTxnIndex_is_not_rebuilt_from_a_corrupt_base_offset(t *testing.T) {
	good, fsys := openTest(t, testDirFS(t), testConfig(), OpenOptions{}), testDirFS(t)
	workload(t, good)
	l := openTest(t, fsys, testConfig(), replicaOptions(false, 0))
	workload(t, l)
	testkit.Check(t, l.Close(testNow))
	index := files(t, fsys, suffixTxns)[0]
	first := mustListAborted(t, good, 0, good.LogEndOffset())[0].FirstOffset
	path := strings.TrimSuffix(index, suffixTxns) + suffixLog
	b, pos := slurp(t, fsys, path), 0
	for _, h := range headersOf(t, b) {
		if h.BaseOffset == first {
			batch.SetBaseOffset(b[pos:], 1)
		}
		pos += h.Size()
	}
	spit(t, fsys, path, b)
	testkit.Check(t, fsys.Remove(index))

	l = openTest(t, fsys, testConfig(), replicaOptions(true, good.LogEndOffset()))
	verifyAll(t, l)
	testkit.Check(t, l.Repair(repairFrom(good)))
	wantSameState(t, l, good)
}

func TestRead_does_not_skip_a_batch_that_was_cut_out_of_the_active_segment(t *testing.T) {
	cfg := testConfig()
	cfg.SegmentBytes = 1 << 20
	fsys := testDirFS(t)
	l := openTest(t, fsys, cfg, replicaOptions(false, 0))
	workload(t, l)
	testkit.Check(t, l.Close(testNow))
	path := files(t, fsys, suffixLog)[0]
	b := slurp(t, fsys, path)
	h := headersOf(t, b)
	spit(t, fsys, path, slices.Delete(b, h[0].Size(), h[0].Size()+h[1].Size()))
	testkit.Check(t, fsys.Remove(files(t, fsys, suffixIndex)[0]))

	l = openTest(t, fsys, cfg, replicaOptions(true, l.LogEndOffset()))
	wantReadStopsAt(t, l, h[1].BaseOffset)
}

func TestRetention_ignores_a_corrupt_timestamp_in_the_active_segment(t *testing.T) {
	fsys := testDirFS(t)
	l := openTest(t, fsys, testConfig(), replicaOptions(false, 0))
	mustAppend(t, l, produce{n: 1, size: 10, ts: testNow, producer: true, pid: 1}) // its snapshot saves a replay
	testkit.Check(t, l.Close(testNow))
	path := files(t, fsys, suffixLog)[0]
	b := slurp(t, fsys, path)
	b[37] = 0
	spit(t, fsys, path, b)
	testkit.Check(t, fsys.Remove(files(t, fsys, suffixTimes)[0]))
	for range 2 {
		o := replicaOptions(true, 1)
		o.BootID = "boot"
		l = openTest(t, fsys, testConfig(), o)
		verifyAll(t, l)
		mustRetain(t, l, testNow, 1)
		wantDamaged(t, l, OffsetRange{End: 1})
		testkit.Check(t, l.Close(testNow))
	}
}
