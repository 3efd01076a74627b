package backup

import (
	"context"
	"slices"

	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/storage"
)

// storedLog reads one partition of a backup by offset. Unlike a restore, it returns only the original batches.
type storedLog struct {
	store     objectstore.Store
	partition *partition
	// loaded has the batches of the chunk that was read last, whose file name is loadedName.
	loaded     []byte
	loadedName string
}

func (s *storedLog) offsets() storage.OffsetRange {
	return storage.OffsetRange{Start: s.partition.Start, End: s.partition.End}
}

// read is like storage.Log.ReadIntact.
func (s *storedLog) read(ctx context.Context, wanted storage.OffsetRange, maxBytes int) (storage.IntactRecords, error) {
	covers := s.firstCovered(wanted)
	if covers.Empty() {
		return storage.IntactRecords{}, nil
	}
	// The manifest doesn't record which tombstones were removed, but compaction has removed none beyond Cleaned.
	found := storage.IntactRecords{Covers: covers, DeletionsRemovedBelow: s.partition.Cleaned}
	i := slices.IndexFunc(s.partition.Chunks, func(c chunk) bool { return c.End > covers.Start })
	if i < 0 {
		return found, nil
	}
	batches, err := s.load(ctx, s.partition.Chunks[i])
	if err != nil {
		return storage.IntactRecords{}, err
	}

	for h, b := range eachBatch(batches) {
		if h.NextOffset() <= covers.Start {
			continue
		}
		if h.BaseOffset >= covers.End {
			found.Covers.End = covers.End // compaction has left a gap up to there
			break
		}
		found.Records = append(found.Records, b...)
		found.Covers.End = min(covers.End, h.NextOffset())
		if len(found.Records) >= maxBytes {
			break
		}
	}
	return found, nil
}

// firstCovered returns the first part of the wanted offsets for which the backup has all records. It may be empty.
func (s *storedLog) firstCovered(wanted storage.OffsetRange) storage.OffsetRange {
	var holes storage.OffsetSet
	for _, h := range s.partition.Holes {
		holes.Add(storage.OffsetRange{Start: h.Start, End: h.End})
	}
	return holes.FirstOutside(wanted.Intersect(s.offsets()))
}

func (s *storedLog) load(ctx context.Context, c chunk) ([]byte, error) {
	if s.loadedName != c.name() {
		batches, err := c.load(ctx, s.store)
		if err != nil {
			return nil, err
		}
		s.loaded, s.loadedName = batches, c.name()
	}
	return s.loaded, nil
}
