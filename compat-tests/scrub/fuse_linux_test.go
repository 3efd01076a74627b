package scrub

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// mountNTFS mounts a new NTFS image through FUSE. That is a privilege.
func mountNTFS(t *testing.T) (dir string) {
	image, dir := filepath.Join(t.TempDir(), "image"), t.TempDir()
	testkit.Check(t, os.WriteFile(image, nil, 0o600))
	testkit.Check(t, os.Truncate(image, 256<<20))
	for _, command := range [][]string{{"mkfs.ntfs", "--force", "--quick", image}, {"ntfs-3g", image, dir}} {
		if out, err := exec.CommandContext(t.Context(), command[0], command[1:]...).CombinedOutput(); err != nil {
			testkit.MissingPrivilege(t, "NTFS can't be mounted here (it takes root, FUSE and the package ntfs-3g): %v\n%s",
				err, out)
		}
	}
	t.Cleanup(func() { testkit.Check(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
	return dir
}

func TestFUSE_a_topic_is_deleted_while_its_file_is_open(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits for two rounds of removals")
	}
	t.Parallel()
	dir := mountNTFS(t)
	b := proc.New(t)
	b.Dir = dir
	b.Restart(t)
	fill(t, b.Addr, "t", 1, "file.delete.delay.ms=0")
	reader := testkit.Must(os.Open(logFiles(b)[0])) // as the response to a slow consumer does
	defer reader.Close()

	testkit.Must(kadm.NewClient(client(t, b.Addr)).DeleteTopic(t.Context(), "t"))
	testkit.Await(t, timeout, "a failed removal", func() bool { return strings.Contains(b.Output(), "not empty") })
	expect.RequireEqual(t, "the broker has logged an error", strings.Contains(b.Output(), "ERROR"), false)
	wantRecords(t, b.Addr, "t", fill(t, b.Addr, "t", 1))

	testkit.Check(t, reader.Close())
	testkit.Await(t, timeout, "the removal", func() bool {
		return len(testkit.Must(filepath.Glob(filepath.Join(dir, "*-delete")))) == 0
	})
	testkit.Check(t, run(t, b, true, "status", "Healthy"))
}
