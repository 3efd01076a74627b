package cluster

import (
	"cmp"
	"container/heap"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
)

const (
	// diskInterval is how often the total size of the logs is checked against the disk budget, if a budget is set.
	diskInterval = time.Second
	// minFreeSpaceInterval is the minimum interval between two attempts to free space.
	minFreeSpaceInterval = 50 * time.Millisecond
	// The part of the budget that is reserved for coordinator writes is min(budget/diskReserveDivisor, maxDiskReserve).
	diskReserveDivisor = 16
	maxDiskReserve     = 256 << 20
	// An active segment that is larger than max(softLimit/earlyRollDivisor, minEarlyRoll) is rolled, so that it can be
	// deleted before its retention expires.
	earlyRollDivisor = 64
	minEarlyRoll     = 1 << 20
	// A data directory's file system is nearly full when its free space is below min(size/freeDivisor, maxFree).
	freeDivisor = 32
	maxFree     = 64 << 20
)

// diskBudget enforces --disk-budget, the limit on the total size of this node's logs. It decides whether records may be
// appended, and counts rejected writes. Its methods are safe for concurrent use, and accept a nil receiver.
type diskBudget struct {
	// hard is the budget, or 0 if there is none. soft is the usage above which records are deleted "early", that is,
	// before their retention expires. reserve is the part of the budget that only coordinators may use. All are in bytes.
	hard, soft, reserve int64
	// evict is the usage above which local copies of tiered segments are deleted. Without an object store it equals soft.
	evict          int64
	usage          *dirs.Usage
	checkRequested chan struct{} // wakes monitorDiskUsage; capacity 1
	full           atomic.Bool   // the file system has rejected a write since the last check
	exhausted      atomic.Bool   // produce requests are rejected for lack of space; set by monitorDiskUsage
	// rejected counts rejected writes.
	rejected atomic.Int64
	// early counts the bytes that were deleted before their retention expired.
	early atomic.Int64
}

func newDiskBudget(cfg Config) *diskBudget {
	d := &diskBudget{hard: cfg.DiskBudget, soft: cfg.DiskSoftBytes, checkRequested: make(chan struct{}, 1)}
	if d.soft <= 0 || d.soft > d.hard {
		d.soft = d.hard
	}
	d.evict = d.soft
	if cfg.TieredStore != nil {
		d.evict = min(d.soft, d.hard/100*evictionPercent)
	}
	d.reserve = min(d.hard/diskReserveDivisor, maxDiskReserve)
	if cfg.Manager != nil {
		d.usage = cfg.Manager.Usage()
	}
	return d
}

// limitFor returns the total log size that an append from the given origin must not exceed. The limit for coordinators
// includes the reserve.
func (d *diskBudget) limitFor(origin storage.Origin) int64 {
	if origin == storage.OriginClient {
		return d.hard - d.reserve
	}
	return d.hard
}

// Admit returns ErrNoSpace if an append would exceed the budget.
func (d *diskBudget) Admit(origin storage.Origin, bytes int) error {
	if d == nil || d.hard <= 0 {
		return nil
	}
	used := d.usage.Bytes() + int64(bytes)
	if used > d.evict {
		d.requestCheck()
	}
	if used <= d.limitFor(origin) {
		return nil
	}
	// Count the rejection before waking monitorDiskUsage, which reads this counter.
	d.rejected.Add(1)
	d.requestCheck()
	return fmt.Errorf("%w: %w (%d bytes)", storage.ErrNoSpace, errBudgetExhausted, d.hard)
}

// nearLimit reports whether usage is so close to the budget that produce requests may soon be rejected. If early
// deletion is enabled, usage must also be above the soft limit.
func (d *diskBudget) nearLimit(used int64) bool {
	if d.hard <= 0 {
		return false
	}
	line := d.limitFor(storage.OriginClient)
	if d.soft < line {
		return used > max(d.soft, line-d.reserve)
	}
	return used > line-d.reserve
}

