package storage

import (
	"os"

	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// cleanedWriter writes the .cleaned files of the segment that replaces a group of segments. It writes nothing as long
// as the output is identical to the start of the first input segment, so an unchanged segment is never rewritten.
type cleanedWriter struct {
	log      *Log
	dir      string // the log's directory
	base     int64
	source   vfs.File // the .log file of the group's first segment
	buf      []byte
	throttle func(bytes int) error

	file    vfs.File // nil until something has to be written
	index   indexBuilder
	sums    manifest.OffsetSums
	end     int64 // size of the new segment so far, in bytes
	written int64 // bytes already written to file; the rest is in pending
	pending []byte
}

// path returns the name of a file of the segment while it is being written.
func (w *cleanedWriter) path(suffix string) string {
	return w.dir + "/" + offsetFile(w.base, suffix) + suffixCleaned
}

// addUnchanged adds an unchanged batch, which is at position pos of the first input segment.
func (w *cleanedWriter) addUnchanged(b []byte, h *batch.Header, pos int64) error {
	if w.file == nil && pos == w.end {
		w.record(h, len(b))
		return nil
	}
	return w.add(b, h)
}

// add adds a batch. h must contain the batch's offsets and timestamp.
func (w *cleanedWriter) add(b []byte, h *batch.Header) error {
	if err := w.createFile(); err != nil {
		return err
	}
	w.record(h, len(b))
	if len(w.pending)+len(b) > cap(w.pending) {
		if err := w.flush(); err != nil {
			return err
		}
		if len(b) > cap(w.pending) {
			return w.write(b)
		}
	}
	w.pending = append(w.pending, b...)
	return nil
}

// record accounts for the next batch of the new segment.
func (w *cleanedWriter) record(h *batch.Header, size int) {
	w.index.add(h.LastOffset(), IndexedTime(h), int32(w.end), size)
	w.sums.Add(h.BaseOffset, w.end)
	w.end += int64(size)
}

// createFile creates the .log file if it doesn't exist yet, and copies into it the batches that addUnchanged has
// accepted without writing them.
func (w *cleanedWriter) createFile() error {
	if w.file != nil {
		return nil
	}
	f, err := w.log.fs.Open(w.path(suffixLog), os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}
	w.file = f
	for w.written < w.end {
		b := w.buf[:min(int64(cap(w.buf)), w.end-w.written)]
		if err := w.throttle(len(b)); err != nil {
			return err
		}
		if err := vfs.ReadFull(w.source, b, w.written); err != nil {
			return err
		}
		if err := w.write(b); err != nil {
			return err
		}
	}
	w.pending = w.buf[:0]
	return nil
}

func (w *cleanedWriter) flush() error {
	if len(w.pending) == 0 {
		return nil
	}
	err := w.write(w.pending)
	w.pending = w.pending[:0]
	return err
}

func (w *cleanedWriter) write(b []byte) error {
	if err := w.throttle(len(b)); err != nil {
		return err
	}
	if _, err := w.file.WriteAt(b, w.written); err != nil {
		return err
	}
	w.written += int64(len(b))
	return nil
}

// finish makes the segment and its indexes durable. withTxns is true if an input segment had a transaction index, in
// which case the new segment also gets one.
func (w *cleanedWriter) finish(txns []AbortedTxn, withTxns bool) (*segment, error) {
	if err := w.createFile(); err != nil { // the file must exist, even if no batch was retained
		return nil, err
	}
	if err := w.flush(); err != nil {
		return nil, err
	}
	if err := w.file.Sync(); err != nil {
		return nil, err
	}
	w.index.seal()
	x := w.index.index()
	files := []struct {
		suffix string
		b      []byte
	}{{suffixIndex, appendOffsetEntries(nil, x.offTail)}, {suffixTimes, appendTimeEntries(nil, x.timeTail)},
		{suffixTxns, appendTxnEntries(nil, txns)}}
	h := &handle{log: w.file}
	indexBytes := int64(0)
	for _, c := range files {
		if c.suffix == suffixTxns && !withTxns {
			continue
		}
		f, err := w.log.fs.Open(w.path(c.suffix), os.O_RDWR|os.O_CREATE|os.O_TRUNC)
		if err != nil {
			return nil, err
		}
		if len(c.b) > 0 {
			_, err = f.WriteAt(c.b, 0)
		}
		if err == nil {
			err = f.Sync()
		}
		indexBytes += int64(len(c.b))
		switch c.suffix {
		case suffixIndex:
			h.index = f
		case suffixTimes:
			h.times = f
		default:
			_ = f.Close() // the file is already synced, so a failed Close loses no data
		}
		if err != nil {
			return nil, err
		}
	}
	s := newSegment(w.log, w.base)
	s.size.Store(w.end)
	s.sums = w.sums
	s.txns.known.Store(noTxns.with(txns))
	maxTime := w.index.maxTime
	s.maxTime.Store(&maxTime)
	s.index.Store(x.written())
	s.setHandle(h)
	s.indexBytesPlusOne.Store(indexBytes + 1)
	w.file = nil
	return s, nil
}

// discard closes and removes all files that were written.
func (w *cleanedWriter) discard(s *segment) {
	if s != nil {
		if h := s.handle.Load(); h != nil {
			h.unref()
		}
	}
	if w.file != nil {
		_ = w.file.Close() // an error doesn't matter, because the file is about to be removed
	}
	for _, suffix := range []string{suffixLog, suffixIndex, suffixTimes, suffixTxns} {
		for _, end := range []string{suffixCleaned, suffixSwap} {
			// If the removal fails, the next startup removes the file.
			_ = w.log.fs.Remove(w.dir + "/" + offsetFile(w.base, suffix) + end)
		}
	}
}
