package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// A backup and tiered storage can have different records at the same offsets of a topic, for example if a data
// directory was rolled back in between. Neither then continues the other. Two histories that have diverged stay apart,
// so it is enough to compare them around the last offset that both have.

const divergenceSummary = "the backup and tiered storage have different histories, as after a rollback of a data " +
	"directory. To get both, restore each into a data directory of its own: the backup without --from-tiered-storage, " +
	"and tiered storage without the backup. Otherwise choose another --backup, or pass --accept-loss to take these " +
	"topics from the backup alone"

// overlap is a partition that both the backup and tiered storage have.
type overlap struct {
	backup   *partition
	stored   *tier.RecoveredLog
	contents tier.Contents
	// conflict is the first offset at which the two were found to differ, or -1.
	conflict int64
	// unreadable is why they couldn't be compared, or nil.
	unreadable error
	// merge is nil if one of the two is enough.
	merge *merge
	// onlyStored has the store's records in the backup's gaps, if the partition comes from the backup.
	onlyStored storage.OffsetSet
}

// compareLogs compares the partitions that both sources have, and returns those of the topics that haven't diverged.
func (t *tieredPlanner) compareLogs(ctx context.Context, topics []*tier.RecoveredTopic) ([]*overlap, error) {
	byName := map[string]*tier.RecoveredTopic{}
	for _, topic := range topics {
		if existing := t.image.Topic(topic.Name); existing != nil && existing.ID == topic.ID {
			byName[topic.Name] = topic
		}
	}
	var overlaps []*overlap
	for _, p := range t.plan.partitions {
		if topic := byName[p.Topic]; topic != nil && int(p.Partition) < len(topic.Logs) {
			overlaps = append(overlaps, &overlap{backup: p, stored: &topic.Logs[p.Partition], conflict: -1,
				contents: tier.Contents{Store: t.Tiered.Store, Topic: topic.ID, Partition: p.Partition}})
		}
	}
	err := forEach(ctx, t.env, Workers, overlaps, func(ctx context.Context, o *overlap) error {
		if err := t.compare(ctx, o); err != nil {
			return err
		}
		if err := t.planMerge(ctx, o); err != nil {
			return err
		}
		return t.findOnlyStored(ctx, o)
	})
	if err != nil {
		return nil, err
	}
	for _, o := range overlaps {
		switch p, l := o.backup, o.stored; {
		case o.conflict >= 0:
			t.diverged[p.Topic] = true
			t.conflicts = append(t.conflicts, fmt.Sprintf("%v: the backup (%s) and tiered storage (%s) differ at offset %d",
				p, offsets(p.Start, p.End), offsets(l.Start, l.End), o.conflict))
		case o.unreadable != nil:
			t.losses = append(t.losses, fmt.Sprintf("%v: it can't be compared with the backup: %v", p, o.unreadable))
		}
	}
	overlaps = slices.DeleteFunc(overlaps, func(o *overlap) bool { return t.diverged[o.backup.Topic] })
	t.reportEarlierRecords(overlaps)
	return overlaps, nil
}

// reportEarlierRecords names the records that one source has below the log start offset of the source that is used.
func (t *tieredPlanner) reportEarlierRecords(overlaps []*overlap) {
	var omitted []string
	for _, o := range overlaps {
		switch p, l := o.backup, o.stored; {
		case o.usesBackup():
			if end := min(l.End, p.Start); l.Start < end {
				omitted = append(omitted, fmt.Sprintf("%s of %v in tiered storage", offsets(l.Start, end), p))
			}
		case p.Start >= min(p.End, l.Start):
		case t.Expired == DropExpired:
			omitted = append(omitted, fmt.Sprintf("%s of %v in the backup", offsets(p.Start, min(p.End, l.Start)), p))
		default:
			t.losses = append(t.losses, fmt.Sprintf("%v: neither source has %s, so the backup's records (%s) are left out. "+
				"To read them, restore the backup alone", p, offsets(p.End, l.Start), offsets(p.Start, p.End)))
		}
	}
	if len(omitted) > 0 {
		t.note("These records were left out, because the other source's log starts after them: %s. If they shouldn't "+
			"have expired, restore that source alone.", text.Some(omitted, len(omitted)))
	}
}

