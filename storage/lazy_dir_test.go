package storage

import (
	"errors"
	"io/fs"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

func lateManager(t *testing.T, fsys vfs.FS) (DataDirs, *Log) {
	t.Helper()
	m, l := openCrashLog(t, fsys, testConfig())
	testkit.Check(t, l.AssignEpoch(0))
	return m, l
}

func TestFirstWrite_a_partition_without_records_has_no_directory(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	m, l := lateManager(t, fsys)
	for range 3 {
		before := fsys.Ops()
		if r, err := l.Read(0, 0, 1000, true); err != nil || len(r.Chunks) > 0 {
			t.Fatalf("reading an empty log: %v, %v", r, err)
		}
		if _, err := l.ApplyRetention(testNow, 0); err != nil {
			t.Fatal(err)
		}
		testkit.Check(t, l.Sync())
		if n := fsys.Ops() - before; n > 0 {
			t.Errorf("%d operations on an empty log", n)
		}
		testkit.Check(t, m.Close())
		if _, err := fsys.Stat("/data/t-0"); !errors.Is(err, fs.ErrNotExist) {
			t.Fatalf("there is a folder: %v", err)
		}
		m, l = lateManager(t, fsys)
	}
	mustAppend(t, l, produce{})
	if id, err := ReadTopicID(fsys, "/data/t-0"); err != nil || id != testID {
		t.Fatalf("topic id %v, %v", id, err)
	}
	testkit.Check(t, m.Close())
	if _, l = lateManager(t, fsys); l.LogEndOffset() != 1 {
		t.Fatalf("the log ends at %d", l.LogEndOffset())
	}
}

func TestFirstWrite_needs_space(t *testing.T) {
	for _, kind := range []vfs.OpKind{vfs.OpMkdir, vfs.OpCreate, vfs.OpWrite} {
		fsys := vfs.NewMem(vfs.MemOptions{})
		_, l := lateManager(t, fsys)
		fsys.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == kind }, syscall.ENOSPC))
		if _, err := appendAsLeader(l, testNow, 0, OriginClient, produce{}.batch()); !errors.Is(err, ErrNoSpace) {
			t.Fatalf("%v without room: %v", kind, err)
		}
		fsys.SetFault(nil)
		mustAppend(t, l, produce{})
	}
}

func TestFirstWrite_after_the_name_was_used_before(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	m, l := lateManager(t, fsys)
	for range 2 {
		if l.LogEndOffset() != 0 {
			t.Fatalf("a new log ends at %d", l.LogEndOffset())
		}
		if err := m.Delete(testTP); err != nil { // once without a directory, once with one
			t.Fatal(err)
		}
		var err error
		if l, err = m.Open(testTP, TopicID{9}, testConfig()); err != nil {
			t.Fatal(err)
		}
		mustAppend(t, l, produce{})
		testkit.Check(t, m.Delete(testTP))
		l = openIn(t, m, testConfig())
	}
	testkit.Check(t, l.Reset(7))
	if info := mustAppend(t, l, produce{}); info.FirstOffset != 7 {
		t.Fatalf("the first record got offset %d", info.FirstOffset)
	}
}
