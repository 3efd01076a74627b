package inspect

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestVerify_rejects_a_directory_without_partitions(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	testkit.Check(t, vfs.MakeDurableDir(fsys, "/backup/records"))
	for _, dir := range []string{"/backup", "/backup/records"} {
		if _, err := Verify(t.Context(), fsys, dir, VerifyOptions{}); err == nil ||
			!strings.Contains(err.Error(), "not a data directory") {
			t.Errorf("%s: got error %v", dir, err)
		}
	}
	spit(t, fsys, "/backup/meta.properties", []byte("cluster.id=Iw2J32raRq2ikuLUUQ_oag\nnode.id=1\nversion=1\n"))
	testkit.Must(Verify(t.Context(), fsys, "/backup", VerifyOptions{})) // a broker that has no partitions yet
}