// compare reads the block of tiered storage that is nearest to the backup's end, and the chunks that are nearest to it.
func (t *tieredPlanner) compare(ctx context.Context, o *overlap) error {
	chunks, segments := t.plan.chunks(o.backup), o.stored.Segments
	if len(chunks) == 0 || len(segments) == 0 {
		return nil
	}
	last := min(o.backup.End, chunks[len(chunks)-1].End) - 1
	before := sort.Search(len(segments), func(i int) bool { return segments[i].Base > last })
	nearest := segments[max(before-1, 0)]
	block, err := o.contents.BlockAt(ctx, nearest, last)
	if errors.Is(err, tier.ErrUnreadable) {
		o.unreadable = err
		return t.compareSum(ctx, o, nearest, last)
	}
	if err != nil {
		return fmt.Errorf("reading tiered storage: %w", err)
	}
	stored := slices.Collect(batch.EachHeader(block))
	chunks = nearestChunks(chunks, stored[0].BaseOffset, stored[len(stored)-1].NextOffset())
	var backedUp []batch.Header
	err = t.runScan(ctx, &scan{chunks: chunks, visit: func(h batch.Header, _ []byte) bool {
		if h.BaseOffset <= last {
			backedUp = append(backedUp, h)
		}
		return true
	}})
	o.conflict = firstConflict(backedUp, stored)
	return err
}

// compareSum clears o.unreadable if the checksum of a corrupt block shows that the backup has all its batches.
func (t *tieredPlanner) compareSum(ctx context.Context, o *overlap, s metadata.RemoteSegment, offset int64) error {
	sum, err := o.contents.SumAt(ctx, s, offset)
	if errors.Is(err, tier.ErrUnreadable) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("reading tiered storage: %w", err)
	}
	var batches []byte
	chunks := nearestChunks(t.plan.chunks(o.backup), sum.Offsets.Start, sum.Offsets.End)
	err = t.runScan(ctx, &scan{chunks: chunks, visit: func(h batch.Header, b []byte) bool {
		if h.NextOffset() > sum.Offsets.Start && h.BaseOffset <= offset {
			batches = append(batches, b...)
		}
		return int64(len(batches)) < sum.Bytes
	}})
	if sum.Matches(batches) {
		o.unreadable = nil
	}
	return err
}

// nearestChunks returns the chunks that overlap the offset range [from, upTo), or else a chunk next to it.
func nearestChunks(chunks []chunk, from, upTo int64) []chunk {
	first := sort.Search(len(chunks)-1, func(i int) bool { return chunks[i].End > from })
	end := sort.Search(len(chunks), func(i int) bool { return chunks[i].First >= upTo })
	return chunks[first:max(end, first+1)]
}

// firstConflict returns the first offset at which two sequences of batches can't be from the same log, or -1. Either
// may lack batches that the other has, but a log's leader epochs never decrease.
func firstConflict(a, b []batch.Header) int64 {
	for len(a) > 0 && len(b) > 0 {
		if b[0].BaseOffset < a[0].BaseOffset {
			a, b = b, a
		}
		switch earlier, later := a[0], b[0]; {
		case earlier.NextOffset() <= later.BaseOffset && earlier.LeaderEpoch <= later.LeaderEpoch:
			a = a[1:]
		case sameBatch(earlier, later):
			a, b = a[1:], b[1:]
		default:
			return later.BaseOffset
		}
	}
	return -1
}

// sameBatch reports whether two headers belong to the same batch. A topic may have been compacted before it was tiered,
// which changes the checksum.
func sameBatch(a, b batch.Header) bool {
	return a.BaseOffset == b.BaseOffset && a.LastOffsetDelta == b.LastOffsetDelta && a.LeaderEpoch == b.LeaderEpoch &&
		a.ProducerID == b.ProducerID && (a.CRC == b.CRC || isCompacted(a) || isCompacted(b))
}

func isCompacted(h batch.Header) bool {
	_, hasDeleteHorizon := h.DeleteHorizonMillis()
	return hasDeleteHorizon || h.NumRecords <= h.LastOffsetDelta
}

// segmentOf returns a segment that has part of the offset range [first, last].
func (o *overlap) segmentOf(first, last int64) (metadata.RemoteSegment, bool) {
	from := (&metadata.RemoteLog{Segments: o.stored.Segments}).From(first)
	if len(from) == 0 || from[0].Base > last {
		return metadata.RemoteSegment{}, false
	}
	return from[0], true
}
