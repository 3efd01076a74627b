package storage

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestRoll_DoesNotWaitForTheManifestsSync(t *testing.T) {
	o := newObservedLog(t, DefaultLogConfig())
	o.open(o.Config(), OpenOptions{BootID: "boot"})
	mustAppend(t, o.Log, produce{})
	o.rollSegment()
	syncing, rolled, synced := make(chan struct{}), make(chan struct{}), make(chan error)
	o.mem.SetFault(func(op vfs.Op) error {
		if op.Kind == vfs.OpSync && strings.Contains(op.Name, manifest.File) {
			close(syncing)
			<-rolled
		}
		return nil
	})
	go func() { synced <- o.Sync() }()
	<-syncing
	mustAppend(t, o.Log, produce{})
	o.rollSegment()
	close(rolled)
	testkit.Check(t, <-synced)

	o.mem.SetFault(nil)
	o.Discard()
	hole := applyFault(t, o.mem, removeAllFiles, 1)
	wantDamaged(t, openTest(t, o.mem, o.Config(), OpenOptions{BootID: "boot"}), hole)
}
