package storage

import (
	"os"

	"github.com/kbroker/kbroker/internal/base/held"
)

// startWithoutDir starts an empty log whose directory doesn't exist. The first write creates the directory (see
// createDir), so thousands of new partitions cause no disk I/O until they are used.
func (l *Log) startWithoutDir(now int64) {
	s := newSegment(l, 0)
	s.createdMillis = now
	s.setEmpty()
	l.producers.reset(0)
	l.dirMissing.Store(true)
	l.view.Store(&view{segments: []*segment{s}})
}

// createDir creates the directory and files of a log that was opened without them. If it fails, the next call retries
// all steps. The caller holds mu.
func (l *Log) createDir() error {
	held.Check(&l.mu)
	if !l.dirMissing.Load() {
		return nil
	}
	err := l.fs.MkdirAll(l.dir)
	if err == nil {
		err = l.checkTopicID(l.id, TopicID{}, false)
	}
	if err == nil {
		_, err = l.view.Load().active().open(os.O_RDWR | os.O_CREATE | os.O_TRUNC)
	}
	if err != nil {
		return l.fail("creating the partition directory", err)
	}
	l.dirCreatedChange, l.dirUnsynced = l.dataDir.Load().changed(), true
	l.dirMissing.Store(false)
	return nil
}

// HasDir reports whether the log's directory exists. It is false until the first write if OpenOptions.LazyDir was
// set.
func (l *Log) HasDir() bool { return !l.dirMissing.Load() }
