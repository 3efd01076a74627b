package storage

import (
	"fmt"
	"os"
	"strings"

	"github.com/kbroker/kbroker/internal/base/held"
)

// createDir creates the directory and files of a log that was opened without them. If it fails, the next call retries
// all steps. The caller holds mu.
func (l *Log) createDir() error {
	held.Check(&l.mu)
	if !l.dirMissing.Load() {
		return nil
	}
	if l.dataDir.Load().Vacating(l.dir) {
		return fmt.Errorf("%w: %s still has files of a deleted partition", ErrFileUnavailable, l.dir)
	}
	err := l.fs.MkdirAll(l.dir)
	if err == nil {
		err = l.checkNoSegments()
	}
	if err == nil {
		err = l.checkTopicID(l.id, TopicID{}, false)
	}
	if err == nil {
		_, err = l.segments.current().active().open(os.O_RDWR | os.O_CREATE | os.O_EXCL)
	}
	if err != nil {
		return l.fail("creating the partition directory", err)
	}
	l.dirCreatedChange, l.dirUnsynced = l.dataDir.Load().changed(), true
	l.dirMissing.Store(false)
	return nil
}

// checkNoSegments fails if the directory of a log that has never been written has a segment, which can only be another
// log's. A failed createDir leaves none, because it creates the segment last.
func (l *Log) checkNoSegments() error {
	entries, err := l.fs.ReadDir(l.dir)
	for _, e := range entries {
		if _, suffix, ok := SplitFileName(strings.TrimSuffix(e.Name(), suffixSwap)); ok && suffix == suffixLog {
			return fmt.Errorf("%w: %s already has the segment %s of another log", ErrInconsistentTopicID, l.dir, e.Name())
		}
	}
	return err
}

// SetVacating sets whether a partition directory still has files of a deleted partition, which will be moved away. A
// new log can't create its files there meanwhile.
func (h *DataDir) SetVacating(dir string, vacating bool) {
	h.vacatingMu.Lock()
	defer h.vacatingMu.Unlock()
	if vacating {
		h.vacating[strings.ToLower(dir)] = true
	} else {
		delete(h.vacating, strings.ToLower(dir))
	}
}

// Vacating returns the value that SetVacating has set. It ignores case, as the file system may.
func (h *DataDir) Vacating(dir string) bool {
	h.vacatingMu.Lock()
	defer h.vacatingMu.Unlock()
	return h.vacating[strings.ToLower(dir)]
}

// HasDir reports whether the log's directory exists. It is false until the first write if OpenOptions.LazyDir was
// set.
func (l *Log) HasDir() bool { return !l.dirMissing.Load() }
