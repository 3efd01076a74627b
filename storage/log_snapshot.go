package storage

import (
	"cmp"
	"slices"

	"github.com/kbroker/kbroker/internal/base/held"
)

// Snapshot writes a producer snapshot, so that recovery after a crash has less to read. It does nothing if the log has
// unsynced records.
func (l *Log) Snapshot() error {
	if err := l.snapshotIfDurable(); err != nil || !l.replica || !l.manifest.Pending() {
		return err
	}
	return l.SyncClosed() // stores the checksum, without which a restart wouldn't use the snapshot
}

func (l *Log) snapshotIfDurable() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.writable(); err != nil {
		return err
	}
	if l.durable.Load() < l.view.Load().leo {
		return nil
	}
	isNew := !slices.Contains(l.producers.snapshots, l.producers.end)
	err := l.saveSnapshot()
	if err == nil && isNew && l.replica {
		err = l.checksumActiveTxns()
	}
	if err != nil {
		return l.fail("writing a producer snapshot", err)
	}
	return nil
}

// saveSnapshot writes a producer snapshot at the log end offset. The caller holds mu.
func (l *Log) saveSnapshot() error {
	held.Check(&l.mu)
	segments := l.view.Load().segments
	return l.producers.save(l.fs, l.dir, func(offset int64) bool {
		_, ok := slices.BinarySearchFunc(segments, offset,
			func(s *segment, offset int64) int { return cmp.Compare(s.base, offset) })
		return ok
	})
}
