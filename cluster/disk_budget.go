package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/diskbudget"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
)

// This file is the shell around package diskbudget: it admits appends, and executes the plans of a diskbudget.Monitor.

const (
	// diskInterval is the interval of periodic disk checks, and the backoff after a check that could free no space.
	diskInterval = time.Second
	// minFreeSpaceInterval is the minimum interval between two attempts to free space.
	minFreeSpaceInterval = 50 * time.Millisecond
)

var errBudgetExhausted = errors.New("the disk budget is exhausted")

// diskBudget is what appends and monitorDiskUsage share. It decides whether records may be appended, and counts
// rejected writes. It implements replica.DiskSpace, and is safe for concurrent use.
type diskBudget struct {
	limits diskbudget.Limits
	usage  *dirs.Usage
	// checkRequested wakes monitorDiskUsage. Its capacity is 1.
	checkRequested chan struct{}

	// rejectedWrites and fileSystemFull are the next diskbudget.Measurement's fields of those names.
	rejectedWrites atomic.Int64
	fileSystemFull atomic.Bool

	// exhausted is the latest diskbudget.State.Exhausted.
	exhausted atomic.Bool
	// earlyDroppedBytes counts the bytes that were deleted before their retention expired.
	earlyDroppedBytes atomic.Int64
}

func newDiskBudget(cfg Config) *diskBudget {
	return &diskBudget{
		limits:         diskbudget.NewLimits(cfg.DiskBudget, cfg.DiskSoftBytes, cfg.TieredStore != nil),
		usage:          cfg.Manager.Usage(),
		checkRequested: make(chan struct{}, 1),
	}
}

// Admit returns ErrNoSpace if an append would exceed the budget. Clients can't use the coordinators' reserve.
func (d *diskBudget) Admit(origin storage.Origin, bytes int) error {
	if !d.limits.HasBudget() {
		return nil
	}
	limit := d.limits.Hard
	if origin == storage.OriginClient {
		limit = d.limits.ForClients()
	}

	used := d.usage.Bytes() + int64(bytes)
	if used > d.limits.Evict {
		d.requestCheck()
	}
	if used <= limit {
		return nil
	}

	// Count the rejection before waking monitorDiskUsage, which reads this counter.
	d.rejectedWrites.Add(1)
	d.requestCheck()
	return fmt.Errorf("%w: %w (%d bytes)", storage.ErrNoSpace, errBudgetExhausted, d.limits.Hard)
}

// RecordNoSpace records that a write failed because the file system is full.
func (d *diskBudget) RecordNoSpace(err error) {
	if errors.Is(err, errBudgetExhausted) {
		return // Admit has counted it
	}
	d.rejectedWrites.Add(1)
	d.fileSystemFull.Store(true)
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
	// EarlyDeletionBytes is the size above which unexpired records are deleted, or 0 if they never are.
	EarlyDeletionBytes int64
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
		UsedBytes:         n.cfg.Manager.DiskBytes(),
		BudgetBytes:       n.disk.limits.Hard,
		EarlyDroppedBytes: n.disk.earlyDroppedBytes.Load(),
		RefusedWrites:     n.disk.rejectedWrites.Load(),
		Full:              n.disk.exhausted.Load(),
	}
	if n.cfg.DeletesEarly {
		s.EarlyDeletionBytes = n.disk.limits.Soft
	}
	for _, d := range n.cfg.Manager.Dirs() {
		if d.Err != nil {
			s.OfflineDirs++
		}
	}
	return s
}

// DiskLimit returns the total log size above which this node frees space or rejects producers. It is 0 if there is no
// budget.
func (n *Node) DiskLimit() int64 { return min(n.disk.limits.Soft, n.disk.limits.ForClients()) }

// ShortOfDiskSpace reports whether produce requests are rejected for lack of space, or may soon be.
func (n *Node) ShortOfDiskSpace() bool {
	return n.disk.exhausted.Load() || n.disk.limits.NearlyUsed(n.cfg.Manager.DiskBytes()) || n.fileSystemNearlyFull()
}

