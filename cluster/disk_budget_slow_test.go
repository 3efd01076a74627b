package cluster

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// slowDirSync is a file system that calls before ahead of each sync of a directory.
type slowDirSync struct {
	vfs.FS
	before func(name string)
}

func (s slowDirSync) SyncDir(name string) error {
	s.before(name)
	return s.FS.SyncDir(name)
}

// One log after the other, a slow disk would take longer than the producers need to fill the rest of the budget.
func TestDiskBudget_above_the_soft_limit_retention_frees_a_log_while_another_waits_for_a_sync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 8
		var armed atomic.Bool
		release := make(chan struct{})
		fs := slowDirSync{newMem(), func(name string) {
			if strings.HasPrefix(name, "/data/a-") && armed.Swap(false) {
				<-release
			}
		}}
		n := runNode(t, fs, func(c *Config) { c.DiskBudget, c.DiskSoftBytes = 2*partitions*mib, partitions*mib/2 })
		n.create("a", partitions)
		n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"}, "retention.ms", "2000")
		for p := range int32(partitions) {
			testkit.Check(t, fillTopic(t, n.partition("a", p), 1, time.Now()))
		}
		synctest.Wait()

		armed.Store(true)
		time.Sleep(5 * time.Second)
		expect.Equal(t, "MiB in use", (n.disk.estimate()+mib/2)/mib, 1)
		close(release)
		n.stop()
	})
}
