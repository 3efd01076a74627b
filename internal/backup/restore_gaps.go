package backup

import (
	"context"
	"errors"
	"fmt"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// A source doesn't report a gap whose loss an earlier command has accepted, but the other source may still have those
// records. Such a gap can be inside a chunk or an object, so only the batches show it.

// hasRecordsIn reports whether a batch has data records, and overlaps the offsets.
func hasRecordsIn(h batch.Header, offsets storage.OffsetSet) bool {
	return !h.IsControl() && h.NumRecords > 0 && offsets.Overlaps(batchOffsets(h))
}

// storeHasBackup reports whether intact objects hold all of the backup's records that haven't expired since.
func (t *tieredPlanner) storeHasBackup(ctx context.Context, o *overlap) (bool, error) {
	if o.stored.Lacks(o.backup.Start, o.backup.End) {
		return false, nil
	}
	var stored storage.OffsetSet
	for _, s := range o.stored.Segments {
		if max(s.Base, o.backup.Start) >= min(s.End, o.backup.End) {
			continue
		}
		if o.backup.Compact { // compaction explains the gaps inside an object
			stored.Add(s.Offsets())
		}
		intact, err := o.scanObject(ctx, s, func(h batch.Header) { stored.Add(batchOffsets(h)) })
		if !intact {
			return false, err
		}
	}
	unexpired := storage.OffsetRange{Start: max(o.backup.Start, o.stored.Start), End: o.backup.End}
	gaps, hasAll := storage.OffsetSetOf(unexpired).Minus(stored), true
	err := t.scanBackup(ctx, o, gaps, func(h batch.Header) { hasAll = hasAll && !hasRecordsIn(h, gaps) })
	return hasAll, err
}

// findOnlyStored sets o.onlyStored.
func (t *tieredPlanner) findOnlyStored(ctx context.Context, o *overlap) error {
	from, upTo := max(o.backup.Start, o.backup.Cleaned, o.stored.Start), min(o.backup.End, o.stored.End)
	if o.conflict >= 0 || !o.usesBackup() || from >= upTo {
		return nil
	}
	var backedUp storage.OffsetSet
	shared := storage.OffsetSet{{Start: from, End: upTo}}
	err := t.scanBackup(ctx, o, shared, func(h batch.Header) { backedUp.Add(batchOffsets(h)) })
	if err != nil {
		return err
	}
	gaps := shared.Minus(backedUp)
	collect := func(h batch.Header) {
		if hasRecordsIn(h, gaps) {
			o.onlyStored.Add(batchOffsets(h))
		}
	}
	for _, s := range o.stored.Segments {
		if gaps.Overlaps(s.Offsets()) {
			if _, err := o.scanObject(ctx, s, collect); err != nil {
				return err
			}
		}
	}
	return nil
}

// scanBackup visits the batches of the chunks that overlap wanted.
func (t *tieredPlanner) scanBackup(
	ctx context.Context, o *overlap, wanted storage.OffsetSet, visit func(batch.Header),
) error {
	return t.runScan(ctx, &scan{
		chunks: t.plan.chunks(o.backup),
		skip:   func(c chunk) bool { return !wanted.Overlaps(c.offsets()) },
		visit: func(h batch.Header, _ []byte) bool {
			visit(h)
			return true
		},
	})
}

// scanObject visits the batches of an object, and reports whether it is intact.
func (o *overlap) scanObject(ctx context.Context, s metadata.RemoteSegment, visit func(batch.Header)) (bool, error) {
	err := o.contents.Scan(ctx, s, func(batches []byte) error {
		for h := range batch.EachHeader(batches) {
			visit(h)
		}
		return nil
	})
	if err != nil && !errors.Is(err, tier.ErrUnreadable) {
		return false, fmt.Errorf("reading tiered storage: %w", err)
	}
	return err == nil, nil
}
