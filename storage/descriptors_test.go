package storage

import (
	"fmt"
	"math"
	"sync/atomic"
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
			l.view.Load().active().release() // as the file cache may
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

func TestRead_copies_records_once_too_many_results_keep_a_file_open(t *testing.T) {
	const mayKeepOpen = 2
	dir, files := vfs.Path(t.TempDir()), NewFileCache(4, mayKeepOpen*lentShare)
	l := testkit.Must(OpenLog(vfs.OS(), dir+"/t-0", testTP, testID, configWith(func(*LogConfig) {}),
		OpenOptions{NowMillis: testNow, DataDir: NewDataDir(vfs.OS(), dir, files, new(atomic.Int64), func(error) {})}))
	defer l.Discard()
	testkit.Must(l.AppendAsFollower(testNow, oneRecordAt(0)))
	testkit.Must(l.AppendAsFollower(testNow, oneRecordAt(1)))

	for round := range 2 { // released results make room again
		var results []Records
		for i := range mayKeepOpen + 1 {
			r := testkit.Must(l.Read(1, 2, 1000, true))
			results = append(results, r)
			wantCopy := i >= mayKeepOpen
			expect.Equal(t, fmt.Sprintf("read %d of round %d is copied", i, round), r.Copied, wantCopy)
			expect.Equal(t, fmt.Sprintf("read %d of round %d has a file", i, round), r.Chunks[0].File != nil, !wantCopy)
		}
		expect.Equal(t, fmt.Sprintf("copied bytes in round %d", round), results[mayKeepOpen].Chunks[0].Bytes, oneRecordAt(1))
		for _, r := range results {
			r.Release()
		}
	}
}