var errBudgetExhausted = errors.New("the disk budget is exhausted")

// RecordNoSpace records that a write failed because the file system is full.
func (d *diskBudget) RecordNoSpace(err error) {
	if d == nil || errors.Is(err, errBudgetExhausted) {
		return
	}
	d.rejected.Add(1)
	d.full.Store(true)
	d.requestCheck()
}

// requestCheck triggers an immediate disk usage check.
func (d *diskBudget) requestCheck() {
	if len(d.checkRequested) > 0 {
		return
	}
	wake.Signal(d.checkRequested)
}

// DiskStats is the disk usage of this node's logs.
type DiskStats struct {
	// UsedBytes is the size of all segments and indexes, including files that are waiting to be deleted. BudgetBytes is 0
	// if there is no budget.
	UsedBytes, BudgetBytes int64
	// EarlyDroppedBytes counts the bytes that were deleted before their retention time to stay within the budget.
	// RefusedWrites counts the writes that were rejected for lack of space. Both are totals since startup.
	EarlyDroppedBytes, RefusedWrites int64
	// OfflineDirs is how many data directories have failed.
	OfflineDirs int
	// Full is set while producers are rejected for lack of space.
	Full bool
}

// DiskStats returns the disk usage of this node's logs.
func (n *Node) DiskStats() DiskStats {
	s := DiskStats{
		UsedBytes: n.cfg.Manager.DiskBytes(), BudgetBytes: n.disk.hard,
		EarlyDroppedBytes: n.disk.early.Load(), RefusedWrites: n.disk.rejected.Load(), Full: n.disk.exhausted.Load(),
	}
	for _, d := range n.cfg.Manager.Dirs() {
		if d.Err != nil {
			s.OfflineDirs++
		}
	}
	return s
}

// DiskLimit returns the total log size above which this node deletes records early or rejects producers. It is 0 if
// there is no budget.
func (n *Node) DiskLimit() int64 { return min(n.disk.soft, n.disk.limitFor(storage.OriginClient)) }

