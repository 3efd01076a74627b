package tiering_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// writeLarge writes n records of 100 kB.
func (w *world) writeLarge(cl *kgo.Client, n int) (values []string) {
	for i := range n {
		values = append(values, fmt.Sprintf("%0100000d", i))
		testkit.Check(w.t, cl.ProduceSync(testkit.Within(w.t, waitTimeout), kgo.StringRecord(values[i])).FirstErr())
	}
	return values
}

const oneLargeSegment = "internal.segment.bytes=1000000000"

func TestMemoryBudget_evicts_tiered_segments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorldWith(t, map[string][]string{"tiered-storage": {"memory:"}, "memory-budget": {"16MiB"}}, 1,
			oneLargeSegment)
		w.move(1)
		w.wantRecords(w.writeLarge(w.client(), 400))
	})
}

// The leader has space, so it has no reason of its own to close or copy its segment.
func TestDiskBudget_a_full_follower_gets_back_in_sync(t *testing.T) {
	dir, location := t.TempDir(), t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		w := newWorldWith(t, map[string][]string{"tiered-storage": {location}, "data-dir": {dir}, "disk-budget": {"16MiB"}},
			1, oneLargeSegment)
		w.move(1, 2)
		testkit.CreateTopic(t, w.client(), "ballast", 1, 1, "retention.ms=-1")
		testkit.Check(t, w.reassignTopic("ballast", 0, 2))
		testkit.Await(t, waitTimeout, "the move of ballast to broker 2", func() bool {
			p := w.image().Partition("ballast", 0)
			return len(p.Replicas) == 1 && p.Leader == 2
		})
		w.writeLarge(w.client(kgo.DefaultProduceTopic("ballast")), 100)
		values := w.writeLarge(w.client(), 85)
		testkit.Eventually(t, waitTimeout, func() error {
			if end := w.replica(2, 0).LogEndOffset(); end != 85 {
				return fmt.Errorf("the follower is at %d", end)
			}
			return nil
		})
		w.move(2)
		w.wantRecords(values)
	})
}

// writeToEach writes a record of 10 kB to each of the first partitions.
func (w *world) writeToEach(partitions int32) {
	// While franz-go waits for a producer ID, its other brokers' queues wait for a mutex, which stops virtual time.
	cl := w.client(kgo.DisableIdempotentWrite())
	var records []*kgo.Record
	for partition := range partitions {
		records = append(records, &kgo.Record{Partition: partition, Value: make([]byte, 10_000)})
	}
	testkit.Check(w.t, cl.ProduceSync(testkit.Within(w.t, waitTimeout), records...).FirstErr())
}

func TestDiskBudget_deletes_early_beside_quiet_tiered_partitions(t *testing.T) {
	const partitions = 48
	dir, location := t.TempDir(), t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		w := newWorldWith(t, map[string][]string{"tiered-storage": {location}, "data-dir": {dir}, "disk-budget": {"16MiB"},
			"disk-budget-soft": {"85"}}, partitions, oneLargeSegment)
		for range 6 {
			w.writeToEach(partitions)
		}
		testkit.CreateTopic(t, w.client(), "local", 1, 1)
		w.writeLarge(w.client(kgo.DefaultProduceTopic("local")), 180)
	})
}
