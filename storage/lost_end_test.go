package storage

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// closedOnlyCopy returns a closed log whose active segment has several batches, and the options to open it again.
func closedOnlyCopy(t *testing.T, rolled bool) (vfs.FS, OpenOptions) {
	t.Helper()
	fsys := testDirFS(t)
	l := openTest(t, fsys, DefaultLogConfig(), OpenOptions{})
	if rolled {
		testkit.Must(appendAsLeader(l, testNow, 0, OriginClient, produce{n: 1, size: 90, ts: testNow}.batch()))
		testkit.Must(l.RollActive(testNow, 1))
	}
	workload(t, l)
	testkit.Check(t, l.Close(testNow))
	return fsys, OpenOptions{OnlyCopy: true, RecoveryPoint: l.LogEndOffset(), BootID: "boot"}
}

func TestLostEnd_is_damage_until_its_loss_is_accepted(t *testing.T) {
	for _, f := range segmentFaults[:5] { // those that remove a segment's end
		for _, clean := range []bool{true, false} {
			for active := range 2 {
				t.Run(fmt.Sprintf("segment %d %s, clean %v", active, f.name, clean), func(t *testing.T) {
					fsys, o := closedOnlyCopy(t, active > 0)
					lost := applyFault(t, fsys, f, active)
					o.CleanShutdown = clean
					l := openTest(t, fsys, DefaultLogConfig(), o)
					wantDamaged(t, l, lost)
					l.Discard()

					o.CleanShutdown, o.BootID = false, "next boot"
					l = openTest(t, fsys, DefaultLogConfig(), o)
					wantReadsAround(t, l, lost)
					testkit.Check(t, l.AcceptLoss(testNow))
					testkit.Check(t, l.Close(testNow))

					l = openTest(t, fsys, DefaultLogConfig(), o)
					defer l.Discard()
					verifyAll(t, l)
					wantDamaged(t, l)
					expect.Equal(t, "log end offset", l.LogEndOffset(), lost.End)
				})
			}
		}
	}
}

func TestLostEnd_is_repaired_by_putting_the_file_back(t *testing.T) {
	fsys, o := closedOnlyCopy(t, false)
	path := files(t, fsys, suffixLog)[0]
	content := slurp(t, fsys, path)
	testkit.Check(t, fsys.Remove(path))
	testkit.Check(t, openTest(t, fsys, DefaultLogConfig(), o).Close(testNow))
	spit(t, fsys, path, content)
	l := openTest(t, fsys, DefaultLogConfig(), o)
	defer l.Discard()
	expect.Equal(t, "offset that a reader reaches", testkit.Must(readUntilError(t, l, 0)), o.RecoveryPoint)
}

func TestLostEnd_of_a_replica_is_kept_with_its_leader_epochs(t *testing.T) {
	for _, f := range segmentFaults[:5] {
		for _, clean := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, clean %v", f.name, clean), func(t *testing.T) {
				fsys, only := closedOnlyCopy(t, true)
				o := replicaOptions(clean, only.RecoveryPoint)
				l := openTest(t, fsys, DefaultLogConfig(), o)
				epochs := l.epochs.load()
				l.Discard()

				lost := applyFault(t, fsys, f, 1)
				l = openTest(t, fsys, DefaultLogConfig(), o)
				defer l.Discard()
				wantDamaged(t, l, lost)
				expect.Equal(t, "log end offset", l.LogEndOffset(), o.RecoveryPoint)
				expect.Equal(t, "leader epochs", fmt.Sprint(l.epochs.load()), fmt.Sprint(epochs))
			})
		}
	}
}

// The leader refills such a log. With a hole, its epochs would make it seem to have diverged.
func TestLostEnd_of_a_replica_is_not_assumed_in_an_older_copy_of_its_directory(t *testing.T) {
	fsys, only := closedOnlyCopy(t, true)
	l := openTest(t, fsys, DefaultLogConfig(), replicaOptions(true, only.RecoveryPoint+100))
	defer l.Discard()
	wantDamaged(t, l)
	expect.Equal(t, "log end offset", l.LogEndOffset(), only.RecoveryPoint)
}

func TestOnlyCopy_ignores_a_log_start_offset_that_only_the_checkpoint_has(t *testing.T) {
	fsys, o := closedOnlyCopy(t, false)
	l := openTest(t, fsys, DefaultLogConfig(), o)
	l.Discard()
	testkit.Check(t, l.fs.Remove(l.Dir()+"/"+manifest.File))
	o.ExpectManifest, o.LogStart = true, o.RecoveryPoint+1
	l = openTest(t, fsys, DefaultLogConfig(), o)
	defer l.Discard()
	expect.Equal(t, "log start offset", l.LogStartOffset(), 0)
}

// If such a replica leads, the intact ones adopt its deletions.
func TestLostEnd_does_not_expire_with_the_records_in_front_of_it(t *testing.T) {
	const retention, margin = 1000, 3_600_000
	cfg := DefaultLogConfig()
	cfg.RetentionMillis = retention
	for _, clean := range []bool{true, false} {
		o := newObservedLog(t, cfg)
		for _, timestamp := range []int64{testNow - retention, testNow} {
			testkit.Must(appendAsLeader(o.Log, testNow, 0, OriginClient, produce{n: 1, size: 90, ts: timestamp}.batch()))
		}
		testkit.Check(t, o.Close(testNow))
		path := o.fileName(0, suffixLog)
		content := slurp(t, o.mem, path)
		spit(t, o.mem, path, content[:len(content)-10])
		written := testkit.Must(o.mem.Stat(path)).ModTime().UnixMilli()

		for start := range 2 {
			o.open(cfg, replicaOptions(clean, 2))
			verifyAll(t, o.Log)
			wantDamaged(t, o.Log, OffsetRange{Start: 1, End: 2})
			when := fmt.Sprintf("start %d, clean %v: ", start, clean)
			expect.Equal(t, when+"first retained offset", o.RetainedStart(testNow), 0)
			expect.Equal(t, when+"first retained offset later", o.RetainedStart(written+margin), 2)
			testkit.Check(t, o.Close(testNow))
		}
	}
}
