package storage

import "slices"

// hasLostEnd reports whether a last segment with the given offsets lacks durable records that must count as damage.
func (l *Log) hasLostEnd(last OffsetRange, o *OpenOptions) bool {
	return o.OnlyCopy && !l.manifest.Disabled() && last.End < o.RecoveryPoint &&
		o.RecoveryPoint-last.Start <= MaxRelativeOffset
}

// markLostEnd extends a log that is being opened to the given end offset, and reports the added offsets as damage.
func markLostEnd(v *view, end int64) {
	s := v.active()
	size := s.size.Load()
	s.reportDamage(append(slices.Clone(s.badExtents()),
		badExtent{OffsetRange: OffsetRange{Start: v.leo, End: end}, pos: size, end: size}))
	s.markStaleState()
	v.leo = end
}

// listLostEnd adds the active segment to the manifest. That must precede its roll, because the lost offsets would look
// like an ordinary gap after a crash.
func (l *Log) listLostEnd(v *view) error {
	e, err := v.active().newManifestEntry(v.leo)
	if err != nil {
		return err
	}
	l.manifest.Add(&v.active().listing, e)
	return l.manifest.Store()
}
