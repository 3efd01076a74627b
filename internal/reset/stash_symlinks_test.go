package reset

import (
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestStash_removes_only_the_link_of_a_partition_and_logs_its_target(t *testing.T) {
	dir := vfs.Path(t.TempDir())
	testkit.Check(t, os.Mkdir(dir+"/t-0", 0o700))
	testkit.WriteFile(t, dir+"/t-0/segment", "records")
	target := testkit.MoveBehindSymlink(t, dir+"/t-0")
	var logged testkit.Output
	s := Stash{FS: vfs.OS(), Dirs: []string{dir}, Logger: slog.New(slog.NewTextHandler(&logged, nil))}

	testkit.Check(t, errors.Join(s.Put(), s.Recover()))
	expect.Equal(t, "linked file after a rollback", testkit.ReadFile(t, dir+"/t-0/segment"), "records")
	expect.Equal(t, "log messages of a rollback", logged.String(), "")

	testkit.Check(t, errors.Join(s.Put(), s.Commit(), s.Clean()))
	expect.Equal(t, "entries after a reset", len(testkit.Must(os.ReadDir(dir))), 0)
	expect.Equal(t, "file in the target", testkit.ReadFile(t, target+"/segment"), "records")
	expect.Equal(t, "the target is logged", strings.Contains(logged.String(), "link-target"), true)
}
