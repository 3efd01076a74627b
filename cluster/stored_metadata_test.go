package cluster

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestStart_succeeds_after_a_power_loss_even_if_recent_data_is_lost(t *testing.T) {
	const moments, seeds = 12, 4
	fs := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	n := runNode(t, fs)
	for moment := range moments {
		name := fmt.Sprint("t", moment)
		n.create(name, 2)
		mustAppend(t, n.partition(name, 0), "a", "b")
		if moment%4 == 3 {
			n.remove(fmt.Sprint("t", moment-1))
			testkit.Check(t, n.manager.Checkpoint())
		}
		for seed := range uint64(seeds) {
			left := fs.Clone().Crash(vfs.CrashOptions{Unsynced: vfs.KeepSubset, Tear: seed%2 == 1, Seed: seed})
			again := runNode(t, left) // fails the test if the node doesn't start
			again.create("new", 1)
			mustAppend(t, again.partition("new", 0), "c")
			again.stop()
		}
	}
}
