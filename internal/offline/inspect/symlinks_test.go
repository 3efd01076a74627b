package inspect

import (
	"io"
	"os"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestVerify_and_Dump_follow_a_symbolic_link_and_report_a_dangling_one(t *testing.T) {
	fsys, dir := vfs.OS(), vfs.Path(t.TempDir())
	files := testkit.Must(dirs.ReadContents(dataDir(t), []string{"/data"}, 1<<20))
	testkit.Check(t, dirs.WriteContents(fsys, []string{dir}, files))
	wantReport, _ := verify(t, fsys, dir)
	wantDump := dump(t, fsys, dir, DumpOptions{ToOffset: -1})

	target := testkit.MoveBehindSymlink(t, dir+"/orders-0")
	report, _ := verify(t, fsys, dir)
	expect.Equal(t, "report", report, wantReport)
	expect.Equal(t, "dump", dump(t, fsys, dir, DumpOptions{ToOffset: -1}), wantDump)

	testkit.Check(t, os.RemoveAll(target))
	report, _ = verify(t, fsys, dir)
	expect.Equal(t, "corruptions with a dangling link", report.Corrupt, 1)
	err := Dump(t.Context(), fsys, dir, io.Discard, DumpOptions{})
	expect.ErrorIs(t, "dump with a dangling link", err, vfs.ErrDanglingLink)
}