// monitorDiskUsage keeps the logs within the disk budget, and frees as much space as possible if a file system is full.
func (n *Node) monitorDiskUsage(ctx context.Context) {
	d := n.disk
	checkTimer := time.NewTimer(math.MaxInt64) // without a budget, only a rejected write triggers a check
	defer checkTimer.Stop()
	pause := time.NewTimer(0)
	defer pause.Stop()
	rejections := int64(0)
	// full is set while this broker tells the controller that its disk is full. The controller then moves partition
	// leadership away from this broker.
	full := false
	for {
		if d.hard > 0 || d.exhausted.Load() || full {
			checkTimer.Reset(diskInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-checkTimer.C:
		case <-d.checkRequested:
		}
		diskFull := d.full.Swap(false)
		used := n.cfg.Manager.DiskBytes()
		before := rejections
		rejections = d.rejected.Load()
		quiet := rejections == before
		over := d.hard > 0 && used > d.soft || !quiet
		wait, freed := minFreeSpaceInterval, false
		var evicted, soon int64
		if diskFull {
			evicted = n.EvictTiered(ctx)
		} else if d.hard > 0 && used > d.evict {
			evicted, soon = n.evictTiered(ctx, used-d.evict, d.evict)
		}
		if over || diskFull || full {
			freed = n.freeDiskSpace(ctx, used, soon) || evicted > 0
			if !freed && soon == 0 {
				wait = diskInterval
			}
			used = n.cfg.Manager.DiskBytes()
		}
		if full || !quiet {
			full = !quiet && !freed || d.nearLimit(used) || n.lowOnDiskSpace()
			if n.lifecycle != nil { // a standalone node cannot transfer leadership
				n.lifecycle.update(func(now int64, core *quorum.Lifecycle) { core.SetFull(now, full) })
			}
		}
		if exhausted := d.exhausted.Load(); !quiet && !exhausted {
			d.exhausted.Store(true)
			n.log.Warn("out of disk space; produce requests fail with KAFKA_STORAGE_ERROR until records or topics are deleted",
				"disk_full", diskFull, "used_bytes", used, "budget_bytes", d.hard)
		} else if quiet && exhausted && !full && (d.hard <= 0 || used < d.limitFor(storage.OriginClient)) {
			d.exhausted.Store(false)
			n.log.Info("disk space is available again", "used_bytes", used, "budget_bytes", d.hard)
		}
		pause.Reset(wait)
		select {
		case <-ctx.Done():
			return
		case <-pause.C:
		}
	}
}

// lowOnDiskSpace reports whether a data directory's file system is nearly full. It doesn't detect file system quotas,
// which only show up as rejected writes.
func (n *Node) lowOnDiskSpace() bool {
	for _, dir := range n.cfg.Manager.Dirs() {
		if total, free := n.cfg.FS.Usage(dir.Path); dir.Err == nil && free >= 0 && free < min(total/freeDivisor, maxFree) {
			return true
		}
	}
	return false
}

// freeDiskSpace applies retention, and immediately removes all files that are pending deletion. If there is a budget,
// it then deletes records of topics without a retention override, until usage is down to the soft limit. The parameter
// soon is the number of bytes that pending uploads to tiered storage will free. Those bytes are treated as already
// free.
//
// freeDiskSpace reports whether anything was deleted. The caller can't tell that from the total size, since more may
// have been written meanwhile.
func (n *Node) freeDiskSpace(ctx context.Context, used, soon int64) (freed bool) {
	early := n.disk.early.Load()
	freed = len(n.applyRetention(ctx)) > 0
	n.removeDeletedNow()
	after := n.cfg.Manager.DiskBytes()
	if n.disk.hard > 0 && after-soon > n.disk.soft && n.configsAreCurrent(ctx) {
		n.dropEarly(ctx, after-soon-n.disk.soft, n.disk.soft)
		after = n.cfg.Manager.DiskBytes()
	}
	return freed || after < used || n.disk.early.Load() > early
}

// removeDeletedNow removes the files of deleted logs without waiting for file.delete.delay.ms.
func (n *Node) removeDeletedNow() {
	if err := n.cfg.Manager.RemoveDeleted(math.MaxInt64); err != nil {
		n.log.Error("cannot remove the files of deleted logs", "error", err)
	}
}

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
	// taken is the number of segments that are already selected for deletion.
	taken int
	// dropped counts those that were deleted.
	dropped earlyDrops
}

// next advances to the first segment that isn't selected yet. Segments are deleted in offset order, so a segment is
// ranked for deletion by the largest timestamp that occurs in it or in any earlier segment.
func (c *earlyCandidate) next(n *Node) bool {
	maxTimestamp, bytes, ok, err := c.l.ClosedSegment(c.taken, c.below)
	if err != nil {
		n.log.Warn("cannot read a segment's largest timestamp; skipping the partition when deleting old segments to "+
			"stay within the disk budget",
			"partition", c.p.Name().String(), "error", err)
	}
	if err != nil || !ok {
		return false
	}
	c.maxTimestamp, c.bytes = max(c.maxTimestamp, maxTimestamp), bytes
	return true
}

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

// earlyRollBytes returns the size at which an active segment is rolled early. limit is the allowed size of all logs.
func earlyRollBytes(limit int64) int64 { return max(limit/earlyRollDivisor, minEarlyRoll) }

// earlyDrops counts what was deleted early from one topic.
type earlyDrops struct {
	segments int
	bytes    int64
}

