package replication

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestReplicator_deleting_segments_does_not_hold_up_other_partitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const expiring = 20
		pair := newFetchPair(t, expiring+1, false)
		rolling := storage.DefaultLogConfig()
		rolling.SegmentBytes = 100
		for p := range expiring {
			testkit.Must(pair.follows[p].Log()).SetConfig(rolling)
			for _, value := range []string{"old", "new"} {
				pair.append(p, value)
				time.Sleep(time.Second)
			}
			pair.follows[p].OpenedLog().SetConfig(storage.DefaultLogConfig())
		}

		var deleted atomic.Int32
		finish := make(chan struct{})
		pair.disk.SetFault(func(op vfs.Op) error {
			if strings.HasSuffix(op.To, ".log.deleted") {
				deleted.Add(1)
			} else if op.Kind == vfs.OpSync && strings.Contains(op.Name, "/t-") {
				<-finish
			}
			return nil
		})

		for p := range expiring {
			testkit.Must(pair.leading[p].DeleteRecords(1))
			pair.append(p, "carries the new log start offset")
		}
		time.Sleep(time.Second)
		func() {
			defer close(finish)
			pair.append(expiring, "other")
			pair.wants("during the first deletion", expiring)
		}()
		synctest.Wait()
		expect.Equal(t, "deleted segments", deleted.Load(), expiring)
	})
}
