package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/base/diskjobs"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// logOnOwnDisk returns a log that shares its slots with no other.
func logOnOwnDisk(t *testing.T) *storage.Log {
	m := testkit.Must(dirs.OpenManager(t.Context(),
		dirs.ManagerConfig{FS: vfs.NewMem(vfs.MemOptions{}), Dirs: []string{"/d"}, ClusterID: "c", NodeID: 1}))
	t.Cleanup(func() { _ = m.Close() })
	return testkit.Must(m.Open(storage.TopicPartition{Topic: "t"}, [16]byte{1}, storage.DefaultLogConfig()))
}

func TestSyncStats_only_a_lasting_backlog_means_that_the_disk_is_too_slow(t *testing.T) {
	const slots = diskjobs.SlotsPerDisk
	for name, c := range map[string]struct {
		syncs, bursts int // each sync takes a second
		interval      time.Duration
		want          bool
	}{
		"a queue that never empties":           {3 * slots, 11, 2 * time.Second, true},
		"producers that wait for all syncs":    {2*slots + 1, 10, 3100 * time.Millisecond, true},
		"a backlog of 27 s":                    {2*slots + 1, 9, 3 * time.Second, false},
		"bursts with pauses":                   {2*slots + 1, 10, 5 * time.Second, false},
		"a busy disk with waits of one second": {2 * slots, 20, 2 * time.Second, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			stats, busy, idle := NewSyncStats(), logOnOwnDisk(t), logOnOwnDisk(t)
			for range c.bursts {
				for range c.syncs {
					go stats.inSlot(busy, func() { time.Sleep(time.Second) })
				}
				time.Sleep(c.interval)
				synctest.Wait()
				stats.inSlot(idle, func() {})
			}
			time.Sleep(12 * time.Second) // the longest queue empties
			expect.Equal(t, "the disk is too slow, given "+name, stats.DiskTooSlow(), c.want)

			time.Sleep(syncBacklogMemory)
			expect.Equal(t, "backlog after the end of "+name, stats.Backlog(), 0)
		})
	}
}
