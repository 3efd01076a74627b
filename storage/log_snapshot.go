package storage

import (
	"cmp"
	"slices"

	"github.com/kbroker/kbroker/internal/base/held"
)

// snapshotProgress is how far the periodic snapshots and checksums have got. Log.mu guards it.
type snapshotProgress struct {
	// offset is that of the latest snapshot that this process has written, and position the active segment's size then.
	offset, position int64
	// checksummedEnd is the durable end at the latest checksum of the active segment's transactions.
	checksummedEnd int64
	// sparedBytes is the size of the segments that were rolled early since the latest one whose snapshot stays.
	sparedBytes int64
	// expendable are the base offsets whose snapshots stay only while they are recent, because they are large beside
	// their segments. Such a state is derived from an earlier snapshot when it is needed.
	expendable []int64
	// rebuilt is the offset of the latest snapshot that was derived for an upload, or 0.
	rebuilt int64
}

// earlySnapshotDivisor limits the snapshots that stay to a part of the segments that were rolled early.
const earlySnapshotDivisor = 32

// rolledEarly decides whether the snapshot behind a segment that was rolled early stays.
func (p *snapshotProgress) rolledEarly(endOffset, segmentBytes, snapshotBytes int64) {
	p.sparedBytes += segmentBytes
	if snapshotBytes*earlySnapshotDivisor > p.sparedBytes {
		p.expendable = append(p.expendable, endOffset)
	} else {
		p.sparedBytes = 0
	}
}

// keep makes the snapshot at a base offset stay.
func (p *snapshotProgress) keep(base int64) {
	p.expendable = slices.DeleteFunc(p.expendable, func(offset int64) bool { return offset == base })
}

// Snapshot writes a producer snapshot, so that recovery after a crash has less to read, unless the log has unsynced
// records. A replica also extends its checksum to the durable transactions, without which a restart would use no
// snapshot above them.
func (l *Log) Snapshot() error {
	wasDurable, err := l.snapshotIfDurable()
	// Otherwise the checksum is stored by the sync that the records wait for, beside those of other logs.
	if err == nil && wasDurable && l.replica && l.manifest.Pending() {
		return l.SyncClosed()
	}
	return err
}

func (l *Log) snapshotIfDurable() (wasDurable bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.writable(); err != nil {
		return false, err
	}

	durable := l.durable.Load()
	wasDurable = durable >= l.segments.current().leo
	isNew := wasDurable && !slices.Contains(l.producers.snapshots, l.producers.end)
	if isNew {
		err = l.saveSnapshot()
	}
	if err == nil && l.replica && (isNew || durable != l.snapshotted.checksummedEnd) {
		err = l.checksumActiveTxns(durable)
	}
	if err != nil {
		return false, l.fail("writing a producer snapshot", err)
	}
	return wasDurable, nil
}

// SnapshotUnsynced writes a producer snapshot even if the log has unsynced records, once the log has grown by minBytes
// and by the last snapshot's size. It syncs nothing. A truncation can use the snapshot immediately, and recovery once
// the checkpointed recovery point has reached it.
func (l *Log) SnapshotUnsynced(minBytes int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.writable(); err != nil {
		return err
	}

	// In a copy of the directory, a snapshot vouches for the leader epochs and the transaction index below it.
	if l.epochs.needsSync() || l.bytesSinceSnapshot() < max(minBytes, l.producers.snapshotBytes) {
		return nil
	}
	err := l.segments.current().active().flushTxns()
	if err == nil {
		err = l.saveSnapshot()
	}
	if err != nil {
		return l.fail("writing a producer snapshot", err)
	}
	return nil
}

// bytesSinceSnapshot returns how much has been appended since the latest snapshot. If this process hasn't written that
// one, the whole active segment counts. The caller holds mu.
func (l *Log) bytesSinceSnapshot() int64 {
	v, last := l.segments.current(), l.snapshotted
	if last.offset > v.active().base && slices.Contains(l.producers.snapshots, last.offset) {
		return v.size - last.position
	}
	return v.size
}

// saveSnapshot writes a producer snapshot at the log end offset. The caller holds mu.
func (l *Log) saveSnapshot() error {
	held.Check(&l.mu)
	v := l.segments.current()
	err := l.producers.save(l.fs, l.dir, l.durable.Load(), func(offset int64) bool { return l.needsSnapshotAt(v, offset) })
	if err != nil {
		return err
	}

	l.snapshotted.offset = l.producers.end
	l.snapshotted.position = v.size
	l.snapshotted.expendable = slices.DeleteFunc(l.snapshotted.expendable, func(offset int64) bool {
		_, exists := slices.BinarySearch(l.producers.snapshots, offset)
		return !exists
	})
	return nil
}

// needsSnapshotAt reports whether a snapshot must stay although there are later ones. The caller holds mu.
func (l *Log) needsSnapshotAt(v *view, offset int64) bool {
	i, isBase := slices.BinarySearchFunc(v.segments, offset,
		func(s *segment, offset int64) int { return cmp.Compare(s.base, offset) })
	if !isBase {
		return false
	}
	// The first snapshot is the only trace of deleted batches.
	if i == 0 || !slices.Contains(l.snapshotted.expendable, offset) {
		return true
	}
	// A truncation in this segment must not replay earlier ones, which may be compacted.
	return v.endOf(i) > l.highWatermark.Load()
}
