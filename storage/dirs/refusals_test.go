package dirs

import (
	"errors"
	"fmt"
	"log/slog"
	"path"
	"strings"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// These tests have the errors with which file systems outside Windows refuse to change open files.

// refuse makes renames and removals fail for the names that match.
func refuse(fsys *vfs.Mem, code syscall.Errno, match func(name string) bool) {
	fsys.SetFault(vfs.FailWhere(func(op vfs.Op) bool {
		return (op.Kind == vfs.OpRename || op.Kind == vfs.OpRemove) && match(op.Name)
	}, code))
}

// captureLog returns what the Manager logs from now on.
func captureLog(m *Manager) *strings.Builder {
	var logged strings.Builder
	m.cfg.Logger = slog.New(slog.NewTextHandler(&logged, nil))
	return &logged
}

func wantWarnings(t *testing.T, m *Manager, logged *strings.Builder, warnings int) {
	t.Helper()
	expect.Equal(t, "warnings in "+logged.String(), strings.Count(logged.String(), "level=WARN"), warnings)
	expect.Equal(t, "errors in "+logged.String(), strings.Count(logged.String(), "level=ERROR"), 0)
	for _, d := range m.Dirs() {
		expect.RequireNoError(t, "state of "+d.Path, d.Err)
	}
}

func TestRefusal_delays_the_removal_of_a_partition(t *testing.T) {
	for _, code := range []syscall.Errno{syscall.EACCES, syscall.EPERM, syscall.EBUSY, syscall.ETXTBSY} {
		for name, c := range map[string]struct {
			retire func(*Manager, storage.TopicPartition) error
			dirs   int
		}{"deleted": {(*Manager).Delete, 1}, "stray": {(*Manager).KeepAsStray, 2}} {
			t.Run(fmt.Sprint(name, ", ", code), func(t *testing.T) {
				fsys, m, _ := severalSegments(t)
				logged := captureLog(m)
				refuse(fsys, code, func(name string) bool { return name == "/data/t-0" })
				testkit.Check(t, c.retire(m, testTP))
				next := testkit.Must(m.Open(testTP, otherID, testConfig()))
				expect.Equal(t, "a retry finds the directory in use", vfs.InUse(m.RemoveDeleted(muchLater)), true)

				fsys.SetFault(nil)
				testkit.Check(t, m.RemoveDeleted(muchLater))
				fill(t, next, 2)
				expect.Equal(t, "batches of the new topic", len(readAll(t, next)), 2)
				expect.Equal(t, "number of directories", len(testkit.Subdirs(t, fsys, "/data")), c.dirs)
				wantWarnings(t, m, logged, 1)
			})
		}
	}
}

func TestRefusal_of_a_directory_with_hidden_files_is_retried(t *testing.T) {
	fsys, m, _ := severalSegments(t)
	logged := captureLog(m)
	testkit.Check(t, m.Delete(testTP))
	refuse(fsys, syscall.ENOTEMPTY, func(name string) bool { return strings.HasSuffix(name, deleteSuffix) })
	for range 2 {
		expect.Equal(t, "the directory is in use", vfs.InUse(m.RemoveDeleted(muchLater)), true)
	}

	fsys.SetFault(nil)
	testkit.Check(t, m.RemoveDeleted(muchLater))
	expect.Equal(t, "directories", testkit.Subdirs(t, fsys, "/data"), nil)
	wantWarnings(t, m, logged, 1)
}

func TestRefusal_in_a_directory_that_is_not_writable_takes_it_offline(t *testing.T) {
	for _, code := range []syscall.Errno{syscall.EACCES, syscall.EROFS, syscall.EIO} {
		fsys, m, _ := severalSegments(t)
		fsys.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return op.N > 0 }, code))
		expect.ErrorIs(t, fmt.Sprint("Delete with ", code), m.Delete(testTP), storage.ErrStorage)
		expect.ErrorIs(t, fmt.Sprint("state of the directory after ", code), m.Dirs()[0].Err, ErrDirOffline)
	}
}

