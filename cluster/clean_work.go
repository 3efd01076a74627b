package cluster

import (
	"github.com/kbroker/kbroker/cluster/diskbudget"
	"github.com/kbroker/kbroker/storage"
)

// cleanState is what decides whether a log is compacted, apart from the pressure on its space.
type cleanState struct {
	storage.CleanState
	// minDirtyRatio is min.cleanable.dirty.ratio, and keepDeletions is replica.Partition.KeepsDeletions.
	minDirtyRatio float64
	keepDeletions bool
	// backingOff is set within log.cleaner.backoff.ms of the log's latest compaction.
	backingOff bool
}

// cleanWork is the part of a log that the cleaner has to compact.
type cleanWork int8

const (
	cleanNothing cleanWork = iota
	// cleanExpired is the clean section, for its expired tombstones and markers.
	cleanExpired
	// cleanDirty is the whole log.
	cleanDirty
)

func (s cleanState) work(p pressure) cleanWork {
	// An early roll must not remove replaced values that a consumer or a restore would find with more room. Segments that
	// are smaller than any early roll were closed for another reason.
	waitsForFullSegment := s.RolledEarly && s.CleanableBytes >= diskbudget.MinRollBytes
	ratio := s.minDirtyRatio
	switch {
	case p.urgent:
		ratio = 0
	case waitsForFullSegment:
		ratio = 1
	}

	switch {
	case s.Due(ratio):
		return cleanDirty
	case p.short && s.HasExpired && !s.keepDeletions && !s.backingOff:
		return cleanExpired
	}
	return cleanNothing
}
