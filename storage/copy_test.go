package storage

import (
	"errors"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// moveTo moves a partition to dir, and calls fn between the steps.
func moveTo(t testing.TB, m DataDirs, tp TopicPartition, dir string, stepBytes int64, fn func(step int)) {
	t.Helper()
	testkit.Check(t, m.Move(tp, dir))
	workOff(t, m, stepBytes, fn)
}

func workOff(t testing.TB, m DataDirs, stepBytes int64, fn func(step int)) {
	t.Helper()
	moves := m.Moves()
	if len(moves) != 1 {
		t.Fatalf("%d moves", len(moves))
	}
	for step := range 10_000 {
		_, ended, _, err := moves[0].Step(stepBytes)
		testkit.Check(t, err)
		if ended {
			return
		}
		if fn != nil {
			fn(step)
		}
	}
	t.Fatal("the move doesn't end")
}

func appendInEpoch(t testing.TB, l *Log, epoch int32, p produce) {
	t.Helper()
	if _, err := appendAsLeader(l, testNow, epoch, OriginClient, p.batch()); err != nil {
		t.Fatal(err)
	}
}

// directories lists the directories in a data directory.
func folders(t testing.TB, fsys vfs.FS, dir string) []string {
	t.Helper()
	entries, err := fsys.ReadDir(dir)
	testkit.Check(t, err)
	var names []string
	for _, e := range entries {
		if e.IsDir() {
			names = append(names, e.Name())
		}
	}
	return names
}

// A move carries over everything, even while the log is written to: records, segments, epochs, producers with their
// windows, open and aborted transactions, and the log start.
func TestMove_ADM_01_carries_everything_over(t *testing.T) {
	for _, c := range []struct {
		name      string
		deleteTo  int64
		trimmed   bool
		stepBytes int64
		writes    bool
	}{
		{"as it is", 0, false, 1 << 20, false},
		{"in small steps", 0, false, 300, false},
		{"while it is written", 0, false, 500, true},
		{"from within a segment", 41, false, 700, true},
		{"behind deleted segments", 97, true, 700, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
			m := openTwoDirs(t, fsys)
			l := openIn(t, m, testConfig())
			workload(t, l)
			l.SetHighWatermark(l.LogEndOffset())
			testkit.Check(t, l.AdvanceLogStart(c.deleteTo))
			if c.trimmed {
				if _, err := l.ApplyRetention(testNow, l.LogEndOffset()); err != nil {
					t.Fatal(err)
				}
			}
			want := folders(t, fsys, "/a")
			if want[0] != "t-0" || len(folders(t, fsys, "/b")) != 0 {
				t.Fatal(want)
			}
			seq := int32(0)
			moveTo(t, m, testTP, "/b", c.stepBytes, func(step int) {
				if c.writes && step < 40 {
					appendInEpoch(t, l, 2, idem(7, 0, seq, 2))
					seq += 2
				}
			})
			if l.Dir() != "/b/t-0" || l.Moving() || len(m.Moves()) != 0 {
				t.Fatal(l.Dir(), l.Moving(), m.Moves())
			}
			if got := folders(t, fsys, "/b"); !slices.Equal(got, []string{"t-0"}) {
				t.Fatal(got)
			}
			if got := folders(t, fsys, "/a"); len(got) != 1 ||
				!regexp.MustCompile(`^t-0\.[0-9a-f]{32}-delete$`).MatchString(got[0]) {
				t.Fatal(got)
			}
			if c.writes && seq == 0 {
				t.Fatal("nothing was written meanwhile")
			}
			appendInEpoch(t, l, 2, idem(9, 0, 0, 1)) // the log can still be written to
			testkit.Check(t, l.Sync())
			after := state(t, l)
			testkit.Check(t, m.RemoveDeleted(testNow+1e9))
			if got := folders(t, fsys, "/a"); len(got) != 0 {
				t.Fatal(got)
			}
			for _, survival := range []vfs.Survival{vfs.LoseUnsynced, vfs.KeepAll} {
				crashed := fsys.Clone().Crash(vfs.CrashOptions{Unsynced: survival})
				m := openTwoDirs(t, crashed)
				l := openIn(t, m, testConfig())
				if got := state(t, l); got != after {
					t.Fatalf("after a crash (%v): %s", survival, diffLines(got, after))
				}
			}
			testkit.Check(t, m.Close())
			m = openTwoDirs(t, fsys)
			l = openIn(t, m, testConfig())
			if got := state(t, l); got != after || l.Dir() != "/b/t-0" {
				t.Fatal("after a restart:", l.Dir(), diffLines(got, after))
			}
		})
	}
}