// monitorDiskUsage keeps the logs within the disk budget, and frees as much space as possible if a file system is full.
// It runs until ctx is done.
func (n *Node) monitorDiskUsage(ctx context.Context) {
	monitor := diskbudget.NewMonitor(n.disk.limits)
	periodic := time.NewTimer(math.MaxInt64) // without a budget, only a rejected write triggers a check
	defer periodic.Stop()

	for {
		if monitor.NeedsPeriodicChecks() {
			periodic.Reset(diskInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-periodic.C:
		case <-n.disk.checkRequested:
		}

		// Above the eviction limit, every append requests a check. The pause limits how often one runs.
		pause := minFreeSpaceInterval
		if backOff := n.checkDisk(ctx, monitor); backOff {
			pause = diskInterval
		}
		if !wake.Sleep(ctx, pause) {
			return
		}
	}
}

// checkDisk runs one check of the monitor, and reports whether the next one should wait.
func (n *Node) checkDisk(ctx context.Context, monitor *diskbudget.Monitor) (backOff bool) {
	before := monitor.State()
	found := diskbudget.Measurement{
		FileSystemFull: n.disk.fileSystemFull.Swap(false),
		UsedBytes:      n.cfg.Manager.DiskBytes(),
		RejectedWrites: n.disk.rejectedWrites.Load(),
	}
	outcome := n.executeDiskPlan(ctx, monitor.StartCheck(found), found.UsedBytes)
	backOff = monitor.FinishCheck(outcome, n.fileSystemNearlyFull)
	state := monitor.State()

	if state.ReportFull != before.ReportFull && n.lifecycle != nil { // a standalone node cannot transfer leadership
		n.lifecycle.update(func(now int64, core *quorum.Lifecycle) { core.SetFull(now, state.ReportFull) })
	}

	n.disk.exhausted.Store(state.Exhausted)
	switch {
	case state.Exhausted && !before.Exhausted:
		n.log.Warn("out of disk space; produce requests fail with KAFKA_STORAGE_ERROR until records or topics are deleted",
			"disk_full", found.FileSystemFull, "used_bytes", outcome.UsedBytes, "budget_bytes", n.disk.limits.Hard)
	case !state.Exhausted && before.Exhausted:
		n.log.Info("disk space is available again", "used_bytes", outcome.UsedBytes, "budget_bytes", n.disk.limits.Hard)
	}
	return backOff
}

// executeDiskPlan frees space. usedBytes is the size of the logs for which the plan was made.
func (n *Node) executeDiskPlan(ctx context.Context, plan diskbudget.Plan, usedBytes int64) diskbudget.Outcome {
	var evicted, uploading int64
	switch {
	case plan.EvictAll:
		evicted = n.EvictTiered(ctx)
	case plan.EvictBytes > 0:
		evicted, uploading = n.evictTiered(ctx, plan.EvictBytes, n.disk.limits.Evict)
	}

	deleted := false
	if plan.FreeSpace {
		deleted = n.freeDiskSpace(ctx, usedBytes, uploading)
		usedBytes = n.cfg.Manager.DiskBytes()
	}
	return diskbudget.Outcome{UsedBytes: usedBytes, Freed: deleted || evicted > 0, UploadingBytes: uploading}
}

// fileSystemNearlyFull reports whether a data directory's file system is nearly full. It doesn't detect file system
// quotas, which only show up as rejected writes.
func (n *Node) fileSystemNearlyFull() bool {
	for _, dir := range n.cfg.Manager.Dirs() {
		total, free := n.cfg.FS.Usage(dir.Path)
		if dir.Err == nil && diskbudget.NearlyFull(total, free) {
			return true
		}
	}
	return false
}

// freeDiskSpace applies retention, and immediately removes all files that are pending deletion. With a budget and
// Config.DeletesEarly, it then deletes records of topics without a retention override, until usage is down to the soft
// limit. The bytes that pending uploads to tiered storage will free are treated as already free.
//
// freeDiskSpace reports whether anything was deleted. The caller can't tell that from the total size, since more may
// have been written meanwhile.
func (n *Node) freeDiskSpace(ctx context.Context, usedBefore, uploadingBytes int64) (freed bool) {
	expired := len(n.applyRetention(ctx, everyPartition)) > 0
	n.removeDeletedNow()
	used := n.cfg.Manager.DiskBytes()

	limits := n.disk.limits
	excess := used - uploadingBytes - limits.Soft
	droppedEarly := false
	if limits.HasBudget() && n.cfg.DeletesEarly && excess > 0 && n.configsAreCurrent(ctx) {
		droppedEarly = n.dropEarly(ctx, excess, limits.Soft) > 0
		used = n.cfg.Manager.DiskBytes()
	}
	return expired || droppedEarly || used < usedBefore
}

// removeDeletedNow removes the files of deleted logs without waiting for file.delete.delay.ms.
func (n *Node) removeDeletedNow() { n.removeDeleted(math.MaxInt64) }
