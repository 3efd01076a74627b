package scrub

import (
	"slices"
	"time"

	"github.com/kbroker/kbroker/storage"
)

// ampleFreeShare: a disk with this part of its capacity free isn't about to be full.
const ampleFreeShare = 5

// Space is a limit on the size of logs, such as a file system or the disk budget, in bytes.
type Space struct{ Capacity, Free int64 }

// refilledBy reports whether restoring deleted bytes would take back most of the space that their deletion has freed.
func (s Space) refilledBy(bytes int64) bool {
	return s.Free-bytes < min(bytes, s.Capacity/ampleFreeShare)
}

// absentBytes is how much the pending repairs would add to this broker's logs.
type absentBytes struct {
	total     int64
	countedAt time.Time
}

// wouldRefill reports whether a log's files were deleted, and restoring those of all logs would fill the disk again.
// The caller holds repairMu.
func (s *Scrubber) wouldRefill(l *storage.Log) bool {
	_, own := l.Integrity().Absent()
	if own == 0 {
		return false
	}
	if s.cfg.Clock.Now().Sub(s.absent.countedAt) >= tick {
		if s.cfg.MeasureSpace != nil {
			s.cfg.MeasureSpace()
		}
		s.absent.total = 0
		for _, other := range s.openLogs {
			if other.Integrity().NeedsRepair() {
				_, bytes := other.Integrity().Absent()
				s.absent.total += bytes
			}
		}
		s.absent.countedAt = s.cfg.Clock.Now()
	}
	return slices.ContainsFunc(s.cfg.Space(l), func(space Space) bool {
		return space.refilledBy(max(own, s.absent.total))
	})
}
