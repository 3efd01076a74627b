package txncoord

import (
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// ownLogs simulates local partitions with one producer, whose last markers are at these offsets.
type ownLogs struct {
	mu     sync.Mutex
	last   map[TopicPartition]int64
	synced []TopicPartition
}

func (o *ownLogs) Committed(TopicPartition, int64) bool { return false }

func (o *ownLogs) LastMarker(tp TopicPartition, _ int64) int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.last[tp]
}

func (o *ownLogs) AwaitCommitted(tp TopicPartition, _ int64, done func(error)) {
	o.mu.Lock()
	o.synced = append(o.synced, tp)
	o.mu.Unlock()
	done(nil)
}

func (o *ownLogs) HasReaders(tp TopicPartition) bool { return tp == t0 }

func TestLazyMarkersAreSyncedUnlessThereIsALaterOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own := &ownLogs{last: map[TopicPartition]int64{t0: 5, t1: 7}}
		x := &fakeDeps{}
		s := New(DefaultConfig(), slog.New(slog.DiscardHandler), Deps{
			Partitions: func() int32 { return 1 }, ProducerIDs: x, Markers: x, Own: own,
		})
		defer s.Close()
		after := func(d time.Duration, want ...TopicPartition) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			own.mu.Lock()
			defer own.mu.Unlock()
			if !slices.Equal(own.synced, want) {
				t.Fatal("synced", own.synced, "not", want)
			}
		}
		s.markers.syncLater(Markers{ProducerID: 3}, []TopicPartition{t0, t1})
		after(lazyMarkerSyncDelay / 2)
		own.mu.Lock()
		own.last[t0] = 9 // the next transaction's
		own.mu.Unlock()
		s.markers.syncLater(Markers{ProducerID: 3}, []TopicPartition{t0})
		after(lazyMarkerSyncDelay * 3 / 4)
		after(lazyMarkerSyncDelay, t0)
		after(offsetsMarkerSyncDelay, t0, t1)
	})
}
