package dirs

import (
	"errors"
	"path"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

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
	t.Fatal("the move doesn't end")
}

func TestMove_ADM_01_cancelled_and_changed(t *testing.T) {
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
		if _, ended, _, err := mv.Step(300); err != nil || ended {
			t.Fatal(ended, err)
		}
		return mv
	}
	mv := begin("/b")
	if size, lag := mv.Future(); size == 0 || lag <= 0 || lag >= l.LogEndOffset() || mv.To() != "/b" {
		t.Fatal(size, lag)
	}
	if got := folders(t, fsys, "/b"); len(got) != 1 ||
		!regexp.MustCompile(`^t-0\.[0-9a-f]{32}-future$`).MatchString(got[0]) {
		t.Fatal(got)
	}
	if begin("/b") != mv {
		t.Fatal("asking again began another move")
	}
	other := begin("/c") // another directory
	if _, ended, _, err := mv.Step(300); err != nil || !ended {
		t.Fatal(ended, err)
	}
	if err := m.Move(testTP, "/a"); err != nil { // back to its own directory: this only cancels the move
		t.Fatal(err)
	}
	if _, ended, _, err := other.Step(300); err != nil || !ended || len(m.Moves()) != 0 || l.Moving() {
		t.Fatal(ended, err)
	}
	testkit.Check(t, m.RemoveDeleted(testNow))
	if b, c := folders(t, fsys, "/b"), folders(t, fsys, "/c"); len(b)+len(c) != 0 {
		t.Fatal(b, c)
	}
	if got := state(t, l); got != before || l.Dir() != "/a/t-0" {
		t.Fatalf("in %s: %s, want %s", l.Dir(), got, before)
	}
	mv = begin("/b")
	if err := m.Delete(testTP); err != nil { // as if the topic were deleted
		t.Fatal(err)
	}
	if _, ended, _, err := mv.Step(300); err != nil || !ended {
		t.Fatal(ended, err)
	}
	testkit.Check(t, m.RemoveDeleted(testNow+1e9))
	for _, dir := range []string{"/a", "/b"} {
		if got := folders(t, fsys, dir); len(got) != 0 {
			t.Fatal(dir, got)
		}
	}
}

func TestMove_ADM_01_rejections(t *testing.T) {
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
		if err := m.Move(c.tp, c.dir); !errors.Is(err, c.want) {
			t.Errorf("%v to %s: %v, want %v", c.tp, c.dir, err, c.want)
		}
	}
	testkit.Check(t, m.Prefer(absent, "/c"))
	if l, err := m.Open(absent, storage.TopicID{7}, testConfig()); err != nil || l.Dir() != "/c/absent-0" {
		t.Fatal(err)
	}
	m.failDir(m.dirs[2], errors.New("gone"))
	// While one directory is offline, nothing can be moved to the others either, as in Kafka.
	for _, dir := range []string{"/c", "/b"} {
		if err := m.Move(testTP, dir); !errors.Is(err, storage.ErrStorage) {
			t.Fatal(dir, err)
		}
	}
	testkit.Check(t, m.Move(testTP, "/a"))
	if err := m.Prefer(storage.TopicPartition{Topic: "x"}, "/c"); !errors.Is(err, storage.ErrStorage) {
		t.Fatal(err)
	}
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
func TestMove_two_directories_of_a_partition(t *testing.T) {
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
			if path.Dir(l.Dir()) != c.want || l.LogEndOffset() != int64(max(c.a, c.b)) {
				t.Fatal(l.Dir(), l.LogEndOffset())
			}
			all := append(folders(t, fsys, "/a"), folders(t, fsys, "/b")...)
			if len(all) != 2 || !slices.ContainsFunc(all, func(n string) bool { return strings.HasSuffix(n, c.aside) }) {
				t.Fatal(all)
			}
			if _, err := fsys.Stat(l.Dir() + "/" + string(storage.FileMoveMark)); err == nil {
				t.Fatal("the mark is still there")
			}
			// The other directory must not come back and be used because it is longer.
			testkit.Check(t, l.TruncateTo(2))
			m = openTwoDirs(t, fsys.Crash(vfs.CrashOptions{}))
			if l, err := m.Open(testTP, testID, testConfig()); err != nil || path.Dir(l.Dir()) != c.want ||
				l.LogEndOffset() != 2 {
				t.Fatalf("after a loss of power it ends at %d, in %s: %v", l.LogEndOffset(), l.Dir(), err)
			}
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
			if _, err := m.Open(testTP, testID, testConfig()); !errors.Is(err, storage.ErrStorage) {
				t.Errorf("%v, want a storage error", err)
			}
			if !slices.Equal(offline, []string{c.in}) {
				t.Errorf("offline are %v, want %s", offline, c.in)
			}
		})
	}
}

// Startup finds an unfinished copy that belongs to another topic of the same name. The move restarts.
func TestMove_a_copy_that_cant_be_resumed(t *testing.T) {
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
	if _, ended, _, err := m.Moves()[0].Step(300); err != nil || ended {
		t.Fatal(ended, err)
	}
	testkit.Check(t, m.Close())
	spit(t, fsys, "/b/"+folders(t, fsys, "/b")[0]+"/partition.metadata",
		[]byte("version: 0\ntopic_id: "+storage.FormatID(storage.TopicID{9})))

	m, l = open()
	moveTo(t, m, testTP, "/b", 1000)
	if got := state(t, l); got != want || l.Dir() != "/b/t-0" {
		t.Fatalf("in %s: %s, want %s", l.Dir(), got, want)
	}
	if got := folders(t, fsys, "/b"); len(got) != 2 || !strings.HasSuffix(got[1], deleteSuffix) {
		t.Fatalf("the old copy isn't being deleted: %v", got)
	}
}
