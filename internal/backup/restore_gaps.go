package backup

import (
	"context"
	"errors"
	"fmt"
	"sort"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// A source doesn't report a gap whose loss an earlier command has accepted, but the other source may still have those
// records. Such a gap can be inside a chunk or an object, so only the batches show it.

// offsetSet is a sorted list of ranges that don't touch each other.
type offsetSet []storage.OffsetRange

// add adds the range [from, upTo), which must not start before any earlier one.
func (s *offsetSet) add(from, upTo int64) {
	if n := len(*s); n > 0 && from <= (*s)[n-1].End {
		(*s)[n-1].End = max((*s)[n-1].End, upTo)
	} else if from < upTo {
		*s = append(*s, storage.OffsetRange{Start: from, End: upTo})
	}
}

// gaps returns the offsets of [from, upTo) that aren't in s.
func (s offsetSet) gaps(from, upTo int64) (gaps offsetSet) {
	for _, r := range s {
		gaps.add(from, min(r.Start, upTo))
		from = max(from, r.End)
	}
	gaps.add(from, upTo)
	return gaps
}

func (s offsetSet) overlaps(from, upTo int64) bool {
	i := sort.Search(len(s), func(i int) bool { return s[i].End > from })
	return i < len(s) && s[i].Start < upTo
}

// coversRecords reports whether a batch has data records and overlaps s.
func (s offsetSet) coversRecords(h batch.Header) bool {
	return !h.IsControl() && h.NumRecords > 0 && s.overlaps(h.BaseOffset, h.NextOffset())
}

func (s offsetSet) String() string {
	var ranges []string
	for _, r := range s {
		ranges = append(ranges, offsets(r.Start, r.End))
	}
	return text.Some(ranges, 10)
}

// storeHasBackup reports whether intact objects hold all of the backup's records that haven't expired since.
func (t *tieredPlanner) storeHasBackup(ctx context.Context, o *overlap) (bool, error) {
	if o.stored.Lacks(o.backup.Start, o.backup.End) {
		return false, nil
	}
	var stored offsetSet
	for _, s := range o.stored.Segments {
		if max(s.Base, o.backup.Start) >= min(s.End, o.backup.End) {
			continue
		}
		if o.backup.Compact { // compaction explains the gaps inside an object
			stored.add(s.Base, s.End)
		}
		intact, err := o.scanObject(ctx, s, func(h batch.Header) { stored.add(h.BaseOffset, h.NextOffset()) })
		if !intact {
			return false, err
		}
	}
	gaps, hasAll := stored.gaps(max(o.backup.Start, o.stored.Start), o.backup.End), true
	err := t.scanBackup(ctx, o, gaps, func(h batch.Header) { hasAll = hasAll && !gaps.coversRecords(h) })
	return hasAll, err
}

// findOnlyStored sets o.onlyStored.
func (t *tieredPlanner) findOnlyStored(ctx context.Context, o *overlap) error {
	from, upTo := max(o.backup.Start, o.backup.Cleaned, o.stored.Start), min(o.backup.End, o.stored.End)
	if o.conflict >= 0 || !o.usesBackup() || from >= upTo {
		return nil
	}
	var backedUp offsetSet
	shared := offsetSet{{Start: from, End: upTo}}
	err := t.scanBackup(ctx, o, shared, func(h batch.Header) { backedUp.add(h.BaseOffset, h.NextOffset()) })
	if err != nil {
		return err
	}
	gaps := backedUp.gaps(from, upTo)
	collect := func(h batch.Header) {
		if gaps.coversRecords(h) {
			o.onlyStored.add(h.BaseOffset, h.NextOffset())
		}
	}
	for _, s := range o.stored.Segments {
		if gaps.overlaps(s.Base, s.End) {
			if _, err := o.scanObject(ctx, s, collect); err != nil {
				return err
			}
		}
	}
	return nil
}

// scanBackup visits the batches of the chunks that overlap wanted.
func (t *tieredPlanner) scanBackup(ctx context.Context, o *overlap, wanted offsetSet, visit func(batch.Header)) error {
	return t.runScan(ctx, &scan{
		chunks: t.plan.chunks(o.backup),
		skip:   func(c chunk) bool { return !wanted.overlaps(c.First, c.End) },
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
