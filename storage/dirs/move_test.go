package dirs

import (
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// moveTo moves a partition to dir.
func moveTo(t testing.TB, m *Manager, tp storage.TopicPartition, dir string, stepBytes int64) {
	t.Helper()
	testkit.Check(t, m.Move(tp, dir))
	mv := m.Moves()[0]
	for range 10_000 {
		if _, ended, _, err := mv.Step(stepBytes); err != nil {
			t.Fatal(err)
		} else if ended {
			return
		}
	}
	t.Fatal("the move is still in progress after 10,000 steps, want it to end")
}

// wantStep copies 300 bytes, and ends the test unless that succeeds and the move has then ended or not, as wanted.
func wantStep(t *testing.T, what string, mv *Move, wantEnded bool) {
	t.Helper()
	_, ended, _, err := mv.Step(300)
	expect.RequireNoError(t, "step of "+what, err)
	expect.RequireEqual(t, what+" has ended", ended, wantEnded)
}

func TestMove_ADM_01_ends_without_leftovers_if_it_is_redirected_canceled_or_deleted(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	m := openTestManager(t, managerConfig(fsys, "/a", "/b", "/c"))
	l := openIn(t, m, testConfig())
	fill(t, l, 60)
	abortSome(t, l, 10)
	before := state(t, l)
	begin := func(dir string) *Move {
		t.Helper()
		testkit.Check(t, m.Move(testTP, dir))
		mv := m.Moves()[0]
		wantStep(t, "the move to "+dir, mv, false)
		return mv
	}

	mv := begin("/b")
	expect.Equal(t, "target of the move", mv.To(), "/b")
	size, lag := mv.Future()
	if size == 0 {
		t.Error("size of the future log: got 0, want some bytes")
	}
	if lag <= 0 || lag >= l.LogEndOffset() {
		t.Errorf("lag of the future log: got %d, want 1 to %d", lag, l.LogEndOffset()-1)
	}
	future := regexp.MustCompile(`^t-0\.[0-9a-f]{32}-future$`)
	if got := testkit.Subdirs(t, fsys, "/b"); len(got) != 1 || !future.MatchString(got[0]) {
		t.Fatalf("directories in /b: got %q, want one that matches %s", got, future)
	}
	expect.RequireEqual(t, "a repeated request continues the same move", begin("/b") == mv, true)

	other := begin("/c") // another directory
	wantStep(t, "the move that was redirected", mv, true)

	expect.RequireNoError(t, "a move to the log's own directory", m.Move(testTP, "/a")) // this only cancels the move
	wantStep(t, "the canceled move", other, true)
	expect.RequireEqual(t, "moves in progress", len(m.Moves()), 0)
	expect.RequireEqual(t, "the log is still moving", l.Moving(), false)
	testkit.Check(t, m.RemoveDeleted(testNow))
	expect.Equal(t, "directories in /b after the removal", testkit.Subdirs(t, fsys, "/b"), nil)
	expect.Equal(t, "directories in /c after the removal", testkit.Subdirs(t, fsys, "/c"), nil)
	expect.Equal(t, "directory of the log", l.Dir(), "/a/t-0")
	expect.Equal(t, "state of the log", state(t, l), before)

	mv = begin("/b")
	testkit.Check(t, m.Delete(testTP)) // as if the topic were deleted
	wantStep(t, "the move of a deleted partition", mv, true)
	testkit.Check(t, m.RemoveDeleted(testNow+1e9))
	for _, dir := range []string{"/a", "/b"} {
		expect.Equal(t, "directories in "+dir+" after the deletion", testkit.Subdirs(t, fsys, dir), nil)
	}
}

func TestMove_is_cancelled_without_an_error_if_its_partition_is_deleted_during_a_step(t *testing.T) {
	for _, step := range []int64{300, 1 << 20} {
		// A step reads the clock before it opens the future log, before it copies, and before it swaps.
		for deleteAt := range 3 {
			fsys := vfs.NewMem(vfs.MemOptions{})
			m := openTwoDirs(t, fsys)
			fill(t, openIn(t, m, testConfig()), 60)
			testkit.Check(t, m.Move(testTP, "/b"))
			mv, readings := m.Moves()[0], 0
			m.cfg.NowMillis = func() int64 {
				if readings++; readings == deleteAt+1 {
					testkit.Check(t, m.Delete(testTP))
				}
				return testNow
			}

			what := fmt.Sprintf("steps of %d bytes, with a deletion at reading %d", step, deleteAt)
			for ended := false; !ended; {
				var err error
				_, ended, _, err = mv.Step(step)
				expect.RequireNoError(t, what, err)
			}
			testkit.Check(t, m.RemoveDeleted(muchLater))
			expect.Equal(t, "directories in /b after "+what, testkit.Subdirs(t, fsys, "/b"), nil)
		}
	}
}

func TestMove_ADM_01_rejects_unknown_and_offline_directories_and_too_long_names(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	m := openTestManager(t, managerConfig(fsys, "/a", "/b", "/c"))
	if _, err := m.Open(testTP, testID, testConfig()); err != nil {
		t.Fatal(err)
	}
	long := storage.TopicPartition{Topic: strings.Repeat("x", 220)}
	absent := storage.TopicPartition{Topic: "absent"}
	for _, c := range []struct {
		tp   storage.TopicPartition
		dir  string
		want error
	}{
		{testTP, "/nowhere", ErrDirNotFound},
		{testTP, "b", ErrDirNotFound},
		{testTP, "/b/", ErrDirNotFound},
		{long, "/b", ErrDirNameTooLong},
		{absent, "/b", storage.ErrClosed},
	} {
		expect.ErrorIs(t, fmt.Sprintf("move of %v to %s", c.tp, c.dir), m.Move(c.tp, c.dir), c.want)
	}

	testkit.Check(t, m.Prefer(absent, "/c"))
	l, err := m.Open(absent, storage.TopicID{7}, testConfig())
	testkit.Check(t, err)
	expect.Equal(t, "directory of a new log with a preferred directory", l.Dir(), "/c/absent-0")

	m.failDir(m.dirs[2], errors.New("gone"))
	// While one directory is offline, nothing can be moved to the others either, as in Kafka.
	for _, dir := range []string{"/c", "/b"} {
		expect.RequireErrorIs(t, "move to "+dir+" while /c is offline", m.Move(testTP, dir), storage.ErrStorage)
	}
	testkit.Check(t, m.Move(testTP, "/a"))
	expect.ErrorIs(t, "preferring the offline directory", m.Prefer(storage.TopicPartition{Topic: "x"}, "/c"),
		storage.ErrStorage)
}

// leaveDir leaves a directory of testTP in dir, with the mark of a complete copy or without.
func leaveDir(t *testing.T, fsys vfs.FS, dir string, batches int, marked bool) {
	t.Helper()
	m := openTestManager(t, managerConfig(fsys, dir))
	l := openIn(t, m, testConfig())
	for range batches {
		mustAppend(t, l, produce{})
	}
	testkit.Check(t, m.Close())
	if marked {
		spit(t, fsys, dir+"/t-0/"+string(storage.FileMoveMark), nil)
	}
}

// Two data directories have a directory of the same partition. The right one is used.
func TestMove_of_two_directories_of_a_partition_the_complete_one_is_used(t *testing.T) {
	for _, c := range []struct {
		name             string
		a, b             int
		markedA, markedB bool
		want             string
		aside            string // suffix of the other directory's new name
	}{
		{"a move's end, new folder first", 5, 5, true, false, "/a", deleteSuffix},
		{"a move's end, new folder last", 5, 5, false, true, "/b", deleteSuffix},
		{"the old one lost its end", 4, 5, false, true, "/b", deleteSuffix},
		{"the old one was used since", 7, 5, false, true, "/a", straySuffix},
		{"nobody knows", 5, 6, false, false, "/b", straySuffix},
	} {
		t.Run(c.name, func(t *testing.T) {
			fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
			leaveDir(t, fsys, "/a", c.a, c.markedA)
			leaveDir(t, fsys, "/b", c.b, c.markedB)

			m := openTwoDirs(t, fsys)
			l := openIn(t, m, testConfig())
			expect.RequireEqual(t, "data directory of the log", path.Dir(l.Dir()), c.want)
			expect.RequireEqual(t, "log end offset", l.LogEndOffset(), int64(max(c.a, c.b)))
			all := append(testkit.Subdirs(t, fsys, "/a"), testkit.Subdirs(t, fsys, "/b")...)
			if len(all) != 2 || !slices.ContainsFunc(all, func(n string) bool { return strings.HasSuffix(n, c.aside) }) {
				t.Fatalf("directories in /a and /b: got %q, want the log's and one that ends with %s", all, c.aside)
			}
			expect.RequireEqual(t, "the log's directory still has the move's mark",
				exists(t, fsys, l.Dir()+"/"+string(storage.FileMoveMark)), false)

			// The other directory must not come back and be used because it is longer.
			testkit.Check(t, l.TruncateTo(2))
			m = openTwoDirs(t, fsys.Crash(vfs.CrashOptions{}))
			l = openIn(t, m, testConfig())
			expect.Equal(t, "data directory after a power failure", path.Dir(l.Dir()), c.want)
			expect.Equal(t, "log end offset after a power failure", l.LogEndOffset(), 2)
		})
	}
}

func TestMove_LOG_16_of_two_directories_only_the_one_on_a_failed_disk_takes_its_directory_offline(t *testing.T) {
	for _, c := range []struct {
		name    string
		a, b    int
		markedB bool
		fails   vfs.OpKind
		in      string
	}{
		{"the first can't be read", 5, 5, false, vfs.OpRead, "/a"},
		{"the second can't be read", 5, 5, false, vfs.OpRead, "/b"},
		{"the first can't be set aside", 5, 6, false, vfs.OpRename, "/a"},
		{"the second can't be set aside", 6, 5, false, vfs.OpRename, "/b"},
		{"the second is taken and its mark can't be removed", 5, 5, true, vfs.OpRemove, "/b"},
	} {
		t.Run(c.name, func(t *testing.T) {
			fsys := vfs.NewMem(vfs.MemOptions{})
			leaveDir(t, fsys, "/a", c.a, false)
			leaveDir(t, fsys, "/b", c.b, c.markedB)
			m := openTwoDirs(t, fsys)
			var offline []string
			m.OnDirFailure(func(dir string, _ error) { offline = append(offline, dir) })
			fsys.SetFault(vfs.FailWhere(func(op vfs.Op) bool {
				return op.Kind == c.fails && strings.HasPrefix(op.Name, c.in+"/t-0")
			}, syscall.EIO))

			_, err := m.Open(testTP, testID, testConfig())
			expect.ErrorIs(t, "Open", err, storage.ErrStorage)
			expect.Equal(t, "offline data directories", offline, []string{c.in})
		})
	}
}

// Startup finds an unfinished copy that belongs to another topic of the same name. The move restarts.
func TestMove_restarts_if_its_copy_cannot_be_resumed(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	open := func() (*Manager, *storage.Log) {
		m := openTwoDirs(t, fsys)
		l := openIn(t, m, testConfig())
		return m, l
	}
	m, l := open()
	fill(t, l, 60)
	want := state(t, l)
	testkit.Check(t, m.Move(testTP, "/b"))
	wantStep(t, "the first move", m.Moves()[0], false)
	testkit.Check(t, m.Close())
	spit(t, fsys, "/b/"+testkit.Subdirs(t, fsys, "/b")[0]+"/partition.metadata",
		[]byte("version: 0\ntopic_id: "+storage.FormatID(storage.TopicID{9})))

	m, l = open()
	moveTo(t, m, testTP, "/b", 1000)
	expect.Equal(t, "directory of the log", l.Dir(), "/b/t-0")
	expect.Equal(t, "state of the log", state(t, l), want)
	if got := testkit.Subdirs(t, fsys, "/b"); len(got) != 2 || !strings.HasSuffix(got[1], deleteSuffix) {
		t.Fatalf("directories in /b: got %q, want the log's and the old copy, ending with %s", got, deleteSuffix)
	}
}
