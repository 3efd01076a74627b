package adopt

import (
	"errors"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestRun_begins_no_second_metadata_log_beside_a_broker_s_own(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	k := newTheirs(t, fsys, "/kafka", 1)
	k.partition("orders", 0, 3)
	k.stop(true)
	into := func(dirs ...string) error {
		_, _, err := adoptAll(t, fsys, func(o *Options) {
			o.From, o.DataDirs, o.MetadataDir = []string{"/kafka"}, dirs, dirs[0]
		})
		return err
	}
	testkit.Check(t, into("/a", "/b"))
	if err := into("/b", "/a"); !errors.Is(err, dirs.ErrMismatch) {
		t.Error(err)
	}
}
