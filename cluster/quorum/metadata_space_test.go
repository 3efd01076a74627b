package quorum

import (
	"errors"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestMetadataSpace_errors(t *testing.T) {
	for _, c := range []struct{ cause, want error }{
		{nil, nil}, {syscall.ENOSPC, storage.ErrNoSpace}, {syscall.EIO, storage.ErrStorage},
	} {
		files := vfs.NewMem(vfs.MemOptions{})
		testkit.Check(t, files.MkdirAll("/data"))
		files.SetFault(func(op vfs.Op) error {
			if op.Kind == vfs.OpWrite {
				return c.cause
			}
			return nil
		})
		if err := newMetadataSpace(files, "/data").admit(100, 1); !errors.Is(err, c.want) {
			t.Errorf("%v: %v, want %v", c.cause, err, c.want)
		}
	}
}
