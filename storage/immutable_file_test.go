package storage

import (
	"io/fs"
	"os"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// immutableFS has one file that can't be opened for writing.
type immutableFS struct {
	vfs.FS
	name string
}

func (f *immutableFS) Open(name string, flag int) (vfs.File, error) {
	if name == f.name && flag != os.O_RDONLY {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrPermission}
	}
	return f.FS.Open(name, flag)
}

func TestImmutableSegment_that_is_closed_can_be_read_and_synced(t *testing.T) {
	fsys := &immutableFS{FS: testDirFS(t)}
	l := openTest(t, fsys, DefaultLogConfig(), OpenOptions{})
	mustAppend(t, l, produce{n: 1, ts: testNow})
	testkit.Must(l.RollActive(testNow, 1))

	first := l.segments.current().segments[0]
	fsys.name = first.path(suffixLog)
	first.release() // as after a refused deletion

	expect.Equal(t, "offset that a reader reaches", testkit.Must(readUntilError(t, l, 0)), 1)
	expect.RequireNoError(t, "sync", l.Sync())
	expect.RequireNoError(t, "state of the log", l.Err())
}

func TestImmutableSegment_that_is_active_takes_the_log_offline(t *testing.T) {
	fsys := &immutableFS{FS: testDirFS(t)}
	l := openTest(t, fsys, DefaultLogConfig(), OpenOptions{})
	mustAppend(t, l, produce{n: 1, ts: testNow})

	active := l.segments.current().active()
	fsys.name = active.path(suffixLog)
	active.release()

	_, err := appendAsLeader(l, testNow, 0, OriginClient, produce{n: 1, ts: testNow}.batch())
	expect.ErrorIs(t, "append", err, ErrStorage)
	expect.ErrorIs(t, "state of the log", l.Err(), ErrStorage)
}