// The log's state is the same before and after a move, and after moving back.
func TestMove_state_is_the_same_before_and_after(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	m := openTwoDirs(t, fsys)
	l := openIn(t, m, testConfig())
	workload(t, l)
	l.SetHighWatermark(l.LogEndOffset())
	before, segments := state(t, l), segmentsOf(l)
	r, err := l.Read(0, l.LogEndOffset(), 1<<20, true)
	testkit.Check(t, err)
	moveTo(t, m, testTP, "/b", 1000, nil)
	if got := state(t, l); got != before {
		t.Fatal(diffLines(got, before))
	}
	if got := segmentsOf(l); !slices.Equal(got, segments) {
		t.Fatalf("segments %v became %v", segments, got)
	}
	headersOf(t, contents(t, r)) // a read that began before the move can be completed
	moveTo(t, m, testTP, "/a", 1000, nil)
	if got := state(t, l); got != before || l.Dir() != "/a/t-0" {
		t.Fatal("and back:", diffLines(got, before))
	}
}

// The log start advances, the log is truncated, or segments are deleted during the copy.
func TestMove_follows_deletion_and_truncation(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(t *testing.T, l *Log)
	}{
		{"DeleteRecords", func(t *testing.T, l *Log) {
			testkit.Check(t, l.AdvanceLogStart(30))
		}},
		{"retention beyond what was copied", func(t *testing.T, l *Log) {
			testkit.Check(t, l.AdvanceLogStart(120))
			if _, err := l.ApplyRetention(testNow, l.LogEndOffset()); err != nil {
				t.Fatal(err)
			}
		}},
		{"everything goes", func(t *testing.T, l *Log) {
			cfg := testConfig()
			cfg.RetentionMillis = 0
			l.SetConfig(cfg)
			if _, err := l.ApplyRetention(testNow+1e9, l.LogEndOffset()); err != nil || l.LogStartOffset() != l.LogEndOffset() {
				t.Fatal(err, l.LogStartOffset())
			}
		}},
		{"truncation below the copy", func(t *testing.T, l *Log) {
			testkit.Check(t, l.TruncateTo(9))
			for range 5 {
				appendInEpoch(t, l, 9, produce{size: 50})
			}
		}},
		{"a new beginning", func(t *testing.T, l *Log) {
			testkit.Check(t, l.Reset(500))
			appendInEpoch(t, l, 9, produce{})
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
			m := openTwoDirs(t, fsys)
			l := openIn(t, m, testConfig())
			workload(t, l)
			l.SetHighWatermark(l.LogEndOffset())
			var before string
			moveTo(t, m, testTP, "/b", 500, func(step int) {
				if step == 5 {
					c.change(t, l)
					before = state(t, l)
				}
			})
			// Segments below the log start aren't copied, so the size may differ.
			size := regexp.MustCompile(` size \d+`)
			if got := state(t, l); before == "" || size.ReplaceAllString(got, "") != size.ReplaceAllString(before, "") {
				t.Fatal(diffLines(got, before))
			}
			l.SetConfig(testConfig())
			appendInEpoch(t, l, 9, produce{})
			testkit.Check(t, l.Sync())
			after := state(t, l)
			m = openTwoDirs(t, fsys.Crash(vfs.CrashOptions{}))
			l = openIn(t, m, testConfig())
			if got := state(t, l); got != after {
				t.Fatal("after a crash:", diffLines(got, after))
			}
		})
	}
}

