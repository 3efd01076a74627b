package storage

import (
	"errors"
	"io/fs"

	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// updateManifest adds the closed segments that end at or below durableEnd, and stores the current damage. If the disk
// is full, it leaves that to the next sync. The caller holds syncMu.
func (l *Log) updateManifest(durableEnd int64) error {
	m := l.manifest
	if !m.Pending() {
		return nil
	}
	m.SetPending(false)
	v := l.segments.current()
	var err error
	for i := 0; i < len(v.segments)-1 && err == nil; i++ {
		switch s := v.segments[i]; {
		case s.listing.Withdrawn():
		case v.endOf(i) > durableEnd || s.durability.dirty.Load():
			m.SetPending(true)
		default:
			err = s.listAsDurable(v.endOf(i))
		}
	}
	if err == nil {
		err = m.Flush()
	}
	if err == nil {
		return nil
	}
	m.MarkChanged()
	if vfs.OutOfSpace(vfs.PlainNoSpace(err)) || vfs.Unavailable(err) {
		return nil
	}
	return l.fail("writing the segment manifest", err)
}

// listAsDurable lists a synced segment that ends at offset end.
func (s *segment) listAsDurable(end int64) error {
	if err := s.syncTimeIndex(); err != nil || s.listing.Durable() {
		return err
	}
	e, err := s.newManifestEntry(end)
	if err == nil {
		s.log.manifest.Add(&s.listing, e)
	}
	return err
}

// listAsUnsynced lists a segment that was just closed at offset end. After a failure, the next sync lists it.
func (s *segment) listAsUnsynced(end int64) {
	m := s.log.manifest
	m.SetPending(true)
	if !m.ListsUnsynced() {
		return
	}
	if e, err := s.newManifestEntry(end); err == nil {
		m.AddUnsynced(&s.listing, e)
	}
}

// newManifestEntry describes a closed segment that ends at offset end.
func (s *segment) newManifestEntry(end int64) (manifest.Entry, error) {
	e := manifest.Entry{Start: s.base, End: end, Bytes: s.size.Load(), Sums: s.sumsForManifest()}
	switch info, err := s.stat(suffixLog); {
	case err == nil:
		e.ModifiedNanos = info.ModTime().UnixNano()
		e.MaxTimestamp = s.writtenMillis.Load()
	case !errors.Is(err, fs.ErrNotExist): // a file that was removed belongs in the manifest all the more
		return e, err
	}
	if latest := s.maxTime.Load(); latest != nil && latest.timestamp >= 0 {
		e.MaxTimestamp = latest.timestamp
		e.ExactTime = true
	}
	var err error
	e.Txns, err = s.checksumTxns()
	return e, err
}

// amendEntry changes the segment's entry in the manifest, if it has one.
func (s *segment) amendEntry(change func(*manifest.Entry)) { s.log.manifest.Amend(&s.listing, change) }

// KnownDamage implements manifest.Segment.
func (s *segment) KnownDamage() manifest.Damage {
	d := manifest.Damage{StaleState: s.integrity().staleState}
	for _, r := range s.holeOffsets() {
		d.Missing = append(d.Missing, manifest.Range(r))
	}
	return d
}

func listingsOf(segments []*segment) (listings []*manifest.Listing) {
	for _, s := range segments {
		listings = append(listings, &s.listing)
	}
	return listings
}

// withdraw durably removes segments from the manifest before they are deleted or truncated, and stores a log start
// offset. It needs no disk space. The caller holds startMu.
func (l *Log) withdraw(segments []*segment, start manifest.Start) error {
	if len(l.segments.current().segments) == 1 && start == l.manifest.Start() {
		return nil // the active segment is never listed
	}
	return l.manifest.Withdraw(listingsOf(segments), start)
}
