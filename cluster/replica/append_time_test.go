package replica_test

import (
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

// leaderWithClock returns the only replica of a partition with that type of timestamps.
func leaderWithClock(t *testing.T, kind batch.TimestampType, wallMillis func() int64) *node {
	n := newNode(t)
	n.cfg.TimestampType, n.host.WallMillis = kind, wallMillis
	n.host.FlushLater = func(*replica.Partition, int64) {}
	testkit.Must(n.create(1, 1).p.Log())
	return n
}

// storedTimes returns the timestamp of each batch, and checks its checksum.
func (n *node) storedTimes() (times []int64) {
	l := n.p.OpenedLog()
	for next := int64(0); next < l.LogEndOffset(); next++ {
		read := testkit.Must(l.Read(next, next+1, 1<<20, true))
		var b []byte
		for _, chunk := range read.Chunks {
			b = append(b, chunk.Bytes...)
		}
		expect.RequireEqual(n.t, "whether the checksum is valid", batch.ValidCRC(b), true)
		times = append(times, testkit.Must(batch.ParseHeader(b)).MaxTimestamp)
		read.Release()
	}
	return times
}

func TestAppend_PROD_19_times_are_in_the_order_of_concurrent_appends(t *testing.T) {
	const producers, each = 8, 200
	var clock atomic.Int64
	n := leaderWithClock(t, batch.LogAppendTime, func() int64 {
		defer runtime.Gosched() // lets other producers overtake this one
		return clock.Add(1)
	})

	acknowledged := make([]int64, producers*each)
	var running sync.WaitGroup
	for range producers {
		running.Go(func() {
			for range each {
				info := testkit.Must(n.p.Append(request(1, records(1))))
				acknowledged[info.FirstOffset] = info.LogAppendTimeMillis
			}
		})
	}
	running.Wait()

	times := n.storedTimes()
	expect.Equal(t, "whether the times never fall", slices.IsSorted(times), true)
	expect.Equal(t, "times in the responses", acknowledged, times)
}

func TestAppend_PROD_19_a_clock_that_is_set_back_shows(t *testing.T) {
	now := int64(5000)
	n := leaderWithClock(t, batch.LogAppendTime, func() int64 { return now })
	n.append(1, 1)
	now = 4000
	n.append(1, 1)
	expect.Equal(t, "times", n.storedTimes(), []int64{5000, 4000})
}

func TestAppend_with_CreateTime_reads_the_clock_once_and_keeps_the_producers_time(t *testing.T) {
	readings := 0
	n := leaderWithClock(t, batch.CreateTime, func() int64 { readings++; return 5000 })
	readings = 0
	n.append(1, 1)
	expect.Equal(t, "readings of the clock", readings, 1)
	expect.Equal(t, "times", n.storedTimes(), []int64{n.now})
}
