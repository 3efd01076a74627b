package storage

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// ApplyRetention deletes the oldest segments if they exceed retention.ms or retention.bytes, or are entirely below the
// log start offset (rules LOG-08 to LOG-11 and LOG-14 in kafka-rules.md). It deletes nothing above the high watermark.
// If the whole log has expired, it also rolls and deletes the active segment, so that an idle topic becomes empty. It
// also removes the files of previously deleted segments once file.delete.delay.ms has elapsed. It returns the number of
// deleted segments.
func (l *Log) ApplyRetention(now, highWatermark int64) (deletedSegments int, err error) {
	if err := l.RemoveDeleted(now); err != nil {
		return 0, err
	}

	defer l.pauseUnlinks()()
	l.startMu.Lock()
	defer l.startMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.writable(); err != nil {
		return 0, err
	}
	n, err := l.deletableSegments(now, highWatermark)
	if err != nil {
		return 0, err
	}
	if n == 0 {
		l.refusedRetention.Store(nil)
		return 0, nil
	}
	v := l.segments.current()
	cfg := l.cfg.Load()
	if n == len(v.segments) {
		// If the disk has no space for a new segment, delete only the closed ones; that frees space.
		if err := l.rollForDeletion(now); err != nil && (l.Err() != nil || n == 1) {
			return 0, err
		} else if err != nil {
			n--
		}
	}
	deletedSegments, _, err = l.dropOldest(n, now+cfg.FileDeleteDelayMillis)
	return deletedSegments, err
}

// RetentionDue reports whether a retention run would delete something.
func (l *Log) RetentionDue(now, highWatermark int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.writable() != nil {
		return false
	}
	n, err := l.deletableSegments(now, highWatermark)
	return n > 0 && err == nil
}

// RetainedStart returns the log start offset that a retention run would leave if all records were committed.
func (l *Log) RetainedStart(now int64) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	v := l.segments.current()
	n, err := l.deletableSegments(now, v.leo)
	if n == 0 || err != nil {
		return v.start
	}
	return max(v.start, v.endOf(n-1))
}

// deletableSegments returns how many of the oldest segments retention may delete. It may be all of them.
func (l *Log) deletableSegments(now, highWatermark int64) (int, error) {
	cfg := l.cfg.Load()
	if !cfg.Delete {
		return l.segmentsBeyond(now, highWatermark, -1, -1)
	}
	maxBytes := cfg.RetentionBytes
	if v := l.segments.current(); maxBytes >= 0 && l.Size() > maxBytes && highWatermark >= v.endOf(0) {
		maxBytes += v.bytesFrom(highWatermark) // records that may still be truncated must not displace committed ones
	}
	return l.segmentsBeyond(now, highWatermark, cfg.RetentionMillis, maxBytes)
}

// segmentsBeyond returns how many of the oldest segments exceed an age or size limit, or lie below the log start
// offset. A negative limit is disabled.
func (l *Log) segmentsBeyond(now, highWatermark, maxMillis, maxBytes int64) (int, error) {
	v := l.segments.current()
	n := 0
	next := func(due func(i int) (bool, error)) error {
		for ; n < len(v.segments); n++ {
			committed := v.endOf(n) <= highWatermark
			emptyActive := n == len(v.segments)-1 && v.size == 0
			if !committed || emptyActive {
				return nil
			}
			ok, err := due(n)
			if err != nil {
				return v.segments[n].readError(err)
			}
			if !ok {
				return nil
			}
		}
		return nil
	}
	if maxMillis >= 0 {
		if err := next(func(i int) (bool, error) {
			largest, err := v.maxTimestampMillis(i)
			// Kafka compares with > and so deletes one millisecond later. kbroker uses >=, because a test that advances the
			// clock by exactly the retention time expects the records to be gone.
			return now-largest >= maxMillis && !v.segments[i].integrity().timesUnverified, err
		}); err != nil {
			return 0, err
		}
	}
	if maxBytes >= 0 && !(l.replica && slices.ContainsFunc(v.segments[v.floor(v.start):], hasDoubtfulSize)) {
		excess := -maxBytes
		for i := n; i < len(v.segments); i++ {
			excess += v.validBytes(i)
		}
		if err := next(func(i int) (bool, error) {
			excess -= v.validBytes(i)
			return excess >= 0, nil
		}); err != nil {
			return 0, err
		}
	}
	err := next(func(i int) (bool, error) {
		return i < len(v.segments)-1 && v.segments[i+1].base <= v.start, nil
	})
	return n, err
}

