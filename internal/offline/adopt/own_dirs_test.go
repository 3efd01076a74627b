package adopt

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestRun_does_not_create_a_second_metadata_log(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	k := newKafkaDir(t, fsys, "/kafka", 1)
	k.partition("orders", 0, 3)
	k.stop(true)
	into := func(dirs ...string) error {
		_, _, err := adoptAll(t, fsys, func(o *Options) {
			o.From, o.DataDirs, o.MetadataDir = []string{"/kafka"}, dirs, dirs[0]
		})
		return err
	}
	testkit.Check(t, into("/a", "/b"))
	expect.ErrorIs(t, "adopting with the directories swapped", into("/b", "/a"), dirs.ErrMismatch)
}
