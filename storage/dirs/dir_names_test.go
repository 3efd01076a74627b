package dirs

import (
	"errors"
	"log/slog"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"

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
			if dir := path.Dir(l.Dir()); dir != "/a" {
				t.Fatalf("made in %s", dir)
			}
			r, err := l.Read(0, 10, 100, true)
			testkit.Check(t, err)
			c.do(t, m, testTP)
			if got := folders(t, fsys, "/a"); len(got) != 1 || !strings.HasSuffix(got[0], deleteSuffix) {
				t.Errorf("left in the old directory: %v", got)
			}
			if got := folders(t, fsys, "/b"); strings.Join(got, " ") != strings.Join(c.left, " ") {
				t.Errorf("left in the other directory: %v", got)
			}
			if hs := headersOf(t, r); len(hs) != 1 || hs[0].BaseOffset != 0 {
				t.Errorf("the reader got %v", hs)
			}
			if err := m.RemoveDeleted(testNow + cfg.FileDeleteDelayMillis); err != nil || len(folders(t, fsys, "/a")) != 0 {
				t.Errorf("%v isn't removed: %v", folders(t, fsys, "/a"), err)
			}
			for _, d := range m.Dirs() {
				if d.Err != nil {
					t.Errorf("%s is offline: %v", d.Path, d.Err)
				}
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
	if err := m.Delete(testTP); err != nil || len(folders(t, fsys, "/data")) != 0 {
		t.Fatalf("%v, left: %v", err, folders(t, fsys, "/data"))
	}
	if hs := headersOf(t, r); len(hs) != 1 {
		t.Errorf("the reader got %v", hs)
	}
	if err := m.RemoveDeleted(testNow + defaultFileDeleteMillis); err != nil {
		t.Error(err)
	}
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
			if err != nil {
				t.Fatalf("crash at %d: %v", n, err)
			}
			got := readAll(t, l)
			if l.LogStartOffset() != 0 || !slices.Equal(got, want[:len(got)]) {
				t.Fatalf("crash at %d: the log starts at %d and has %v", n, l.LogStartOffset(), got)
			}
			if len(got) > 0 && s.TopicID != testID {
				t.Fatalf("crash at %d: the folder is of topic %v", n, s.TopicID)
			}
			if len(got) < len(want) {
				cut++
			}
		}
	}
	if cut == 0 {
		t.Error("no crash came while files were moved")
	}
}

// If a file system can't sync directories, startup succeeds and logs a warning that explains the consequences.
func TestManager_a_file_system_that_cannot_sync_directories(t *testing.T) {
	for _, code := range []error{syscall.EINVAL, syscall.ENOTSUP} {
		fsys := vfs.NewMem(vfs.MemOptions{Fault: vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == vfs.OpSyncDir },
			code)})
		var said strings.Builder
		cfg := managerConfig(fsys)
		cfg.Logger = slog.New(slog.NewTextHandler(&said, nil))
		m := openTestManager(t, cfg)
		l := openIn(t, m, testConfig())
		fill(t, l, 3)
		if err := errors.Join(l.Sync(), m.Checkpoint(), m.Close()); err != nil {
			t.Error(err)
		}
		if n := strings.Count(said.String(), "can't fsync directories"); n != 1 {
			t.Errorf("said %d times: %s", n, said.String())
		}
	}
	fsys := vfs.NewMem(vfs.MemOptions{Fault: vfs.FailWhere(func(op vfs.Op) bool { return op.Kind == vfs.OpSyncDir },
		syscall.EIO)})
	if _, err := OpenManager(t.Context(), managerConfig(fsys)); !errors.Is(err, syscall.EIO) {
		t.Errorf("a folder whose sync fails gives %v", err)
	}
}