// dropEarly deletes about the given number of bytes of closed segments from topics that use the default retention, and
// removes their files immediately. Across all topics, it starts with the segment whose largest timestamp is the oldest.
// limit is the allowed total size of all logs: active segments that are large relative to it are rolled first, so that
// they can be deleted. It logs the deletions and returns the number of bytes deleted.
func (n *Node) dropEarly(ctx context.Context, bytes, limit int64) (dropped int64) {
	now := n.cfg.Clock.NowMillis()
	img := n.latest.Load()
	topics := n.dropOldest(ctx, bytes, func(p *replica.Partition, l *storage.Log) (int64, bool) {
		if !l.Config().Delete || !usesDefaultRetention(img, p.Name().Topic) || p.RemoteLog() != nil {
			return 0, false
		}
		p.RollEarly(l, now, earlyRollBytes(limit))
		return p.HighWatermark(), true
	})
	for _, t := range topics {
		dropped += t.bytes
	}
	n.disk.early.Add(dropped)
	for _, name := range slices.SortedFunc(maps.Keys(topics), cmp.Compare[string]) {
		n.log.Warn(
			"deleted records before their retention expired, to stay within the disk budget; set retention.ms or "+
				"retention.bytes on the topic to prevent this",
			"topic", name, "bytes", topics[name].bytes, "segments", topics[name].segments)
	}
	return dropped
}

// dropOldest deletes approximately the given number of bytes of closed segments, and removes their files. Across all
// logs, it starts with the segment whose largest timestamp is the oldest. eligible reports whether segments may be
// deleted from a log, and up to which offset. dropOldest returns the amount deleted per topic. For a tiered
// partition it blocks on the object store, and deletes only segments whose objects are intact.
func (n *Node) dropOldest(ctx context.Context, bytes int64,
	eligible func(*replica.Partition, *storage.Log) (below int64, ok bool)) map[string]earlyDrops {
	now := n.cfg.Clock.NowMillis()
	drop := func(c *earlyCandidate, below int64) (more bool) {
		segments, bytes, err := c.l.DropOldest(now, min(below, c.p.HighWatermark()), c.taken-c.dropped.segments)
		if segments > 0 {
			c.dropped.segments += segments
			c.dropped.bytes += bytes
			c.p.OldestDeleted()
			err = errors.Join(err, c.l.RemoveDeleted(math.MaxInt64)) // the next segment may wait long for the store
		}
		if err != nil && !errors.Is(err, storage.ErrClosed) {
			c.p.HandleLogError(c.l, err)
		}
		return err == nil && c.dropped.segments < c.taken
	}
	chosen := n.chooseOldest(ctx, bytes, eligible)
	var releases []tier.Release
	for _, c := range chosen {
		if c.p.RemoteLog() == nil {
			drop(c, c.below)
			continue
		}
		releases = append(releases, tier.Release{Partition: c.p, Drop: func(end int64) bool { return drop(c, end) }})
	}
	if n.tier != nil {
		n.tier.Release(ctx, releases...)
	}
	n.removeDeletedNow()
	topics := map[string]earlyDrops{}
	for _, c := range chosen {
		if t := topics[c.p.Name().Topic]; c.dropped.segments > 0 {
			t.segments += c.dropped.segments
			t.bytes += c.dropped.bytes
			topics[c.p.Name().Topic] = t
		}
	}
	return topics
}

// chooseOldest selects the segments that dropOldest deletes.
func (n *Node) chooseOldest(ctx context.Context, bytes int64,
	eligible func(*replica.Partition, *storage.Log) (below int64, ok bool)) []*earlyCandidate {
	var candidates earlyHeap
	n.eachOpen(ctx, func(p *replica.Partition) {
		c := &earlyCandidate{p: p, l: p.OpenedLog(), maxTimestamp: math.MinInt64}
		if c.l.Err() != nil {
			return
		}
		var ok bool
		if c.below, ok = eligible(p, c.l); ok && c.next(n) {
			candidates = append(candidates, c)
		}
	})
	heap.Init(&candidates)
	var chosen []*earlyCandidate
	for planned := int64(0); planned < bytes && len(candidates) > 0; {
		c := candidates[0]
		if c.taken == 0 {
			chosen = append(chosen, c)
		}
		c.taken++
		planned += c.bytes
		if c.next(n) {
			heap.Fix(&candidates, 0)
		} else {
			heap.Pop(&candidates)
		}
	}
	return chosen
}
