package storage

import (
	"fmt"
	"io/fs"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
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
	fsys := newMem(t, vfs.MemOptions{})
	m, l := lateManager(t, fsys)
	for range 3 {
		before := fsys.Ops()
		r, err := l.Read(0, 0, 1000, true)
		expect.RequireNoError(t, "read of an empty log", err)
		expect.RequireEqual(t, "chunks of a read of an empty log", len(r.Chunks), 0)
		if _, err := l.ApplyRetention(testNow, 0); err != nil {
			t.Fatal(err)
		}
		testkit.Check(t, l.Sync())
		expect.Equal(t, "file operations on an empty log", fsys.Ops()-before, 0)
		testkit.Check(t, m.Close())
		_, err = fsys.Stat("/data/t-0")
		expect.RequireErrorIs(t, "Stat of an empty log's directory", err, fs.ErrNotExist)
		m, l = lateManager(t, fsys)
	}

	mustAppend(t, l, produce{})
	id, err := ReadTopicID(fsys, "/data/t-0")
	expect.RequireNoError(t, "ReadTopicID after the first append", err)
	expect.RequireEqual(t, "topic ID after the first append", id, testID)
	testkit.Check(t, m.Close())
	_, l = lateManager(t, fsys)
	expect.Equal(t, "log end offset after a restart", l.LogEndOffset(), 1)
}

func TestFirstWrite_fails_without_space_and_can_be_retried(t *testing.T) {
	for _, kind := range []vfs.OpKind{vfs.OpMkdir, vfs.OpCreate, vfs.OpWrite} {
		fsys := newMem(t, vfs.MemOptions{})
		_, l := lateManager(t, fsys)
		fsys.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == kind }, syscall.ENOSPC))
		_, err := appendAsLeader(l, testNow, 0, OriginClient, produce{}.batch())
		expect.RequireErrorIs(t, fmt.Sprintf("first append, without space for the operation %v", kind), err, ErrNoSpace)
		fsys.SetFault(nil)
		mustAppend(t, l, produce{})
	}
}

func TestFirstWrite_starts_an_empty_log_after_the_name_was_used_before(t *testing.T) {
	fsys := newMem(t, vfs.MemOptions{})
	m, l := lateManager(t, fsys)
	for range 2 {
		expect.RequireEqual(t, "log end offset of a new log", l.LogEndOffset(), 0)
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
	expect.Equal(t, "offset of the first append after a reset", mustAppend(t, l, produce{}).FirstOffset, 7)
}
