package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/backup/service"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// If tiered storage lacks records that the backup has, the partition is restored from the backup, and the store's
// later records are downloaded and appended. The hole can't be filled in place, because a restore only reads the store.

// merge is the part of a partition that is downloaded from tiered storage.
type merge struct {
	contents tier.Contents
	segments []metadata.RemoteSegment
	// from is the end of the backup, which may be inside the first segment.
	from int64
	// holes are the gaps before the segments, whose loss an earlier command has accepted.
	holes []service.Hole
}

// end returns the offset after the last record of both sources.
func (m *merge) end() int64 {
	if len(m.segments) == 0 {
		return m.from
	}
	return m.segments[len(m.segments)-1].End
}

// planMerge sets o.merge if tiered storage reaches further than the backup, but can't take its place.
func (t *tieredPlanner) planMerge(ctx context.Context, o *overlap) error {
	if o.conflict >= 0 || o.backup.End >= o.stored.End {
		return nil
	}
	extendsStore := o.backup.Start < o.stored.Start && o.stored.Start <= o.backup.End
	if !extendsStore || t.Expired == DropExpired {
		if intact, err := t.storeHasBackup(ctx, o); intact || err != nil {
			return err
		}
	}
	return o.mergeLaterObjects(ctx)
}

// mergeLaterObjects sets o.merge to the objects that continue the backup.
func (o *overlap) mergeLaterObjects(ctx context.Context) error {
	o.merge = &merge{contents: o.contents, from: o.backup.End}
	// The merge ends at the next hole. An abort marker may be lost there, and its records would then look committed.
	for _, s := range (&metadata.RemoteLog{Segments: o.stored.Segments}).From(o.backup.End) {
		if o.stored.Lacks(o.merge.end(), s.End) || o.endsInGap(s) {
			break
		}
		if intact, err := o.scanObject(ctx, s, func(batch.Header) {}); !intact {
			return err
		}
		if err := o.addHoleBefore(ctx, s); errors.Is(err, tier.ErrUnreadable) {
			break
		} else if err != nil {
			return fmt.Errorf("reading tiered storage: %w", err)
		}
		o.merge.segments = append(o.merge.segments, s)
	}
	return nil
}

// addHoleBefore records the outcomes of the open transactions, if there is a gap between the merge and s.
func (o *overlap) addHoleBefore(ctx context.Context, s metadata.RemoteSegment) error {
	end := o.merge.end()
	previous, found := o.segmentOf(end-1, end-1)
	if s.Base <= end || !found {
		return nil
	}
	aborted, err := o.contents.Aborted(ctx, previous)
	if err != nil {
		return err
	}
	hole := service.Hole{Start: end, End: s.Base, DecidedBelow: end}
	for _, txn := range aborted {
		if txn.FirstOffset < end && txn.LastOffset >= end {
			hole.Aborted = append(hole.Aborted, txn.ProducerID)
		}
	}
	o.merge.holes = append(o.merge.holes, hole)
	return nil
}

// scan downloads the batches after the backup's, and calls visit for each.
func (m *merge) scan(ctx context.Context, visit func(batch.Header, []byte) error) error {
	for _, s := range m.segments {
		err := m.contents.Scan(ctx, s, func(batches []byte) error {
			for h, b := range eachBatch(batches) {
				if h.NextOffset() > m.from {
					if err := visit(h, b); err != nil {
						return err
					}
				}
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("adding the records from tiered storage: %w", err)
		}
	}
	return nil
}

// endsInGap reports whether the merge ends inside a gap before s. No object then has the outcomes of the transactions
// that are open there.
func (o *overlap) endsInGap(s metadata.RemoteSegment) bool {
	end := o.merge.end()
	_, found := o.segmentOf(end-1, end-1)
	return s.Base > end && !found
}

// usesBackup reports whether the partition starts with the backup's records.
func (o *overlap) usesBackup() bool { return o.backup.End >= o.stored.End || o.merge != nil }

// useBackup plans a partition whose records come from the backup, and from its merge if it has one.
func (t *tieredPlanner) useBackup(o *overlap, op *metadata.AttachRemoteLogs) {
	tp := o.backup.TopicPartition()
	p := TieredPartition{TopicPartition: tp, Start: o.backup.Start, End: o.backup.End, NewestMillis: -1, FromBackup: true}
	if m := o.merge; m != nil && len(m.segments) > 0 {
		t.plan.merges[tp] = m
		p.End = m.end()
		p.addObjects(m.segments)
		// The remote log stays empty, but the store knows the later leader epochs.
		attached := o.stored.Attached(tp.Partition, t.image.Partition(tp.Topic, tp.Partition))
		attached.Start = p.Start
		attached.Segments = nil
		op.Logs = append(op.Logs, attached)
	}
	if end := max(o.stored.End, o.stored.Described.End); p.End < end {
		t.losses = append(t.losses, fmt.Sprintf("%v: neither source has offset %d intact, so the partition ends "+
			"there instead of at %d. To read any later records, restore without the backup", tp, p.End, end))
	} else if o.merge != nil && o.stored.Unused > 0 {
		t.losses = append(t.losses, fmt.Sprintf("%v: %d objects don't fit its log", tp, o.stored.Unused))
	}
	if len(o.onlyStored) > 0 {
		t.losses = append(t.losses, fmt.Sprintf("%v: it comes from the backup, which lacks %v. Tiered storage has those "+
			"records; to read them, restore without the backup", tp, describeSet(o.onlyStored)))
	}
	for _, s := range o.stored.Segments {
		if s.End <= p.End && o.unreadable == nil && !o.onlyStored.Overlaps(s.Offsets()) {
			t.onDisk = append(t.onDisk, metadata.RemoteKey{Topic: o.contents.Topic, Partition: tp.Partition, Segment: s})
		}
	}
	t.result.Tiered = append(t.result.Tiered, p)
}

// appendTo appends the records after the backup's. Its result reports whether a transaction that is still open was
// committed. The last object knows, because only records below the last stable offset are copied.
func (m *merge) appendTo(ctx context.Context, w *logWriter) (commits func(int64, int16) bool, err error) {
	w.timestamp = max(w.timestamp, replica.LostMarkerMillis(m.segments, w.timestamp))
	if err := m.scan(ctx, w.appendAndFill); err != nil {
		return nil, err
	}
	aborted, err := m.contents.Aborted(ctx, m.segments[len(m.segments)-1])
	return func(producerID int64, _ int16) bool {
		return !slices.ContainsFunc(aborted, func(a storage.AbortedTxn) bool {
			return a.ProducerID == producerID && a.LastOffset >= m.end()
		})
	}, err
}
