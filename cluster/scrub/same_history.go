package scrub

import (
	"context"
	"errors"
	"fmt"

	"github.com/kbroker/kbroker/storage"
)

// A replica belongs to its partition's history, but a backup may not: it can be of a deleted topic with the same name,
// or of a copy of the cluster that has since received other records.

var (
	errOtherTopic = errors.New("it is of another topic with the same name")
	errOutdated   = errors.New("compaction has since removed tombstones or transaction markers that it lacks, so " +
		"deleted or aborted records could return")
)

// checkSameHistory returns an error unless a backup with the given offsets fits a log on both sides of its damage.
func checkSameHistory(ctx context.Context, l *storage.Log, backup Source, offsets storage.OffsetRange) error {
	if l.DeletionsRemovedBelow() > offsets.End {
		return errOutdated
	}
	for _, damaged := range l.Integrity().Damaged() {
		if !reachesBackup(damaged, offsets) {
			continue
		}
		before := storage.OffsetRange{Start: damaged.Start - 1, End: damaged.Start}
		// A later leader may have continued a log that had lost its end, so its batches say nothing about the damage.
		epochEnd := l.EndOffsetForEpoch(l.EpochOf(damaged.End - 1)).EndOffset
		after := storage.OffsetRange{Start: damaged.End, End: offsets.End}
		if epochEnd >= damaged.End {
			after.End = min(after.End, epochEnd)
		}
		for _, side := range []storage.OffsetRange{before, after} {
			if err := compareFirstBatches(ctx, l, backup, side); err != nil {
				return err
			}
		}
	}
	return nil
}

// compareFirstBatches compares the first of the log's undamaged batches within the offsets with those of the backup.
func compareFirstBatches(ctx context.Context, l *storage.Log, backup Source, offsets storage.OffsetRange) error {
	own, err := l.Fingerprints(offsets)
	if err != nil || len(own.Batches) == 0 {
		return err
	}
	found, err := backup.Read(ctx, own.Covers)
	if err != nil {
		return err
	}
	if c, differs := firstContradiction(own, found.Fingerprints()); differs {
		return fmt.Errorf("it has other records than this log at offsets %v", c.own.Offsets)
	}
	return nil
}
