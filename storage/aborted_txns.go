package storage

import (
	"errors"
	"fmt"
	"slices"
	"sort"
)

// AbortedTxns lists the aborted transactions that overlap the offset range [from, upTo), in the order of their markers,
// like Kafka's UnifiedLog.collectAbortedTransactions. ErrOffsetOutOfRange means that the segment that held the start of
// the range has been deleted, along with its transaction index. A caller that has read records from that segment must
// not deliver them, because it can't tell which of them were aborted. The call may replay a segment: see
// AbortedTxnsPending.
func (l *Log) AbortedTxns(from, upTo int64) ([]AbortedTxn, error) {
	txns, err := l.abortedTxns(from, upTo)
	if errors.Is(err, errTxnIndexCorrupt) {
		l.mu.Lock()
		err = l.rebuildTxnIndexes(err)
		l.mu.Unlock()
		if err != nil {
			return nil, err
		}
		txns, err = l.abortedTxns(from, upTo)
	}
	if err == nil {
		txns, err = l.addSurvivingTxns(txns, OffsetRange{Start: from, End: upTo})
	}
	if err == nil && from < l.segments.current().segments[0].base {
		return nil, fmt.Errorf("%w: offset %d is below the first segment of %s", ErrOffsetOutOfRange, from, l.name)
	}
	return txns, err
}

func (l *Log) abortedTxns(from, upTo int64) ([]AbortedTxn, error) {
	for {
		found, changed, err := l.collectAborted(from, upTo)
		if !changed {
			return found, err
		}
		if err := l.Err(); err != nil { // a truncation failed halfway, so the view won't change any more
			return nil, err
		}
	}
}

// collectAborted makes one attempt to collect the aborted transactions. changed is true if a segment or its index was
// replaced concurrently, in which case the caller must retry.
func (l *Log) collectAborted(from, upTo int64) (found []AbortedTxn, changed bool, err error) {
	search := abortedSearch{from: from, upTo: upTo, found: []AbortedTxn{}}
	everDamaged := l.integrity.everDamaged.Load()
	if !l.hasAborted.Load() && !everDamaged {
		return search.found, false, nil
	}

	l.mu.Lock()
	v := l.segments.current()
	if l.txnSegments == nil {
		l.txnSegments = &txnSegments{}
	}
	segments := l.txnSegments.of(v)
	l.mu.Unlock()

	// A transaction's entry is in the segment of its marker, which may be any later one. The search fails if it reaches
	// a segment whose index was derived while batches were missing.
	rest := v.segments[v.floor(from):]
	var firstStale *segment
	if everDamaged {
		if i := slices.IndexFunc(rest, hasStaleState); i >= 0 {
			firstStale = rest[i]
		}
	}

	first := sort.Search(len(segments), func(i int) bool { return segments[i].base >= rest[0].base })
	for _, s := range segments[first:] {
		if firstStale != nil && s.base >= firstStale.base {
			break
		}
		if changed, err := search.addSegment(s); changed || err != nil {
			return nil, changed, err
		}
		if search.complete {
			return search.found, false, nil
		}
	}
	if firstStale != nil {
		return nil, false, fmt.Errorf("%w: the aborted transactions in segment %d of %s are unknown", ErrDamaged,
			firstStale.base, l.name)
	}
	return search.found, false, nil
}

// txnSegments caches which segments of a log may have aborted transactions. It is guarded by Log.mu.
type txnSegments struct{ all, selected []*segment }

// of returns those segments of a view. They always include the active one.
func (c *txnSegments) of(v *view) []*segment {
	if len(c.all) == len(v.segments) && &c.all[0] == &v.segments[0] { // the list of a view is never modified
		return c.selected
	}
	*c = txnSegments{all: v.segments}
	for _, s := range v.segments {
		if known := s.txns.known.Load(); known == nil || known.Entries > 0 || len(s.txns.tail) > 0 || s == v.active() {
			c.selected = append(c.selected, s)
		}
	}
	return c.selected
}

// abortedSearch collects the aborted transactions that overlap a range of offsets.
type abortedSearch struct {
	from, upTo int64
	found      []AbortedTxn
	// complete is true once an entry has shown that no later transaction started below upTo.
	complete bool
}

func (a *abortedSearch) add(t AbortedTxn) {
	if !a.complete && t.LastOffset >= a.from && t.FirstOffset < a.upTo {
		a.found = append(a.found, t)
	}
	a.complete = a.complete || t.LastStableOffset >= a.upTo
}

// addSegment searches a segment's transaction index. changed is as for collectAborted.
func (a *abortedSearch) addSegment(s *segment) (changed bool, err error) {
	if s.txns.known.Load() == nil {
		if _, err := s.readTxns(); err != nil {
			return s.deleted.Load(), err
		}
	}
	known, tail := s.txnsSnapshot()
	if known == nil { // a replacement of the file has failed in the meantime
		return true, nil
	}
	if swapped := s.txns.swapped.Load(); swapped != nil {
		tail = *swapped
	} else if err = a.addFile(s, known); err != nil {
		current, _ := s.txnsSnapshot()
		changed = current != known
	}
	for _, t := range tail {
		a.add(t)
	}
	if err != nil && s.renamingForDeletion.Load() { // on a full disk, the file is removed at once
		err = fmt.Errorf("%w: segment %d of %s is being deleted", ErrOffsetOutOfRange, s.base, s.log.name)
	}
	return changed || s.deleted.Load(), err
}

// txnsSnapshot returns a consistent state of the transaction index. It waits until the file isn't being replaced.
func (s *segment) txnsSnapshot() (*txnSummary, []AbortedTxn) {
	s.log.mu.Lock()
	defer s.log.mu.Unlock()
	return s.txns.known.Load(), s.txns.tail
}

// addFile reads only those pages of the index file that may have a match.
func (a *abortedSearch) addFile(s *segment, known *txnSummary) error {
	first := sort.Search(known.numPages(), func(i int) bool { return known.page(i).lastOffset >= a.from })
	for i := first; i < known.numPages() && !a.complete; i++ {
		page := known.page(i)
		if page.minFirstOffset >= a.upTo {
			a.complete = page.maxStableOffset >= a.upTo
			continue
		}
		b, err := s.readTxnPage(i, page)
		if err != nil {
			return err
		}
		for entry := range slices.Chunk(b, txnEntrySize) {
			t, _ := DecodeTxnIndexEntry(entry)
			a.add(t)
		}
	}
	return nil
}