func TestRefusal_delays_the_leftovers_of_moves(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	m := openTwoDirs(t, fsys)
	l := openIn(t, m, testConfig())
	fill(t, l, 60)
	logged, want := captureLog(m), state(t, l)

	testkit.Check(t, m.Move(testTP, "/b"))
	wantStep(t, "the first move", m.Moves()[0], false)
	refuse(fsys, syscall.EACCES, func(name string) bool { return strings.HasSuffix(name, futureSuffix) })
	testkit.Check(t, m.Move(testTP, "/a")) // cancels it

	refuse(fsys, syscall.EACCES, func(name string) bool { return name == "/a/t-0" })
	moveTo(t, m, testTP, "/b", 1000)
	testkit.Check(t, m.Move(testTP, "/a"))
	_, _, _, err := m.Moves()[0].Step(1 << 20)
	expect.ErrorIs(t, "the move back while the old directory is there", err, storage.ErrFileUnavailable)

	fsys.SetFault(nil)
	testkit.Check(t, m.RemoveDeleted(muchLater))
	moveTo(t, m, testTP, "/a", 1000)
	testkit.Check(t, m.RemoveDeleted(muchLater))
	expect.Equal(t, "directories in /a", testkit.Subdirs(t, fsys, "/a"), []string{"t-0"})
	expect.Equal(t, "directories in /b", testkit.Subdirs(t, fsys, "/b"), nil)
	expect.Equal(t, "state of the log", state(t, l), want)
	wantWarnings(t, m, logged, 2)
}

// Each file of each segment is refused in turn. When the operation is repeated afterwards, with or without a crash in
// between, the log must have the same records as without a refusal.
func TestRefusal_delays_retention_and_compaction(t *testing.T) {
	for name, do := range map[string]func(*storage.Log) error{
		"retention": func(l *storage.Log) error {
			_, err := l.ApplyRetention(muchLater, l.LogEndOffset()-1)
			return err
		},
		"compaction": func(l *storage.Log) error {
			_, err := l.Clean(storage.CleanRequest{NowMillis: testNow, Keys: storage.NewOffsetMap(1<<12, 0.9)})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			result := func(fsys *vfs.Mem, l *storage.Log) string {
				l.SetHighWatermark(l.LogEndOffset())
				testkit.Check(t, errors.Join(do(l), l.RemoveDeleted(2*muchLater)))
				logs := 0
				for _, file := range fileNames(t, fsys, l.Dir()) {
					logs += strings.Count(file, ".log")
				}
				return fmt.Sprintf("%d .log files, start %d, damage %v\n%s", logs, l.LogStartOffset(), l.Integrity().Damaged(),
					lines(readAll(t, l)))
			}
			fsys, _, l := severalSegments(t)
			files := fileNames(t, fsys, l.Dir())
			want := result(fsys, l)

			for i, file := range append(files, files...) {
				if !strings.HasSuffix(file, ".log") && !strings.HasSuffix(file, "index") {
					continue
				}
				fsys, _, l := severalSegments(t)
				refuse(fsys, syscall.EBUSY, func(name string) bool { return path.Base(name) == file })
				if err := do(l); !errors.Is(err, storage.ErrFileUnavailable) {
					expect.RequireNoError(t, "the operation while "+file+" is refused", err)
				}
				expect.RequireNoError(t, "Log.Err while "+file+" is refused", l.Err())
				readAll(t, l)

				fsys.SetFault(nil)
				crashes := i >= len(files)
				if crashes {
					fsys = fsys.Clone()
					_, l = openCrashLog(t, fsys, l.Config())
				}
				expect.RequireEqual(t, fmt.Sprintf("result after %s was refused (crash: %v)", file, crashes),
					result(fsys, l), want)
			}
		})
	}
}