// hasDoubtfulSize reports whether a segment's size may be that of invalid bytes, until it is verified. A removed file
// hasn't grown, and stays suspect for as long as a full disk has no space to restore it.
func hasDoubtfulSize(s *segment) bool {
	if !s.integrity().suspect {
		return false
	}
	_, err := s.stat(suffixLog)
	return !errors.Is(err, fs.ErrNotExist)
}

// bytesFrom returns the size of the batches from an offset on. A segment that can't be searched counts as a whole.
func (v *view) bytesFrom(offset int64) (bytes int64) {
	if offset >= v.leo {
		return 0
	}
	first := v.floor(offset)
	for i := first; i < len(v.segments); i++ {
		bytes += v.validBytes(i)
	}
	h, err := v.segments[first].acquire()
	if err != nil {
		return bytes
	}
	defer h.unref()
	pos, err := v.segments[first].position(h, v.sizeOf(first), offset)
	if err != nil {
		return bytes
	}
	return max(bytes-pos, 0)
}

// dropOldest deletes the n oldest segments; at least one segment must remain. Their files are removed once the time
// dueMillis is reached. The log start offset advances only after the files have been renamed and the directory synced,
// so a log start offset that a reader has seen survives a crash. While the files are being renamed and synced, readers
// look for the files under both names. The caller holds startMu and mu; mu is released during the syncs.
func (l *Log) dropOldest(n int, dueMillis int64) (segments int, bytes int64, err error) {
	n, release := l.reserveOldest(n)
	defer release()
	if n == 0 {
		return 0, 0, nil
	}
	v := l.segments.current()
	first := v.segments[n].base
	if err := l.secureSnapshotAt(v, n); err != nil {
		return 0, 0, l.fail("deleting a segment", err)
	}
	if err := l.secureEpochsBefore(first); err != nil {
		return 0, 0, l.fail("deleting a segment", err)
	}
	start := l.manifest.Start()
	if first > start.Offset {
		start = manifest.Start{Offset: first}
	}
	l.mu.Unlock()
	err = l.withdraw(v.segments[:n], start)
	l.mu.Lock()
	if err != nil {
		return 0, 0, l.failStop("deleting a segment", err)
	}
	if l.closed {
		return 0, 0, ErrClosed
	}
	kept := first
	for _, s := range v.segments[:n] {
		_, err := s.renameForDeletion()
		if vfs.InUse(err) { // the rest stays below the log start offset until the next run, as after DeleteRecords
			l.refuseRetention(s, err)
			kept = s.base
			break
		}
		if err != nil {
			return 0, 0, l.failStop("deleting a segment", err)
		}
	}
	dirCreated := l.dirCreatedChange
	l.dirUnsynced = true
	l.mu.Unlock()
	if dirCreated > 0 {
		err = l.dataDir.Load().sync(dirCreated)
	}
	if err == nil {
		err = l.fs.SyncDir(l.dir)
	}
	l.mu.Lock()
	if err != nil {
		return 0, 0, l.failStop("deleting a segment", err)
	}
	l.savedStart.namesSynced(kept)
	if l.closed {
		return 0, 0, ErrClosed
	}
	segments, bytes, err = l.publishStart(first, kept, dueMillis)
	if err != nil {
		return segments, bytes, l.fail("deleting a segment", err)
	}
	return segments, bytes, nil
}