// A transaction began in a segment that was deleted, and was aborted in the remaining part of the log. Only the
// transaction index has its first offset.
func TestMove_FETCH_16_a_transaction_that_began_below_the_log_start(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	m := openTwoDirs(t, fsys)
	cfg := testConfig()
	cfg.SegmentBytes = 400
	l := openIn(t, m, cfg)
	mustAppend(t, l, produce{producer: true, pid: 5, txn: true})
	for range 10 {
		mustAppend(t, l, produce{size: 100})
	}
	mustAppend(t, l, produce{producer: true, pid: 5, seq: 1, txn: true})
	if _, err := appendAsLeader(l, testNow, 0, OriginCoordinator, batch.EndTxnMarker(testNow, 5, 0, batch.ControlAbort,
		1)); err != nil {
		t.Fatal(err)
	}
	end := l.LogEndOffset()
	l.SetHighWatermark(end)
	testkit.Check(t, l.AdvanceLogStart(8))
	if _, err := l.ApplyRetention(testNow, end); err != nil || segmentsOf(l)[0] == 0 {
		t.Fatal(err, segmentsOf(l))
	}
	// The producer snapshot has that transaction too.
	testkit.Check(t, fsys.Remove(l.dir+"/"+offsetFile(segmentsOf(l)[0], suffixSnapshot)))
	want := []AbortedTxn{{ProducerID: 5, FirstOffset: 0, LastOffset: end - 1, LastStableOffset: end}}
	for _, dir := range []string{"as it is", "/b", "/a"} {
		if dir != "as it is" {
			moveTo(t, m, testTP, dir, 300, func(int) {})
		}
		if got, err := l.AbortedTxns(8, end); err != nil || !slices.Equal(got, want) {
			t.Fatalf("%s: %+v, want %+v: %v", dir, got, want, err)
		}
	}
	m = openTwoDirs(t, fsys.Crash(vfs.CrashOptions{}))
	l = openIn(t, m, cfg)
	if got, err := l.AbortedTxns(8, end); err != nil || !slices.Equal(got, want) {
		t.Fatalf("after a crash: %+v: %v", got, err)
	}
}

// One of the two directories fails during a move, at each of its operations.
func TestMove_LOG_16_a_directory_fails_during_the_move(t *testing.T) {
	testkit.SlowInRace(t)
	broken := errors.New("disk gone")
	for _, dir := range []string{"/a/", "/b/"} {
		for n := 0; ; n++ {
			fsys := vfs.NewMem(vfs.MemOptions{})
			m := openTwoDirs(t, fsys)
			l := openIn(t, m, testConfig())
			workload(t, l)
			want := state(t, l)
			testkit.Check(t, m.Move(testTP, "/b"))
			mv, left := m.Moves()[0], n
			fsys.SetFault(func(op vfs.Op) error {
				if op.N == 0 || !strings.HasPrefix(op.Name, dir) && op.Name+"/" != dir {
					return nil
				}
				if left--; left < 0 {
					return broken
				}
				return nil
			})
			var err error
			ended := false
			for step := 0; !ended && step < 200; step++ {
				_, ended, _, err = mv.Step(700)
			}
			fsys.SetFault(nil)
			if left >= 0 {
				if !ended || err != nil || n < 2 {
					t.Fatal(n, ended, err)
				}
				break // the move has fewer operations
			}
			if !ended {
				t.Fatalf("%s, operation %d: the move goes on after %v", dir, n, err)
			}
			states := m.Errors()
			failed := states[0]
			if dir == "/b/" {
				failed = states[1]
			}
			inFailed := path.Dir(l.Dir())+"/" == dir
			if failed == nil || states[0] != nil && states[1] != nil {
				t.Fatalf("%s, operation %d: %v", dir, n, states)
			}
			if _, err := appendAsLeader(l, testNow, 3, OriginClient, produce{}.batch()); (err != nil) != inFailed {
				t.Fatalf("%s, operation %d: append in %s: %v", dir, n, l.Dir(), err)
			}
			// With working disks, everything is still there.
			m = openTwoDirs(t, fsys.Clone())
			l = openIn(t, m, testConfig())
			if got := state(t, l); !strings.HasPrefix(strings.SplitN(got, "\n", 2)[1],
				strings.SplitN(want, "\n", 2)[1][:200]) || l.LogEndOffset() < 100 {
				t.Fatalf("%s, operation %d: %s", dir, n, diffLines(got, want))
			}
		}
	}
}
