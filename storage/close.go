package storage

import (
	"errors"

	"github.com/kbroker/kbroker/internal/base/held"
)

// Close syncs the log, and writes the indexes, leader epochs and producer snapshot that the next startup needs in order
// to skip recovery. Each file is closed once its readers have finished. If the log is offline, Close closes it and
// returns the error that took it offline. Further calls do nothing.
func (l *Log) Close(now int64) error {
	err := l.close(now)
	l.awaitCleaning()
	return err
}

// awaitCleaning waits until a running compaction has noticed that the log is closed, after which nothing writes to the
// directory. A compaction that starts later finds the log closed and does nothing.
func (l *Log) awaitCleaning() {
	if ended := l.cleaning.Load(); ended != nil {
		<-*ended
	}
}

func (l *Log) close(now int64) error {
	l.unlinkMu.Lock()
	defer l.unlinkMu.Unlock()
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	err := l.closeClean(now)
	if errors.Is(err, ErrFileUnavailable) {
		l.Stop(err) // the log needs recovery, so its directory must not be marked as cleanly closed
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closeFiles()
	return err
}

func (l *Log) closeClean(now int64) error {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		return nil
	}
	err := l.Err()
	if err == nil {
		v := l.segments.current()
		active := v.active()
		l.needsTruncation = l.needsTruncation || active.padding.end > 0
		if err = l.truncateFailedAppend(); err == nil {
			err = active.flushIndexes(v.size > 0)
		}
		if err == nil && (l.epochs.stored != nil || !l.epochs.idle) { // an empty log needs no epoch checkpoint
			err = l.epochs.save(l.fs)
		}
		if err == nil {
			err = l.saveSnapshot()
		}
		if err == nil {
			err = l.checksumActiveTxns(v.leo)
		}
		if err != nil {
			err = l.fail("closing", err)
		}
	}
	l.mu.Unlock()
	if err != nil {
		return err
	}
	return l.sync(allSegments)
}

// closeFiles closes the log without writing anything. The caller holds mu.
func (l *Log) closeFiles() {
	held.Check(&l.mu)
	l.closed = true
	l.shutDown.Store(true)
	for _, s := range l.segments.current().segments {
		s.release()
	}
}

// Discard closes the log without flushing it. After Discard returns, the log writes no more files, so its directory can
// be renamed.
func (l *Log) Discard() {
	defer l.awaitCleaning()
	l.unlinkMu.Lock()
	defer l.unlinkMu.Unlock()
	l.startMu.Lock()
	defer l.startMu.Unlock()
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closeFiles()
}
