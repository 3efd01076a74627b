package replica

import (
	"math"
	"sync/atomic"

	"github.com/kbroker/kbroker/storage"
)

// maxFlushMillis is Kafka's default for flush.ms, which means never.
const maxFlushMillis = math.MaxInt64

// flusher tracks the records whose sync nobody waits for, and schedules at most one Partition.Flush at a time.
type flusher struct {
	fsync bool // Host.Fsync
	later func(afterMillis int64)
	// intervalMillis is flush.ms. The log itself implements flush.messages.
	intervalMillis atomic.Int64
	queued         atomic.Bool
	// acknowledgedEnd is the end offset of the records that were acknowledged before they were synced (acks 0 and 1 with
	// fsync durability). It is written with Partition.mu held.
	acknowledgedEnd atomic.Int64
}

// schedule asks for a flush, unless one is pending.
func (f *flusher) schedule(afterMillis int64) {
	if f.queued.CompareAndSwap(false, true) {
		f.later(afterMillis)
	}
}

// appended schedules a flush after flush.ms, if that is set.
func (f *flusher) appended() {
	if after := f.intervalMillis.Load(); after < maxFlushMillis && !f.fsync {
		f.schedule(after)
	}
}

// recordAcknowledged raises acknowledgedEnd if the batch with the given last offset is acknowledged before it is
// synced. Partition.mu is held.
func (f *flusher) recordAcknowledged(r *AppendRequest, last int64) {
	if !f.fsync {
		return
	}
	lazyMarker := r.Lazy && r.Batch.IsControl()
	withoutAcksAll := r.Acks != acksAll && r.Origin == storage.OriginClient
	if lazyMarker || withoutAcksAll {
		f.acknowledgedEnd.Store(max(f.acknowledgedEnd.Load(), last+1))
	}
}
