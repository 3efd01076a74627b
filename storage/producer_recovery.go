package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage/vfs"
)

// loadSnapshot restores the producer state from the latest usable snapshot at or below end.
func (l *Log) loadSnapshot(v *view, end, now int64) {
	l.producers.load(l.fs, l.dir, v.segments[0].base, end, now, func(offset int64, err error) {
		l.logger.Warn("ignoring an unusable producer snapshot; rebuilding the producer state from the log",
			"partition", l.name, "offset", offset, "cause", err)
	})
}

// replayProducers brings the producer state up to the log end offset, by applying the batches that the state doesn't
// include yet.
func (l *Log) replayProducers(v *view, now int64, aborted func(s *segment, t AbortedTxn)) error {
	p := &l.producers
	if p.end >= v.leo {
		p.end = v.leo
		return nil
	}
	markReplayOverDamage(v, p.end)
	err := l.replayLocked(p, v, now, aborted)
	p.end = v.leo
	return err
}

func replayInto(l *Log, p *producerState, v *view, now int64, aborted func(s *segment, t AbortedTxn)) error {
	return replayUnless(neverCanceled, l, p, v, now, aborted)
}

// replayLocked is replayInto for a caller that holds mu, and may therefore be a truncation.
func (l *Log) replayLocked(p *producerState, v *view, now int64, aborted func(s *segment, t AbortedTxn)) error {
	eachBatch := func() (canceled bool) {
		l.reportProgress()
		return false
	}
	return replayUnless(eachBatch, l, p, v, now, aborted)
}

func neverCanceled() bool { return false }

// replayUnless is like replayInto, but returns ErrClosed once canceled returns true. It calls that for each batch.
func replayUnless(canceled func() bool, l *Log, p *producerState, v *view, now int64,
	aborted func(s *segment, t AbortedTxn)) error {
	from := p.end
	buf := scanBuffers.Get().(*[scanBuffer]byte)
	defer scanBuffers.Put(buf)
	for i := v.floor(from); i < len(v.segments); i++ {
		s := v.segments[i]
		next := s.base
		err := v.walkSegment(i, from, func(w *walker) error {
			if canceled() {
				return ErrClosed
			}
			h := &w.header
			if err := s.verifyReplayed(w, buf[:]); err != nil {
				return err
			}
			// As a transaction's start, a wrong offset would hide all open transactions, or abort committed ones.
			if l.replica && (h.BaseOffset >= v.endOf(i) || h.BaseOffset < next) {
				return fmt.Errorf("%w: base offset %d is out of place", ErrInvalidBatch, h.BaseOffset)
			}
			next = h.NextOffset()
			if h.BaseOffset < from {
				return nil
			}
			var m *marker
			if h.IsControl() && w.size <= maxControlBatch {
				b, err := w.batch()
				if err != nil {
					return err
				}
				if parsed, ok := parseMarker(b); ok {
					m = &parsed
				}
			}
			done, lastStable, ok := p.apply(now, h, m)
			if ok && done.aborted {
				aborted(s, AbortedTxn{ProducerID: done.producerID, FirstOffset: done.first, LastOffset: done.last,
					LastStableOffset: lastStable})
			}
			return nil
		})
		if isBadData(err) {
			s.markSuspect()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// verifyReplayed checks the current batch if it may have been corrupted while the broker was down. State derived from
// a corrupt header would outlast the batch's repair. Recovery has checked the batches that aren't durable yet.
func (s *segment) verifyReplayed(w *walker, buf []byte) error {
	if w.pos >= s.integrity().unverifiedBytes || w.header.BaseOffset >= s.log.durable.Load() {
		return nil
	}
	ok, err := w.validCRC(buf)
	if err == nil && !ok {
		return fmt.Errorf("%w: wrong checksum at position %d", ErrInvalidBatch, w.pos)
	}
	return err
}

// trimTxnIndexes removes the entries of transactions that ended at or after offset end.
func (v *view) trimTxnIndexes(end int64) error {
	for i, s := range v.segments {
		if i < len(v.segments)-1 && v.segments[i+1].base <= end {
			continue
		}
		txns, err := s.readTxns()
		if err != nil {
			return err
		}
		keep := len(txns)
		for keep > 0 && txns[keep-1].LastOffset >= end {
			keep--
		}
		if keep == len(txns) {
			continue
		}
		err = s.replaceTxns(txns[:keep])
		if vfs.OutOfSpace(err) {
			err = s.truncateTxnFile(txns[:keep])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// replaceTxns replaces a segment's transaction index atomically. A partially written index would lose aborted
// transactions, because recovery doesn't reread batches below the recovery point.
func (s *segment) replaceTxns(txns []AbortedTxn) error {
	s.txns.tail = nil
	// The file is synced below, but its directory isn't. Mark the index as unsynced, so that the next sync of the log also
	// syncs the directory.
	s.txns.unsynced = len(txns) > 0
	s.setTxnChecksum(txns)
	known := s.txns.known.Swap(noTxns) // meanwhile, readers accept either file
	err := s.writeTxnFile(txns)
	if err == nil {
		s.setKnownTxns(txns)
	} else {
		s.txns.known.Store(known)
	}
	return err
}

// truncateTxnFile keeps the given first entries of the segment's index file. It needs no disk space.
func (s *segment) truncateTxnFile(kept []AbortedTxn) error {
	f, err := s.openFile(suffixTxns, os.O_RDWR)
	if err != nil {
		return err
	}
	s.setKnownTxns(kept)
	return errors.Join(truncateDurably(f, int64(len(kept))*txnEntrySize), f.Close())
}

func (s *segment) writeTxnFile(txns []AbortedTxn) error {
	if len(txns) == 0 {
		err := s.log.fs.Remove(s.path(suffixTxns))
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	}
	return vfs.WriteFile(s.log.fs, s.path(suffixTxns), appendTxnEntries(nil, txns), true)
}

// rebuildTxnIndexes rebuilds all transaction indexes from the log. A corrupt index file stays in place until its
// replacement is written. If it were removed first, it would look like a segment without aborted transactions after a
// crash. The caller holds mu.
func (l *Log) rebuildTxnIndexes(cause error) error {
	held.Check(&l.mu)
	l.logger.Warn("rebuilding the transaction indexes from the log", "partition", l.name, "cause", cause)
	v := l.segments.current()
	p := &producerState{tp: l.tp, maxProducers: MaxRelativeOffset}
	p.reset(v.segments[0].base)
	markReplayOverDamage(v, p.end)
	found := map[*segment][]AbortedTxn{}
	if err := l.replayLocked(p, v, 0, func(s *segment, t AbortedTxn) { found[s] = append(found[s], t) }); err != nil {
		return err
	}
	for _, s := range v.segments {
		if err := s.replaceTxns(found[s]); err != nil {
			return err
		}
	}
	l.dirUnsynced = true
	return nil
}
