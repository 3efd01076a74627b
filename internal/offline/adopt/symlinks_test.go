package adopt

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// linkedKafkaDir returns a Kafka directory whose last partition, orders-1, is a symbolic link to target.
func linkedKafkaDir(t *testing.T) (dir, target string) {
	t.Helper()
	dir = vfs.Path(t.TempDir())
	k := newKafkaDir(t, vfs.OS(), dir, 1)
	k.partition("orders", 0, 2)
	k.partition("orders", 1, 9)
	k.stop(true)
	return dir, vfs.Path(testkit.MoveBehindSymlink(t, dir+"/orders-1"))
}

// importWithLinks imports a Kafka directory with hard links, and returns kbroker's data directory.
func importWithLinks(t *testing.T, from string, inPlace bool) (to string, err error) {
	o := testOptions(t, vfs.OS(), nil)
	if inPlace {
		o.DataDirs, o.MetadataDir = []string{from}, from
		_, err = InPlace(t.Context(), o)
		return from, err
	}
	to = vfs.Path(t.TempDir())
	o.From, o.DataDirs, o.MetadataDir = []string{from}, []string{to}, to
	o.Link = true
	_, err = Run(t.Context(), o)
	return to, err
}

func TestRun_copies_a_partition_behind_a_symbolic_link(t *testing.T) {
	for _, inPlace := range []bool{false, true} {
		dir, target := linkedKafkaDir(t)
		before := tree(t, vfs.OS(), target)

		to, err := importWithLinks(t, dir, inPlace)
		testkit.Check(t, err)
		wantPartition(t, vfs.OS(), to, "orders", 0, 2)
		wantPartition(t, vfs.OS(), to, "orders", 1, 9)
		expect.Equal(t, "files in the link's target", tree(t, vfs.OS(), target), before)
		for name := range before {
			expect.Equal(t, name+" has a hard link", testkit.Must(vfs.HasOtherNames(vfs.OS(), name)), false)
		}
	}
}

func TestRun_fails_on_a_dangling_link(t *testing.T) {
	dir, target := linkedKafkaDir(t)
	testkit.Check(t, os.RemoveAll(target))
	for _, inPlace := range []bool{false, true} {
		_, err := importWithLinks(t, dir, inPlace)
		expect.ErrorIs(t, "import", err, vfs.ErrDanglingLink)
		expect.Equal(t, "Kafka's directories", testkit.Subdirs(t, vfs.OS(), dir), []string{"orders-0"})
	}
}

func TestInPlace_rejects_a_link_that_it_would_break_and_changes_nothing(t *testing.T) {
	for name, retarget := range map[string]func(t *testing.T, dir, target string) string{
		"relative": func(_ *testing.T, dir, target string) string { return testkit.Must(filepath.Rel(dir, target)) },
		"into the data directory": func(t *testing.T, dir, target string) string {
			testkit.Check(t, os.Rename(target, dir+"/moved"))
			return dir + "/moved"
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir, target := linkedKafkaDir(t)
			testkit.Check(t, os.Remove(dir+"/orders-1"))
			testkit.Symlink(t, retarget(t, dir, target), dir+"/orders-1")
			before := fmt.Sprint(os.ReadDir(dir))

			if _, err := importWithLinks(t, dir, true); err == nil || !strings.Contains(err.Error(), "would break") {
				t.Errorf("import in place: got %v, want an error about the link", err)
			}
			expect.Equal(t, "Kafka's directory", fmt.Sprint(os.ReadDir(dir)), before)

			to, err := importWithLinks(t, dir, false)
			expect.RequireNoError(t, "import into a new directory", err)
			wantPartition(t, vfs.OS(), to, "orders", 1, 9)
		})
	}
}
