package cluster

import (
	"container/heap"
	"context"
	"errors"
	"log/slog"
	"maps"
	"math"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/storage"
)

// usesDefaultRetention reports whether a topic uses the broker's default retention, so that its records may be deleted
// early. That isn't the case for internal topics and for topics that override retention.ms or retention.bytes. Callers
// must exclude topics whose cleanup.policy doesn't include delete.
func usesDefaultRetention(img *metadata.Image, topic string) bool {
	if metadata.IsInternalTopic(topic) {
		return false
	}
	own := img.Configs(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: topic})
	_, byTime := own["retention.ms"]
	_, bySize := own["retention.bytes"]
	return !byTime && !bySize
}

// earlyCandidate is a log with closed segments that may be deleted early.
type earlyCandidate struct {
	p *replica.Partition
	l *storage.Log
	// below limits the deletion: only segments that end at or before this offset may be deleted.
	below int64
	// maxTimestamp is the largest timestamp in the segments that are already selected and in the first unselected one.
	maxTimestamp int64
	// bytes is the size of the first unselected segment.
	bytes int64
	// selected is the number of segments that are already selected for deletion.
	selected int
	// dropped counts the selected segments that were deleted.
	dropped earlyDrops
}

// advance moves on to the first segment that isn't selected yet, and reports whether there is one. Segments are deleted
// in offset order, so a segment is ranked by the largest timestamp that occurs in it or in any earlier segment.
func (c *earlyCandidate) advance(log *slog.Logger) bool {
	maxTimestamp, bytes, found, err := c.l.ClosedSegment(c.selected, c.below)
	if err != nil {
		log.Warn("cannot read a segment's largest timestamp; skipping the partition when deleting old segments to "+
			"stay within the disk budget",
			"partition", c.p.Name().String(), "error", err)
		return false
	}
	if !found {
		return false
	}

	c.maxTimestamp = max(c.maxTimestamp, maxTimestamp)
	c.bytes = bytes
	return true
}

// dropSelected deletes the selected segments that end at or before an offset, and reports whether to continue with the
// remaining ones.
func (c *earlyCandidate) dropSelected(now, below int64) (more bool) {
	remaining := c.selected - c.dropped.segments
	segments, bytes, err := c.l.DropOldest(now, min(below, c.p.HighWatermark()), remaining)
	if segments > 0 {
		c.dropped.segments += segments
		c.dropped.bytes += bytes
		c.p.OldestDeleted()
		// Remove the files now, because the next segment may wait long for the object store.
		err = errors.Join(err, c.l.RemoveDeletedSegments())
	}

	if err != nil && !errors.Is(err, storage.ErrClosed) {
		c.p.HandleLogError(c.l, err)
	}
	return err == nil && c.dropped.segments < c.selected
}

// earlyHeap has the candidate with the oldest unselected segment first.
type earlyHeap []*earlyCandidate

func (h earlyHeap) Len() int           { return len(h) }
func (h earlyHeap) Less(i, j int) bool { return h[i].maxTimestamp < h[j].maxTimestamp }
func (h earlyHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *earlyHeap) Push(x any)        { *h = append(*h, x.(*earlyCandidate)) }
func (h *earlyHeap) Pop() any {
	old := *h
	x := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	return x
}

// mayDeleteEarly reports whether a partition's records may be deleted before they expire. For a tiered partition,
// evictTiered frees the space without losing records.
func (n *Node) mayDeleteEarly(p *replica.Partition, l *storage.Log) bool {
	return n.cfg.DeletesEarly && n.disk.limits.HasBudget() && l.Config().Delete && p.RemoteLog() == nil &&
		usesDefaultRetention(n.latest.Load(), p.Name().Topic)
}

// earlyDrops counts what was deleted early from one topic.
type earlyDrops struct {
	segments int
	bytes    int64
}

// dropEarly deletes about the given number of bytes of closed segments from topics that use the default retention, and
// removes their files immediately. Across all topics, it starts with the segment whose largest timestamp is the oldest.
// It logs the deletions and returns the number of bytes deleted.
func (n *Node) dropEarly(ctx context.Context, bytes int64) (dropped int64) {
	topics := n.dropOldest(ctx, bytes, func(p *replica.Partition, l *storage.Log) (int64, bool) {
		return p.HighWatermark(), n.mayDeleteEarly(p, l)
	})

	for _, t := range topics {
		dropped += t.bytes
	}
	n.disk.earlyDroppedBytes.Add(dropped)

	for _, name := range slices.Sorted(maps.Keys(topics)) {
		n.log.Warn(
			"deleted records before their retention expired, to stay within the disk budget; set retention.ms or "+
				"retention.bytes on the topic to prevent this",
			"topic", name, "bytes", topics[name].bytes, "segments", topics[name].segments)
	}
	return dropped
}

// dropLimit reports whether segments may be deleted from a partition's log, and up to which offset.
type dropLimit func(*replica.Partition, *storage.Log) (below int64, ok bool)

// dropOldest deletes approximately the given number of bytes of closed segments, and removes their files. Across all
// logs, it starts with the segment whose largest timestamp is the oldest. It returns the amount deleted per topic. For
// a tiered partition it blocks on the object store, and deletes only segments whose objects are intact.
func (n *Node) dropOldest(ctx context.Context, bytes int64, limitOf dropLimit) map[string]earlyDrops {
	now := n.cfg.Clock.NowMillis()
	chosen := n.chooseOldest(ctx, bytes, limitOf)

	var releases []tier.Release
	for _, c := range chosen {
		drop := func(below int64) bool { return c.dropSelected(now, below) }
		if c.p.RemoteLog() == nil {
			drop(c.below)
		} else {
			releases = append(releases, tier.Release{Partition: c.p, Drop: drop})
		}
	}
	if n.tier != nil {
		n.tier.Release(ctx, releases...)
	}
	n.removeDeletedNow()

	topics := map[string]earlyDrops{}
	for _, c := range chosen {
		if c.dropped.segments == 0 {
			continue
		}
		topic := c.p.Name().Topic
		total := topics[topic]
		total.segments += c.dropped.segments
		total.bytes += c.dropped.bytes
		topics[topic] = total
	}
	return topics
}

// chooseOldest selects the segments that dropOldest deletes, and returns the logs that have any.
func (n *Node) chooseOldest(ctx context.Context, bytes int64, limitOf dropLimit) (chosen []*earlyCandidate) {
	var candidates earlyHeap
	n.eachOpen(ctx, func(p *replica.Partition) {
		l := p.OpenedLog()
		if l.Err() != nil {
			return
		}
		below, ok := limitOf(p, l)
		c := &earlyCandidate{p: p, l: l, below: below, maxTimestamp: math.MinInt64}
		if ok && c.advance(n.log) {
			candidates = append(candidates, c)
		}
	})
	heap.Init(&candidates)

	for selectedBytes := int64(0); selectedBytes < bytes && len(candidates) > 0; {
		oldest := candidates[0]
		if oldest.selected == 0 {
			chosen = append(chosen, oldest)
		}
		oldest.selected++
		selectedBytes += oldest.bytes

		if oldest.advance(n.log) {
			heap.Fix(&candidates, 0)
		} else {
			heap.Pop(&candidates)
		}
	}
	return chosen
}
