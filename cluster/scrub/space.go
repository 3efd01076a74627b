package scrub

import "github.com/kbroker/kbroker/storage"

// ampleFreeShare: a disk with this part of its capacity free isn't about to be full.
const ampleFreeShare = 5

// Space is a limit on the size of logs, such as a file system or the disk budget, in bytes.
type Space struct{ Capacity, Free int64 }

// refilledBy reports whether restoring deleted bytes would take back most of the space that their deletion has freed.
func (s Space) refilledBy(bytes int64) bool {
	return s.Free-bytes < min(bytes, s.Capacity/ampleFreeShare)
}

// wouldRefill reports whether a log's files were deleted, and restoring those of all logs would fill the disk again.
func (s *Scrubber) wouldRefill(l *storage.Log) bool {
	_, own := l.Losses().Absent()
	for _, space := range s.cfg.Space(l) {
		if own > 0 && space.refilledBy(max(own, s.absentBytes.Load())) {
			return true
		}
	}
	return false
}

// countAbsentBytes updates how many bytes the pending repairs would add to this broker's logs.
func (s *Scrubber) countAbsentBytes() {
	total := int64(0)
	for _, l := range s.openLogs {
		if l.NeedsRepair() {
			_, bytes := l.Losses().Absent()
			total += bytes
		}
	}
	s.absentBytes.Store(total)
}
