package storage

import (
	"errors"
	"fmt"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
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
	expect.RequireEqual(t, "moves in progress", len(moves), 1)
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
	t.Fatal("the move is still in progress after 10,000 steps, want it to end")
}

func appendInEpoch(t testing.TB, l *Log, epoch int32, p produce) {
	t.Helper()
	if _, err := appendAsLeader(l, testNow, epoch, OriginClient, p.batch()); err != nil {
		t.Fatal(err)
	}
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
			fsys := newMem(t, vfs.MemOptions{TrackSync: true})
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
			expect.RequireEqual(t, "first directory in /a before the move", testkit.Subdirs(t, fsys, "/a")[0], "t-0")
			expect.RequireEqual(t, "directories in /b before the move", testkit.Subdirs(t, fsys, "/b"), nil)

			seq := int32(0)
			moveTo(t, m, testTP, "/b", c.stepBytes, func(step int) {
				if c.writes && step < 40 {
					appendInEpoch(t, l, 2, idem(7, 0, seq, 2))
					seq += 2
				}
			})
			expect.RequireEqual(t, "directory after the move", l.Dir(), "/b/t-0")
			expect.RequireEqual(t, "the log is still moving", l.Moving(), false)
			expect.RequireEqual(t, "moves in progress", len(m.Moves()), 0)
			expect.RequireEqual(t, "directories in /b after the move", testkit.Subdirs(t, fsys, "/b"), []string{"t-0"})
			deleted := regexp.MustCompile(`^t-0\.[0-9a-f]{32}-delete$`)
			if got := testkit.Subdirs(t, fsys, "/a"); len(got) != 1 || !deleted.MatchString(got[0]) {
				t.Fatalf("directories in /a after the move: got %q, want one that matches %s", got, deleted)
			}
			if c.writes && seq == 0 {
				t.Fatal("appends during the move: got none, want some")
			}

			appendInEpoch(t, l, 2, idem(9, 0, 0, 1)) // the log can still be written to
			testkit.Check(t, l.Sync())
			after := state(t, l)
			testkit.Check(t, m.RemoveDeleted(testNow+1e9))
			expect.RequireEqual(t, "directories in /a after the removal", testkit.Subdirs(t, fsys, "/a"), nil)

			for _, survival := range []vfs.Survival{vfs.LoseUnsynced, vfs.KeepAll} {
				crashed := fsys.Clone().Crash(vfs.CrashOptions{Unsynced: survival})
				m := openTwoDirs(t, crashed)
				l := openIn(t, m, testConfig())
				wantState(t, fmt.Sprintf("after a crash (%v)", survival), l, after)
			}

			testkit.Check(t, m.Close())
			m = openTwoDirs(t, fsys)
			l = openIn(t, m, testConfig())
			wantState(t, "after a restart", l, after)
			expect.Equal(t, "directory after a restart", l.Dir(), "/b/t-0")
		})
	}
}

// The log's state is the same before and after a move, and after moving back.
func TestMove_state_is_the_same_before_and_after(t *testing.T) {
	fsys := newMem(t, vfs.MemOptions{})
	m := openTwoDirs(t, fsys)
	l := openIn(t, m, testConfig())
	workload(t, l)
	l.SetHighWatermark(l.LogEndOffset())
	before, segments := state(t, l), segmentsOf(l)
	r, err := l.Read(0, l.LogEndOffset(), 1<<20, true)
	testkit.Check(t, err)

	moveTo(t, m, testTP, "/b", 1000, nil)
	wantState(t, "after the move", l, before)
	expect.RequireEqual(t, "segments after the move", segmentsOf(l), segments)
	headersOf(t, contents(t, r)) // a read that began before the move can be completed

	moveTo(t, m, testTP, "/a", 1000, nil)
	wantState(t, "after the move back", l, before)
	expect.Equal(t, "directory after the move back", l.Dir(), "/a/t-0")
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
			_, err := l.ApplyRetention(testNow+1e9, l.LogEndOffset())
			expect.RequireNoError(t, "retention", err)
			expect.RequireEqual(t, "log start offset after retention", l.LogStartOffset(), l.LogEndOffset())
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
			fsys := newMem(t, vfs.MemOptions{TrackSync: true})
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
			if before == "" {
				t.Fatal("the move ended before the log was changed, want more than 5 steps")
			}
			// Segments below the log start aren't copied, so the size may differ.
			size := regexp.MustCompile(` size \d+`)
			expect.RequireEqual(t, "state of the log after the move", size.ReplaceAllString(state(t, l), ""),
				size.ReplaceAllString(before, ""))

			l.SetConfig(testConfig())
			appendInEpoch(t, l, 9, produce{})
			testkit.Check(t, l.Sync())
			after := state(t, l)
			m = openTwoDirs(t, fsys.Crash(vfs.CrashOptions{}))
			l = openIn(t, m, testConfig())
			wantState(t, "after a crash", l, after)
		})
	}
}

