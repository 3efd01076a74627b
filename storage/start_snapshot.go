package storage

import (
	"slices"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage/vfs"
)

// secureSnapshotAt makes the producer snapshot at the base offset of segment n durable, before the earlier segments are
// deleted. It is then the only trace of the producers and open transactions whose batches were all in those. The caller
// holds startMu and mu; mu is released meanwhile.
func (l *Log) secureSnapshotAt(v *view, n int) error {
	held.Check(&l.mu)
	base, now := v.segments[n].base, l.nowMillis
	hasProducers := len(l.producers.producers) > 0
	state := &producerState{tp: l.tp, maxProducers: l.producers.maxProducers, expiryMillis: l.producers.expiryMillis}
	l.snapshotted.keep(base)
	l.mu.Unlock()

	// Early rolls leave few snapshots. Recovery drops those that it can't trust, and a power failure can leave a torn one.
	var err error
	rewritten := false
	if hasProducers && !l.readSnapshotInto(state, base, now) {
		rewritten, err = l.rewriteSnapshotAt(v, n, state, now)
	}
	if err == nil {
		err = ignoreMissing(syncFile(l.fs, l.dir+"/"+offsetFile(base, suffixSnapshot)))
	}

	l.mu.Lock()
	if i, listed := slices.BinarySearch(l.producers.snapshots, base); rewritten && !listed {
		l.producers.snapshots = slices.Insert(l.producers.snapshots, i, base)
	}
	return err
}

// readSnapshotInto replaces state with the snapshot at an offset, and reports whether that exists and is valid.
func (l *Log) readSnapshotInto(state *producerState, offset, now int64) bool {
	b, err := readSnapshotFile(l.fs, l.Dir()+"/"+offsetFile(offset, suffixSnapshot))
	return err == nil && state.decode(b, offset, now) == nil
}

// readLatestSnapshotInto replaces state with the snapshot at the start of segment i, or of the nearest earlier segment
// that has one. If none has, the state is empty and ends at the first segment.
func (l *Log) readLatestSnapshotInto(state *producerState, v *view, i int, now int64) {
	for ; i >= 0; i-- {
		if l.readSnapshotInto(state, v.segments[i].base, now) {
			return
		}
	}
	state.reset(v.segments[0].base)
}

// rewriteSnapshotAt derives the snapshot at the base offset of segment n from the latest earlier one and the batches in
// between. It gives up on a corrupt batch or a full disk, because deleting the segments is the way out of both.
func (l *Log) rewriteSnapshotAt(v *view, n int, state *producerState, now int64) (rewritten bool, err error) {
	l.readLatestSnapshotInto(state, v, n-1, now)

	base := v.segments[n].base
	deleted := &view{segments: v.segments[:n], start: v.start, leo: base, size: v.sizeOf(n - 1)}
	if replayInto(l, state, deleted, now, func(*segment, AbortedTxn) {}) != nil {
		return false, nil
	}

	err = vfs.WriteFile(l.fs, l.dir+"/"+offsetFile(base, suffixSnapshot), state.encode(), true)
	return err == nil, ignoreOutOfSpace(err)
}
