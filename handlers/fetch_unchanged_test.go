package handlers

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

const idlePartitions = 2 * maxLinearSearch

// fetchOfIdlePartitions creates the topic t, and returns a fetch of all its partitions without a session.
func fetchOfIdlePartitions(b *dataBroker, hooks hookedPartition) *kmsg.FetchRequest {
	b.create("t", idlePartitions)
	var positions []int64
	for p := range int32(idlePartitions) {
		positions = append(positions, int64(p), 0)
		b.faults.wrap("t", p, func(part Partition) (Partition, error) {
			hooked := hooks
			hooked.Partition = part
			return hooked, nil
		})
	}
	do[*kmsg.FetchResponse](b.client, 12, fetchOf(0, fetchTopicOf("t", positions...))) // opens the logs
	return fetchOf(1000, fetchTopicOf("t", positions...))
}

func TestFetch_reads_again_only_what_has_changed_until_it_times_out(t *testing.T) {
	for name, c := range map[string]struct {
		event func(*dataBroker)
		reads int32
		took  time.Duration
	}{
		"a record":    {func(b *dataBroker) { b.fill("t", 7, 10) }, idlePartitions + 1, 0},
		"the timeout": {func(*dataBroker) {}, 2 * idlePartitions, time.Second},
	} {
		bubble(t, func(t *testing.T, b *dataBroker) {
			var reads atomic.Int32
			req := fetchOfIdlePartitions(b, hookedPartition{reads: &reads, afterRead: func(int32) {}})
			reads.Store(0)

			w := send[*kmsg.FetchResponse](b.client, 12, req)
			synctest.Wait()
			c.event(b)

			_, took := w.get()
			expect.Equal(t, "response time after "+name, took, c.took)
			expect.Equal(t, "reads until "+name, reads.Load(), c.reads)
		})
	}
}

func TestFetch_of_many_partitions_finds_a_change_from_before_it_watched(t *testing.T) {
	for name, change := range map[string]func(*dataBroker){
		"a record":             func(b *dataBroker) { b.fill("t", 7, 10) },
		"the topic's deletion": func(b *dataBroker) { b.remove("t") },
	} {
		bubble(t, func(t *testing.T, b *dataBroker) {
			var changed atomic.Bool
			req := fetchOfIdlePartitions(b, hookedPartition{beforeWatch: func(replica.Watcher) {
				if !changed.Swap(true) {
					change(b)
				}
			}})

			_, took := send[*kmsg.FetchResponse](b.client, 12, req).get()
			expect.Equal(t, "response time after "+name, took, 0)
		})
	}
}
