package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/quorum"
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
