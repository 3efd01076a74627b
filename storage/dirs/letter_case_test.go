package dirs

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

var (
	upperTP = storage.TopicPartition{Topic: "T"} // testTP in upper case
	otherID = storage.TopicID{9}
)

func TestOpen_rejects_a_partition_that_would_share_a_directory(t *testing.T) {
	for _, lazy := range []bool{true, false} {
		t.Run(fmt.Sprintf("lazy=%t", lazy), func(t *testing.T) {
			cfg := managerConfig(vfs.NewMem(vfs.MemOptions{FoldCase: true}))
			cfg.LazyDirs = lazy
			m := openTestManager(t, cfg)
			wantRejected := func(tp storage.TopicPartition) {
				t.Helper()
				_, err := m.Open(tp, otherID, testConfig())
				expect.RequireErrorIs(t, fmt.Sprintf("opening %v", tp), err, ErrCaseCollision)
				expect.RequireNoError(t, "state of the data directory", m.Dirs()[0].Err)
				testkit.Check(t, m.Delete(tp)) // must not touch the other directory
			}
			l := openIn(t, m, testConfig())
			wantRejected(upperTP) // before the directory exists
			wantRejected(storage.TopicPartition{Topic: "__CLUSTER_METADATA"})
			fill(t, l, 3)
			testkit.Check(t, m.Close())

			m = openTestManager(t, cfg)
			wantRejected(upperTP) // before the first log is open
			expect.Equal(t, "batches of the first partition", len(readAll(t, openIn(t, m, testConfig()))), 3)
			testkit.Check(t, m.Delete(testTP))
			fill(t, testkit.Must(m.Open(upperTP, otherID, testConfig())), 1)
		})
	}
}

func TestOpen_keeps_both_spellings_on_a_case_sensitive_file_system(t *testing.T) {
	m, l := openCrashLog(t, vfs.NewMem(vfs.MemOptions{}), testConfig())
	fill(t, l, 3)
	fill(t, testkit.Must(m.Open(upperTP, otherID, testConfig())), 1)
	expect.Equal(t, "batches of the first partition", len(readAll(t, l)), 3)
	expect.Equal(t, "the file system ignores case", m.FoldsCase(), false)
}

// The directory may also appear because an operator copies it in while the broker runs.
func TestFirstWrite_leaves_the_segments_of_an_existing_directory_alone(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	m, l := openCrashLog(t, fsys, testConfig())
	files := []string{"00000000000000000000.log", "partition.metadata"}
	for _, name := range files {
		testkit.Check(t, vfs.ReplaceFile(fsys, "/data/t-0", name, []byte("theirs")))
	}

	_, err := (produce{}).to(l)
	expect.ErrorIs(t, "the first append", err, storage.ErrInconsistentTopicID)
	expect.ErrorIs(t, "state of the data directory", m.Dirs()[0].Err, nil)
	for _, name := range files {
		expect.Equal(t, "contents of "+name, string(slurp(t, fsys, "/data/t-0/"+name)), "theirs")
	}
}

func TestCheckTopicNames_rejects_names_that_would_share_a_directory(t *testing.T) {
	for _, c := range []struct {
		folds  bool
		topics []string
		want   error
	}{
		{true, []string{"Orders", "billing", "Orders"}, nil},
		{true, []string{"Orders", "billing", "orders"}, ErrCaseCollision},
		{true, []string{"__Cluster_metadata"}, ErrCaseCollision},
		{false, []string{"Orders", "orders"}, nil},
	} {
		fsys := vfs.NewMem(vfs.MemOptions{FoldCase: c.folds})
		what := fmt.Sprintf("check of %q (ignoring case: %t)", c.topics, c.folds)
		expect.ErrorIs(t, what, CheckTopicNames(fsys, []string{"/not/yet"}, c.topics), c.want)
		expect.Equal(t, "files left by the "+what, fileNames(t, fsys, "/"), nil)
	}
}