// A transaction began in a segment that was deleted, and was aborted in the remaining part of the log. Only the
// transaction index has its first offset.
func TestMove_FETCH_16_keeps_an_aborted_transaction_that_began_below_the_log_start(t *testing.T) {
	fsys := newMem(t, vfs.MemOptions{TrackSync: true})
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
	_, err := l.ApplyRetention(testNow, end)
	expect.RequireNoError(t, "retention", err)
	if segmentsOf(l)[0] == 0 {
		t.Fatalf("segments after retention: got %v, want the first one deleted", segmentsOf(l))
	}
	// The producer snapshot has that transaction too.
	testkit.Check(t, fsys.Remove(l.dir+"/"+offsetFile(segmentsOf(l)[0], suffixSnapshot)))
	want := []AbortedTxn{{ProducerID: 5, FirstOffset: 0, LastOffset: end - 1, LastStableOffset: end}}
	expect.RequireEqual(t, "aborted transactions before the move", mustListAborted(t, l, 8, end), want)

	for _, dir := range []string{"/b", "/a"} {
		moveTo(t, m, testTP, dir, 300, func(int) {})
		expect.RequireEqual(t, "aborted transactions after the move to "+dir, mustListAborted(t, l, 8, end), want)
	}

	m = openTwoDirs(t, fsys.Crash(vfs.CrashOptions{}))
	l = openIn(t, m, cfg)
	expect.Equal(t, "aborted transactions after a crash", mustListAborted(t, l, 8, end), want)
}

// One of the two directories fails during a move, at each of its operations.
func TestMove_LOG_16_loses_nothing_if_a_directory_fails_during_the_move(t *testing.T) {
	testkit.SlowInRace(t)
	broken := errors.New("disk gone")
	for _, dir := range []string{"/a/", "/b/"} {
		for n := 0; ; n++ {
			fsys := newMem(t, vfs.MemOptions{})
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
				expect.RequireNoError(t, "move without a failure", err)
				expect.RequireEqual(t, "the move without a failure has ended", ended, true)
				if n < 2 {
					t.Fatalf("operations of the move in %s: got %d, want at least 2", dir, n)
				}
				break // the move has fewer operations
			}

			when := fmt.Sprintf("after %s has failed at its operation %d", dir, n)
			if !ended {
				t.Fatalf("the move continues %s, want it to end; its last error: %v", when, err)
			}
			states := m.Errors()
			failed, other := states[0], states[1]
			if dir == "/b/" {
				failed, other = other, failed
			}
			if failed == nil {
				t.Fatalf("state of that directory %s: got no error, want it offline", when)
			}
			expect.RequireNoError(t, "state of the other directory "+when, other)
			inFailed := path.Dir(l.Dir())+"/" == dir
			if _, err := appendAsLeader(l, testNow, 3, OriginClient, produce{}.batch()); (err != nil) != inFailed {
				t.Fatalf("append in %s %s: got the error %v, want an error: %t", l.Dir(), when, err, inFailed)
			}

			// With working disks, everything is still there.
			m = openTwoDirs(t, fsys.Clone())
			l = openIn(t, m, testConfig())
			firstBatches := func(state string) string {
				_, batches, _ := strings.Cut(state, "\n")
				return batches[:min(len(batches), 200)]
			}
			expect.RequireEqual(t, "first batches "+when, firstBatches(state(t, l)), firstBatches(want))
			if l.LogEndOffset() < 100 {
				t.Fatalf("log end offset %s: got %d, want at least 100", when, l.LogEndOffset())
			}
		}
	}
}
