package scrub

import (
	"context"
	"errors"
	"fmt"

	"github.com/kbroker/kbroker/storage"
)

// errOnlyOutOfSync means that a copy has doubtful offsets, but may have diverged or missed their deletion.
var errOnlyOutOfSync = errors.New("it has them, but is not in sync")

func hasDoubtfulStart(r Replica, _ *storage.Log) bool {
	return !r.DoubtfulOffsets().Empty()
}

// verifyStart asks the other copies for a replica's DoubtfulOffsets. They become damage if an in-sync copy has them,
// and count as deleted if no copy does. An error means that they stay in doubt.
func (s *Scrubber) verifyStart(ctx context.Context, r Replica, l *storage.Log) error {
	doubtful := r.DoubtfulOffsets()
	if doubtful.Empty() {
		return nil
	}
	start := doubtful.End
	var undecided error
	for _, source := range s.cfg.Sources(r) {
		found, err := source.Read(ctx, doubtful)
		switch {
		case err != nil:
			undecided = sourceError(source, err)
		case found.Covers.Empty():
		case source.InSync:
			start = min(start, found.Covers.Start)
		default:
			undecided = sourceError(source, errOnlyOutOfSync)
		}
	}
	if undecided != nil && start == doubtful.End {
		return fmt.Errorf("its log may have lost offsets %v, which couldn't be compared with %w", doubtful, undecided)
	}
	if r.DoubtfulOffsets() != doubtful { // the log was reset, or more was uploaded
		return s.verifyStart(ctx, r, l)
	}
	return l.CompareStart(start)
}
