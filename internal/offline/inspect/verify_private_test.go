package inspect

import (
	"io/fs"
	"path"
	"testing"

	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// asOtherUser is a file system as a user sees it who may read everything but the metadata log.
type asOtherUser struct{ vfs.FS }

func (o asOtherUser) ReadDir(name string) ([]fs.DirEntry, error) {
	if path.Base(name) == quorum.MetadataTopic+"-0" {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrPermission}
	}
	return o.FS.ReadDir(name)
}

func TestVerify_gives_no_verdict_without_access_to_the_metadata_log(t *testing.T) {
	fsys := dataDir(t)
	testkit.Check(t, vfs.MakeDurableDir(fsys, "/data/"+quorum.MetadataTopic+"-0"))

	for _, dir := range []string{"/data", "/data/orders-0"} {
		report, err := Verify(t.Context(), asOtherUser{fsys}, dir, VerifyOptions{})
		expect.ErrorContains(t, "verifying "+dir, err, "as the broker's user")
		expect.Equal(t, "findings of damage in "+dir, report.Corrupt, 0)
	}
}
