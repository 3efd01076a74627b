package handlers

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/offsetspec"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
)

// busyPartition calls produce before each wait for a sync, once the background syncs of all partitions have ended.
type busyPartition struct {
	Partition
	synced  *sync.WaitGroup
	produce func()
}

func (p busyPartition) SyncBelow(end int64) {
	p.synced.Wait()
	p.produce()
	p.Partition.SyncBelow(end)
}

type wakeFunc struct{ f func() }

func (w *wakeFunc) Wake(int64, bool) { w.f() }

func TestSyncTargets_a_request_syncs_the_records_acknowledged_before_it_and_no_later_ones(t *testing.T) {
	list := func(timestamp int64) func(*client) {
		return func(c *client) {
			do[*kmsg.ListOffsetsResponse](c, 7, listOf(0,
				offsetQuery{"t", 0, -1, timestamp}, offsetQuery{"t", 1, -1, timestamp}, offsetQuery{"t", 2, -1, timestamp}))
		}
	}
	fetch := func(maxWaitMillis int32) func(*client) {
		return func(c *client) {
			do[*kmsg.FetchResponse](c, 12, fetchOf(maxWaitMillis, fetchTopicOf("t", 0, 0, 1, 0, 2, 0)))
		}
	}
	for name, request := range map[string]func(*client){
		"latest":               list(offsetspec.Latest),
		"earliest":             list(offsetspec.Earliest),
		"largest timestamp":    list(offsetspec.MaxTimestamp),
		"by time":              list(1),
		"fetch without a wait": fetch(0),
		"fetch that times out": fetch(100),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := startDataAs(t, func(cfg *cluster.Config) { cfg.Durability = cluster.DurabilityFsync })
				b.create("t", 3)
				var partitions []*replica.Partition
				produce := func() { // these appends start no sync, so each sync is the request's
					for _, p := range partitions {
						testkit.Must(p.Append(replica.AppendRequest{Acks: 1, Lazy: true, Batch: batchtest.Parse(values(nil))}))
					}
				}
				var synced sync.WaitGroup
				for i := range int32(3) {
					partitions = append(partitions, testkit.Must(b.node.Partition("t", i)))
					synced.Add(1)
					partitions[i].Watch(&wakeFunc{sync.OnceFunc(synced.Done)})
					b.faults.wrap("t", i, func(p Partition) (Partition, error) { return busyPartition{p, &synced, produce}, nil })
				}
				produce()

				began := time.Now()
				request(b.client)
				expect.Equal(t, "waited for the lazy flush", time.Since(began).Milliseconds() >= replica.LazySyncMillis, false)
				for _, p := range partitions {
					expect.Equal(t, "log end offset", p.LogEndOffset(), 4)
					expect.Equal(t, "high watermark", p.HighWatermark(), 1)
				}
			})
		})
	}
}
