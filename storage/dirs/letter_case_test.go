package dirs

import (
	"errors"
	"testing"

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
		cfg := managerConfig(vfs.NewMem(vfs.MemOptions{FoldCase: true}))
		cfg.LazyDirs = lazy
		m := openTestManager(t, cfg)
		wantRejected := func(tp storage.TopicPartition) {
			t.Helper()
			if _, err := m.Open(tp, otherID, testConfig()); !errors.Is(err, ErrCaseCollision) || m.Dirs()[0].Err != nil {
				t.Fatalf("lazy: %v; opening %v: %v", lazy, tp, err)
			}
			testkit.Check(t, m.Delete(tp)) // must not touch the other directory
		}
		l := openIn(t, m, testConfig())
		wantRejected(upperTP) // before the directory exists
		wantRejected(storage.TopicPartition{Topic: "__CLUSTER_METADATA"})
		fill(t, l, 3)
		testkit.Check(t, m.Close())

		m = openTestManager(t, cfg)
		wantRejected(upperTP) // before the first log is open
		if n := len(readAll(t, openIn(t, m, testConfig()))); n != 3 {
			t.Errorf("lazy: %v; %d records are left", lazy, n)
		}
		testkit.Check(t, m.Delete(testTP))
		fill(t, testkit.Must(m.Open(upperTP, otherID, testConfig())), 1)
	}
}

func TestOpen_keeps_both_spellings_on_a_case_sensitive_file_system(t *testing.T) {
	m, l := openCrashLog(t, vfs.NewMem(vfs.MemOptions{}), testConfig())
	fill(t, l, 3)
	fill(t, testkit.Must(m.Open(upperTP, otherID, testConfig())), 1)
	if n := len(readAll(t, l)); n != 3 || m.FoldsCase() {
		t.Errorf("%d records are left; ignores case: %v", n, m.FoldsCase())
	}
}

// The directory may also appear because an operator copies it in while the broker runs.
func TestFirstWrite_leaves_the_segments_of_an_existing_directory_alone(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	m, l := openCrashLog(t, fsys, testConfig())
	files := []string{"00000000000000000000.log", "partition.metadata"}
	for _, name := range files {
		testkit.Check(t, vfs.ReplaceFile(fsys, "/data/t-0", name, []byte("theirs")))
	}
	if _, err := (produce{}).to(l); !errors.Is(err, storage.ErrInconsistentTopicID) || m.Dirs()[0].Err != nil {
		t.Errorf("the first write: %v; the directory: %v", err, m.Dirs()[0].Err)
	}
	for _, name := range files {
		if got := string(slurp(t, fsys, "/data/t-0/"+name)); got != "theirs" {
			t.Errorf("%s has %q", name, got)
		}
	}
}

func TestCheckTopicNames(t *testing.T) {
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
		if err := CheckTopicNames(fsys, []string{"/not/yet"}, c.topics); !errors.Is(err, c.want) {
			t.Errorf("%+v: %v", c, err)
		}
		if left := testkit.Must(fsys.ReadDir("/")); len(left) > 0 {
			t.Errorf("%+v leaves %v", c, left)
		}
	}
}
