package storage

import (
	"fmt"
	"math"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

func oneRecordAt(offset int64) []byte {
	b := batch.NewBuilder().SetBaseOffset(offset).SetLeaderEpoch(int32(offset))
	b.Append(testNow, []byte("k"), []byte("v"))
	return b.Build()
}

// scarceFS fails each operation that needs a file descriptor, once left have succeeded.
type scarceFS struct {
	vfs.FS
	left int
}

func (s *scarceFS) Open(name string, flag int) (vfs.File, error) {
	if s.left--; s.left < 0 {
		return nil, syscall.EMFILE
	}
	return s.FS.Open(name, flag)
}

func (s *scarceFS) SyncDir(name string) error {
	if s.left--; s.left < 0 {
		return syscall.EMFILE
	}
	return s.FS.SyncDir(name)
}

// The descriptors run out at each file operation in turn. The failed step is then repeated, as its caller would.
func TestLog_stays_online_without_file_descriptors(t *testing.T) {
	cfg := configWith(func(*LogConfig) {})
	for descriptors := 0; ; descriptors++ {
		mem := vfs.NewMem(vfs.MemOptions{TrackSync: true})
		testkit.Check(t, vfs.MakeDurableDir(mem, "/data"))
		fsys := &scarceFS{FS: mem, left: math.MaxInt}
		l := openTest(t, fsys, cfg, OpenOptions{})
		appendRecord := func() error {
			_, err := l.AppendAsFollower(testNow, oneRecordAt(l.LogEndOffset()))
			return err
		}
		roll := func() error { return rollNow(l, testNow) }

		fsys.left = descriptors
		for i, step := range []func() error{appendRecord, l.Sync, appendRecord, roll, appendRecord, l.Sync} {
			l.segments.current().active().release() // as the file cache may
			err := step()
			if err == nil {
				continue
			}
			what := fmt.Sprintf("step %d with %d file descriptors", i, descriptors)
			expect.RequireErrorIs(t, what, err, ErrFileUnavailable)
			expect.RequireNoError(t, "Log.Err after "+what, l.Err())
			fsys.left = math.MaxInt
			expect.RequireNoError(t, "retry of "+what, step())
		}

		recovered := openTest(t, mem.Crash(vfs.CrashOptions{}), cfg, OpenOptions{})
		expect.RequireEqual(t, fmt.Sprintf("log end offset after a power failure, with %d file descriptors", descriptors),
			recovered.LogEndOffset(), 3)
		if hadEnough := fsys.left >= 0 && fsys.left <= descriptors; hadEnough {
			return
		}
	}
}
