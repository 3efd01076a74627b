package dirs

import (
	"errors"
	"fmt"
	"log/slog"
	"path"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Like Windows, the in-memory file system doesn't rename a directory while a file in it is open. Even so, a partition
// can be deleted or moved while a slow client is still fetching its records, and the client gets them.
func TestDirectories_are_renamed_while_they_are_read(t *testing.T) {
	for _, c := range []struct {
		name string
		do   func(t *testing.T, m *Manager, tp storage.TopicPartition)
		left []string
	}{
		{"deleted", func(t *testing.T, m *Manager, tp storage.TopicPartition) {
			testkit.Check(t, m.Delete(tp))
		}, nil},
		{"moved", func(t *testing.T, m *Manager, tp storage.TopicPartition) { moveTo(t, m, tp, "/b", 300) }, []string{"t-0"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
			m := openTwoDirs(t, fsys)
			cfg := testConfig()
			cfg.SegmentBytes = 400
			l := openIn(t, m, cfg)
			fill(t, l, 10)
			expect.RequireEqual(t, "data directory of the new log", path.Dir(l.Dir()), "/a")
			r, err := l.Read(0, 10, 100, true)
			testkit.Check(t, err)

			c.do(t, m, testTP)
			if got := testkit.Subdirs(t, fsys, "/a"); len(got) != 1 || !strings.HasSuffix(got[0], deleteSuffix) {
				t.Errorf("directories in /a: got %q, want one that ends with %s", got, deleteSuffix)
			}
			expect.Equal(t, "directories in /b", testkit.Subdirs(t, fsys, "/b"), c.left)
			headers := headersOf(t, r)
			expect.RequireEqual(t, "batches that the reader gets", len(headers), 1)
			expect.Equal(t, "base offset of the reader's batch", headers[0].BaseOffset, 0)

			expect.ErrorIs(t, "RemoveDeleted", m.RemoveDeleted(testNow+cfg.FileDeleteDelayMillis), nil)
			expect.Equal(t, "directories in /a after the removal", testkit.Subdirs(t, fsys, "/a"), nil)
			for _, d := range m.Dirs() {
				expect.ErrorIs(t, "state of the data directory "+d.Path, d.Err, nil)
			}
		})
	}
}

// If there is no space for another directory, the files are removed immediately.
func TestDirectories_are_deleted_on_a_full_disk_while_they_are_read(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	m, l := openCrashLog(t, fsys, testConfig())
	fill(t, l, 3)
	r, err := l.Read(0, 3, 100, true)
	testkit.Check(t, err)

	fsys.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == vfs.OpMkdir }, syscall.ENOSPC))
	expect.RequireNoError(t, "Delete on the full disk", m.Delete(testTP))
	expect.RequireEqual(t, "directories after the deletion", testkit.Subdirs(t, fsys, "/data"), nil)
	expect.Equal(t, "batches that the reader gets", len(headersOf(t, r)), 1)
	expect.ErrorIs(t, "RemoveDeleted", m.RemoveDeleted(testNow+defaultFileDeleteMillis), nil)
}

// A crash while the files are moved one by one leaves a log of the same topic that ends early, or none.
func TestDirectories_a_crash_while_one_is_renamed_leaves_the_beginning_of_the_log(t *testing.T) {
	cut := 0
	for n := int64(1); ; n++ {
		fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
		cfg := testConfig()
		cfg.SegmentBytes = 400
		m, l := openCrashLog(t, fsys, cfg)
		fill(t, l, 10)
		testkit.Check(t, l.Sync())
		r, err := l.Read(0, 10, 100, true)
		testkit.Check(t, err)
		want := readAll(t, l)
		fsys.SetFault(vfs.CrashAt(fsys.Ops() + n))
		err = m.Delete(testTP)
		if err == nil {
			r.Release()
			break
		}

		after := fsys.Crash(vfs.CrashOptions{Unsynced: vfs.KeepAll})
		again, err := openCrashManager(after)
		testkit.Check(t, err)
		for _, s := range again.Existing() {
			l, err := again.Open(s.TP, testID, cfg)
			when := fmt.Sprintf("after a crash at operation %d", n)
			expect.RequireNoError(t, "opening the log "+when, err)
			got := readAll(t, l)
			expect.RequireEqual(t, "log start offset "+when, l.LogStartOffset(), 0)
			expect.RequireEqual(t, "batches "+when+", compared with a prefix of those before", got, want[:len(got)],
				cmpopts.EquateEmpty())
			if len(got) > 0 {
				expect.RequireEqual(t, "topic ID "+when, s.TopicID, testID)
			}
			if len(got) < len(want) {
				cut++
			}
		}
	}
	if cut == 0 {
		t.Error("crashes that left a part of the log: got none, want some")
	}
}

// If a file system can't sync directories, startup succeeds and logs a warning that explains the consequences.
func TestManager_warns_once_about_a_file_system_that_cannot_sync_directories(t *testing.T) {
	for _, code := range []error{syscall.EINVAL, syscall.ENOTSUP} {
		fsys := vfs.NewMem(vfs.MemOptions{Fault: vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == vfs.OpSyncDir },
			code)})
		var said strings.Builder
		cfg := managerConfig(fsys)
		cfg.Logger = slog.New(slog.NewTextHandler(&said, nil))
		m := openTestManager(t, cfg)
		l := openIn(t, m, testConfig())
		fill(t, l, 3)
		expect.ErrorIs(t, fmt.Sprintf("sync, checkpoint and Close with %q", code),
			errors.Join(l.Sync(), m.Checkpoint(), m.Close()), nil)
		if n := strings.Count(said.String(), "can't fsync directories"); n != 1 {
			t.Errorf("warnings about %q: got %d, want 1; the log:\n%s", code, n, said.String())
		}
	}

	fsys := vfs.NewMem(vfs.MemOptions{Fault: vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == vfs.OpSyncDir },
		syscall.EIO)})
	_, err := OpenManager(t.Context(), managerConfig(fsys))
	expect.ErrorIs(t, "OpenManager if a directory's sync fails", err, syscall.EIO)
}
