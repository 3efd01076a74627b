package dirs

import (
	"log/slog"
	"math"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// linkedPartition is testTP behind a symbolic link in the first of two data directories.
type linkedPartition struct {
	cfg          ManagerConfig
	link, target string
	state        string
	logged       *testkit.Output
}

func newLinkedPartition(t *testing.T) linkedPartition {
	t.Helper()
	root := vfs.Path(t.TempDir())
	p := linkedPartition{cfg: managerConfig(vfs.OS(), root+"/a", root+"/b"), link: root + "/a/t-0",
		logged: &testkit.Output{}}
	p.cfg.Logger = slog.New(slog.NewTextHandler(p.logged, nil))
	m := openTestManager(t, p.cfg)
	p.state = state(t, trimmedLog(t, m, 5))
	testkit.Check(t, m.Close())
	p.target = testkit.MoveBehindSymlink(t, p.link)
	return p
}

func (p linkedPartition) start(t *testing.T) *Manager {
	m := openTestManager(t, p.cfg)
	t.Cleanup(m.Abandon)
	return m
}

func TestManager_follows_only_links_with_the_name_of_a_partition(t *testing.T) {
	p := newLinkedPartition(t)
	testkit.Symlink(t, p.target, p.link+".1"+deleteSuffix)
	testkit.Symlink(t, p.target, p.link+".1"+futureSuffix)
	isSegment := func(f StoredFile) bool { return f.Name == "t-0/"+storage.SegmentFileName(0, storage.FileLog) }
	snapshot := testkit.Must(ReadContents(vfs.OS(), p.cfg.Dirs, 1<<20))
	expect.Equal(t, "a snapshot has the segment", slices.ContainsFunc(snapshot, isSegment), true)
	expect.Equal(t, "the directory may have records", MayHaveRecords(vfs.OS(), p.cfg.Dirs[0]), true)

	m := p.start(t)
	expect.Equal(t, "stored logs", m.Existing(), []StoredLog{{TP: testTP, TopicID: testID, Dir: p.cfg.Dirs[0]}})
	expect.Equal(t, "linked log", state(t, openIn(t, m, testConfig())), p.state)
	expect.Equal(t, "log messages", p.logged.String(), "")
}

func TestManager_removes_only_the_link_and_logs_its_target(t *testing.T) {
	for name, remove := range map[string]func(*testing.T, *Manager){
		"deletion": func(t *testing.T, m *Manager) { testkit.Check(t, m.Delete(testTP)) },
		"move":     func(t *testing.T, m *Manager) { moveTo(t, m, testTP, m.cfg.Dirs[1], 1000) },
	} {
		t.Run(name, func(t *testing.T) {
			p := newLinkedPartition(t)
			segment := p.target + "/" + storage.SegmentFileName(0, storage.FileLog)
			before := testkit.ReadFile(t, segment)
			m := p.start(t)
			openIn(t, m, testConfig())

			remove(t, m)
			testkit.Check(t, m.RemoveDeleted(math.MaxInt64))
			entries := testkit.Must(os.ReadDir(p.cfg.Dirs[0]))
			expect.Equal(t, "a link is left", slices.ContainsFunc(entries, vfs.IsSymlink), false)
			expect.Equal(t, "segment in the target", testkit.ReadFile(t, segment), before)
			expect.Equal(t, "the target is logged", strings.Contains(p.logged.String(), "link-target"), true)
		})
	}
}

func TestManager_a_dangling_link_takes_only_its_partition_offline(t *testing.T) {
	for name, replace := range map[string]func(t *testing.T, target string){
		"missing target": func(*testing.T, string) {},
		"file as target": func(t *testing.T, target string) { testkit.WriteFile(t, target, "") },
		"loop":           func(t *testing.T, target string) { testkit.Symlink(t, target, target) },
	} {
		t.Run(name, func(t *testing.T) {
			p := newLinkedPartition(t)
			testkit.Check(t, os.Rename(p.target, p.target+".away"))
			replace(t, p.target)

			m := p.start(t)
			hosted := Expected{Partitions: map[storage.TopicPartition]storage.TopicID{testTP: testID}}
			found := testkit.Must(Compare(m.Dirs(), m.Existing(), hosted))
			expect.Equal(t, "replicas to register as offline", found.Unreadable, []storage.TopicPartition{testTP})
			_, err := m.OpenKnown(testTP, testID, testConfig())
			expect.ErrorIs(t, "opening the log", err, vfs.ErrDanglingLink)
			expect.ErrorIs(t, "the data directory", m.Dirs()[0].Err, nil)
			testkit.Check(t, m.Close())

			testkit.Check(t, os.RemoveAll(p.target))
			testkit.Check(t, os.Rename(p.target+".away", p.target))
			expect.Equal(t, "log once the target is back", state(t, openIn(t, p.start(t), testConfig())), p.state)
		})
	}
}

func TestManager_a_target_that_disappears_takes_only_its_partition_offline(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("a directory with open files can't be renamed")
	}
	p := newLinkedPartition(t)
	m := p.start(t)
	l := openIn(t, m, testConfig())
	testkit.Check(t, os.Rename(p.target, p.target+".away"))

	var failed []string
	m.OnDirFailure(func(path string, _ error) { failed = append(failed, path) })

	_, err := produce{size: 4000}.to(l)
	expect.ErrorIs(t, "append that needs a new segment", err, storage.ErrStorage)
	expect.ErrorIs(t, "the log", l.Err(), storage.ErrStorage)
	expect.Equal(t, "reported paths", failed, []string{p.link})
	expect.Equal(t, "the link holds its partition", m.HoldsIn(testTP, p.link), true)
	expect.Equal(t, "the link holds another", m.HoldsIn(storage.TopicPartition{Topic: "u"}, p.link), false)
	expect.ErrorIs(t, "the data directory", m.Dirs()[0].Err, nil)
}

func TestManager_a_link_into_another_data_directory_is_no_duplicate(t *testing.T) {
	p := newLinkedPartition(t)
	moved := p.cfg.Dirs[1] + "/t-0"
	testkit.Check(t, os.Rename(p.target, moved))
	testkit.Symlink(t, moved, p.target)

	l := openIn(t, p.start(t), testConfig())
	expect.Equal(t, "directory of the log", l.Dir(), moved)
	expect.Equal(t, "log", state(t, l), p.state)
	expect.Equal(t, "the link exists", exists(t, vfs.OS(), p.link), false)
}

func TestManager_Close_syncs_a_linked_log_apart_from_the_file_system(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	m := manyWritten(t, managerConfig(fsys))
	defer m.Abandon()
	linked := openIn(t, m, testConfig())
	fill(t, linked, 1)
	m.dirs[0].linked[testTP] = true

	m.syncFileSystems()
	for _, l := range m.Logs() {
		expect.Equal(t, l.Partition().String()+" counts as durable", l.DurableEndOffset() == 1, l != linked)
	}
}

func TestCompare_a_dangling_link_does_not_hide_a_lost_directory(t *testing.T) {
	lost := storage.TopicPartition{Topic: "lost"}
	want := Expected{Dirs: []storage.DirectoryID{{1}, {2}},
		Partitions: map[storage.TopicPartition]storage.TopicID{testTP: testID, lost: {9}}}

	found := testkit.Must(Compare([]DirState{{Path: "/a", ID: want.Dirs[0]}},
		[]StoredLog{{TP: testTP, Dir: "/a", Dangling: true}}, want))
	expect.Equal(t, "missing replicas", found.Missing, []storage.TopicPartition{lost})
	expect.Equal(t, "unreadable replicas", len(found.Unreadable), 0)
}
