package dirs

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

const muchLater = testNow + 365*24*3600*1000

func fileNames(t *testing.T, fsys vfs.FS, dir string) (names []string) {
	t.Helper()
	for _, e := range testkit.Must(fsys.ReadDir(dir)) {
		names = append(names, e.Name())
	}
	return names
}

// severalSegments returns a log with all kinds of files.
func severalSegments(t *testing.T) (*vfs.Mem, *Manager, *storage.Log) {
	t.Helper()
	fsys, cfg := vfs.NewMem(vfs.MemOptions{}), testConfig()
	cfg.Compact = true
	m, l := openCrashLog(t, fsys, cfg)
	testkit.Check(t, l.AssignEpoch(0))
	abortSome(t, l, 2)
	fill(t, l, 60)
	l.SetHighWatermark(l.LogEndOffset())
	testkit.Check(t, m.Checkpoint())
	return fsys, m, l
}

// Another program holds each file in turn during the operation. When the operation is repeated afterwards, the result
// must be the same as without that program, also after a restart.
func TestLog_stays_online_while_another_program_holds_a_file(t *testing.T) {
	retain := func(l *storage.Log) error {
		_, err := l.ApplyRetention(muchLater, l.LogEndOffset())
		return err
	}
	compact := func(l *storage.Log) error {
		_, err := l.Clean(storage.CleanRequest{NowMillis: testNow, Keys: storage.NewOffsetMap(1<<12, 0.9)})
		return err
	}
	nothing := func(*storage.Log) error { return nil }
	for name, c := range map[string]struct{ before, do func(*storage.Log) error }{
		"retention":      {nothing, retain},
		"compaction":     {nothing, compact},
		"delete records": {nothing, func(l *storage.Log) error { return l.AdvanceLogStart(40) }},
		"truncation":     {nothing, func(l *storage.Log) error { return l.TruncateTo(5) }},
		"reset":          {nothing, func(l *storage.Log) error { return l.Reset(0) }},
		"removal":        {compact, func(l *storage.Log) error { return l.RemoveDeleted(muchLater) }},
		"new epoch":      {nothing, func(l *storage.Log) error { return errors.Join(l.AssignEpoch(1), l.Sync()) }},
	} {
		t.Run(name, func(t *testing.T) {
			fsys, m, l := severalSegments(t)
			testkit.Check(t, c.before(l))
			files := fileNames(t, fsys, l.Dir())
			result := func() string {
				testkit.Check(t, c.do(l))
				testkit.Check(t, l.RemoveDeleted(2*muchLater))
				live := state(t, l)
				leftovers := slices.DeleteFunc(fileNames(t, fsys, l.Dir()),
					func(n string) bool { return strings.Count(n, ".") < 2 })
				testkit.Check(t, m.Close())
				m, l = openCrashLog(t, fsys, l.Config())
				return fmt.Sprintf("%s\nleftovers %v\nafter a restart: start %d\n%s", live, leftovers, l.LogStartOffset(),
					lines(readAll(t, l)))
			}
			want := result()

			for _, file := range append(files, "../recovery-point-offset-checkpoint") {
				fsys, m, l = severalSegments(t)
				testkit.Check(t, c.before(l))
				release := testkit.Must(fsys.Hold(l.Dir() + "/" + file))
				if err := c.do(l); !errors.Is(err, storage.ErrFileUnavailable) {
					expect.RequireNoError(t, "the operation while "+file+" is held", err)
				}
				expect.RequireNoError(t, "Log.Err while "+file+" is held", l.Err())
				readAll(t, l)
				release()
				expect.RequireEqual(t, "result after "+file+" was held", result(), want)
			}
		})
	}
}

func TestDelete_finishes_later_while_another_program_holds_a_file(t *testing.T) {
	fsys, _, l := severalSegments(t)
	for i, file := range append(fileNames(t, fsys, l.Dir()), ".") {
		fsys, m, l := severalSegments(t)
		m.cfg.LazyDirs = i%2 == 0
		release := testkit.Must(fsys.Hold(l.Dir() + "/" + file))
		testkit.Check(t, m.Delete(testTP))
		next := testkit.Must(m.Open(testTP, otherID, testConfig())) // the topic is created again
		if err := m.RemoveDeleted(testNow); !vfs.InUse(err) {
			t.Errorf("RemoveDeleted while %s is held: got the error %v, want one for a file in use", file, err)
		}
		_, err := (produce{}).to(next)
		expect.RequireErrorIs(t, "append to the new topic while "+file+" is held", err, storage.ErrFileUnavailable)

		release()
		expect.Equal(t, "a removal is due before file.delete.delay.ms, after "+file+" was held", m.RemovalDue(testNow), true)
		testkit.Check(t, m.RemoveDeleted(testNow))
		fill(t, next, 2)
		testkit.Check(t, m.RemoveDeleted(muchLater))
		testkit.Check(t, m.Close())

		next = testkit.Must(openTestManager(t, managerConfig(fsys)).Open(testTP, otherID, testConfig()))
		expect.Equal(t, "batches of the new topic after "+file+" was held", len(readAll(t, next)), 2)
		expect.Equal(t, "directories after "+file+" was held", testkit.Subdirs(t, fsys, "/data"), []string{"t-0"})
	}
}

func TestOpenManager_starts_while_another_program_holds_deleted_files(t *testing.T) {
	fsys, m, _ := severalSegments(t)
	testkit.Check(t, m.Close())
	const deleted = "00000000000000000000.log.deleted"
	testkit.Check(t, vfs.ReplaceFile(fsys, "/data/t-0", deleted, nil))
	testkit.Check(t, vfs.ReplaceFile(fsys, "/data/u-0.1-delete", deleted, nil))
	testkit.Must(fsys.Hold("/data/t-0/" + deleted))
	release := testkit.Must(fsys.Hold("/data/u-0.1-delete/" + deleted))

	m, l := openCrashLog(t, fsys, testConfig())
	fill(t, l, 1)
	release()
	testkit.Check(t, m.RemoveDeleted(testNow))
	expect.Equal(t, "directories after the removal", testkit.Subdirs(t, fsys, "/data"), []string{"t-0"})
}

func TestClose_is_not_clean_if_a_held_file_could_not_be_written(t *testing.T) {
	fsys, m, l := severalSegments(t)
	testkit.Check(t, l.AssignEpoch(1))
	mustAppend(t, l, produce{leaderEpoch: 1})
	release := testkit.Must(fsys.Hold(l.Dir() + "/" + string(storage.FileLeaderEpochs)))
	expect.ErrorIs(t, "closing the log", l.Close(testNow), storage.ErrFileUnavailable)
	testkit.Check(t, m.Close())
	release()

	m, l = openCrashLog(t, fsys, testConfig())
	expect.Equal(t, "the next start follows a clean shutdown", m.CleanStart(), false)
	expect.Equal(t, "latest leader epoch", l.LatestEpoch(), 1)
}
