package replica

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage"
)

// highWatermark owns the high watermark that a partition's readers see: the leader's, or the last one that a follower
// has received. Each change is a method here, and only lowerTo and rewind may lower it. It does no I/O, takes no lock
// of the partition and wakes nobody. Readers call Load at any time; all other methods require Partition.mu.
//
// In tests and simulations (storage.Log.Checked), a change that breaks these rules panics.
type highWatermark struct {
	offset atomic.Int64
	// writers is Partition.mu.
	writers *sync.Mutex
}

// Load returns the current offset.
func (h *highWatermark) Load() int64 { return h.offset.Load() }

// advance moves to an offset below which the log's records are committed: when the log is opened, when the leader
// commits records or tells a follower so, and when an empty log starts at a later offset.
func (h *highWatermark) advance(l *storage.Log, offset int64) {
	if l.Checked() && offset < h.Load() {
		panic(fmt.Sprintf("the high watermark went back from %d to %d", h.Load(), offset))
	}
	h.set(l, offset)
}

// lowerTo moves back to the given offset, if that is lower. A follower calls it before it truncates or resets its log,
// so that readers don't see the offsets of removed records.
func (h *highWatermark) lowerTo(l *storage.Log, offset int64) (lowered bool) {
	if offset >= h.Load() {
		return false
	}
	h.set(l, offset)
	return true
}

// rewind moves to the nearest offset within a mirror's log, after its leader has truncated or restarted that log.
func (h *highWatermark) rewind(l *storage.Log) {
	h.set(l, max(min(h.Load(), l.LogEndOffset()), l.LogStartOffset()))
}

// set changes the log's copy, which advances the last stable offset, and only then its own. So whoever finds a marker
// committed can also read its transaction with read_committed.
func (h *highWatermark) set(l *storage.Log, offset int64) {
	held.Check(h.writers)
	if l.Checked() && offset > max(h.Load(), l.LogEndOffset()) {
		panic(fmt.Sprintf("the high watermark was raised to %d, above the log end offset %d", offset, l.LogEndOffset()))
	}
	l.SetHighWatermark(offset)
	h.offset.Store(offset)
}
