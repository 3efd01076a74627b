package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/diskbudget"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// This file is the shell around package diskbudget: it admits appends, and executes the plans of a diskbudget.Monitor.
// It serves the memory budget of an in-memory node too.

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
	// estimate returns the size of the logs cheaply enough for each append, and measure returns it exactly.
	estimate, measure func() int64
	// checkRequested wakes monitorDiskUsage, unless that is pausing. grown wakes it in any case, because
	// Limits.CheckBytes have been appended. The capacity of both is 1.
	checkRequested, grown chan struct{}
	// appendedBytes counts toward the next signal on grown.
	appendedBytes atomic.Int64
	// cleanerBytes is the size of the cleaner's copies. In memory they use the headroom, not the budget for appends.
	cleanerBytes atomic.Int64

	// rejectedWrites and fileSystemFull are the next diskbudget.Measurement's fields of those names.
	rejectedWrites atomic.Int64
	fileSystemFull atomic.Bool

	// exhausted is the latest diskbudget.State.Exhausted, which covers the first checkedRejections of the rejectedWrites.
	exhausted         atomic.Bool
	checkedRejections atomic.Int64
	// earlyDroppedBytes counts the bytes that were deleted before their retention expired.
	earlyDroppedBytes atomic.Int64
}

func newDiskBudget(n *Node) *diskBudget {
	d := &diskBudget{checkRequested: make(chan struct{}, 1), grown: make(chan struct{}, 1)}
	if cfg := &n.cfg; cfg.MemoryUsed != nil {
		d.limits = diskbudget.NewMemoryLimits(cfg.MemoryBudget)
		d.estimate, d.measure = n.MemoryUsed, n.MemoryUsed
	} else {
		d.limits = diskbudget.NewLimits(cfg.DiskBudget, cfg.DiskSoftBytes, cfg.TieredStore != nil)
		d.estimate, d.measure = cfg.Manager.Usage().Bytes, cfg.Manager.DiskBytes
	}
	return d
}

// Admit returns ErrNoSpace, or in memory ErrMemoryBudget, if an append would exceed the budget. Clients can't use the
// coordinators' reserve.
func (d *diskBudget) Admit(origin storage.Origin, bytes int) error {
	if !d.limits.HasBudget() {
		return nil
	}
	limit := d.limits.Hard
	if origin == storage.OriginClient {
		limit = d.limits.ForClients()
	}
	if d.limits.InMemory {
		limit += d.cleanerBytes.Load()
	}

	used := d.estimate() + int64(bytes)
	if used > limit {
		return d.reject()
	}
	if used > d.limits.Evict {
		d.requestCheck()
	}
	if d.appendedBytes.Add(int64(bytes)) > d.limits.CheckBytes() {
		d.appendedBytes.Store(0)
		wake.Signal(d.grown)
	}
	return nil
}

func (d *diskBudget) reject() error {
	// Count the rejection before waking monitorDiskUsage, which reads this counter.
	d.rejectedWrites.Add(1)
	d.requestCheck()
	if d.limits.InMemory {
		return fmt.Errorf("%w (%d bytes)", storage.ErrMemoryBudget, d.limits.Budget())
	}
	return fmt.Errorf("%w: %w (%d bytes)", storage.ErrNoSpace, errBudgetExhausted, d.limits.Budget())
}

// isExhausted reports whether a write was rejected, and no check has found space since.
func (d *diskBudget) isExhausted() bool {
	return d.rejectedWrites.Load() != d.checkedRejections.Load() || d.exhausted.Load()
}

// aboveSoft reports whether space has to be freed without waiting for the usual intervals and delays.
func (d *diskBudget) aboveSoft() bool { return d.limits.AboveSoft(d.estimate()) }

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

// DiskStats returns the disk usage of this node's logs. It doesn't cover the memory budget.
func (n *Node) DiskStats() DiskStats {
	s := DiskStats{UsedBytes: n.cfg.Manager.DiskBytes()}
	if d := n.disk; !d.limits.InMemory {
		s.BudgetBytes = d.limits.Budget()
		s.EarlyDroppedBytes = d.earlyDroppedBytes.Load()
		s.RefusedWrites = d.rejectedWrites.Load()
		s.Full = d.isExhausted()
		if n.cfg.DeletesEarly {
			s.EarlyDeletionBytes = d.limits.Soft
		}
	}
	for _, d := range n.cfg.Manager.Dirs() {
		if d.Err != nil {
			s.OfflineDirs++
		}
	}
	return s
}

// DiskLimit returns the total log size above which this node frees space or rejects producers. It is 0 if there is no
// disk budget.
func (n *Node) DiskLimit() int64 {
	if n.disk.limits.InMemory {
		return 0
	}
	return min(n.disk.limits.Soft, n.disk.limits.ForClients())
}

// ShortOfSpace reports whether produce requests are rejected for lack of space, or on a disk may soon be.
func (n *Node) ShortOfSpace() bool {
	if n.disk.limits.InMemory {
		return n.disk.isExhausted()
	}
	return n.disk.isExhausted() || n.disk.limits.NearlyUsed(n.disk.measure()) || n.fileSystemNearlyFull()
}

// monitorDiskUsage keeps the logs within the budget, and frees as much space as possible if a file system is full. It
// runs until ctx is done.
func (n *Node) monitorDiskUsage(ctx context.Context) {
	monitor := diskbudget.NewMonitor(n.disk.limits)
	timer := time.NewTimer(math.MaxInt64) // without a budget, only a rejected write triggers a check
	defer timer.Stop()
	defer n.logLastRejections(monitor)

	for {
		if monitor.NeedsPeriodicChecks() {
			timer.Reset(diskInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-n.disk.checkRequested:
		case <-n.disk.grown:
		}

		// Above the eviction limit, every append requests a check. The pause limits how often one runs, but a fast
		// producer must not fill the budget meanwhile.
		pause := minFreeSpaceInterval
		if backOff := n.checkDisk(ctx, monitor); backOff {
			pause = diskInterval
		}
		timer.Reset(pause)
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-n.disk.grown:
			n.disk.requestCheck()
		}
	}
}

// checkDisk runs one check of the monitor, and reports whether the next one should wait.
func (n *Node) checkDisk(ctx context.Context, monitor *diskbudget.Monitor) (backOff bool) {
	before := monitor.State()
	found := diskbudget.Measurement{
		FileSystemFull: n.disk.fileSystemFull.Swap(false),
		UsedBytes:      n.disk.measure(),
		RejectedWrites: n.disk.rejectedWrites.Load(),
	}
	n.rollForBudget(ctx, found.UsedBytes)
	outcome := n.executeDiskPlan(ctx, monitor.StartCheck(found), found.UsedBytes)
	backOff = monitor.FinishCheck(outcome, n.fileSystemNearlyFull)
	state := monitor.State()

	// A standalone node cannot transfer leadership, and in memory all replicas fill up together.
	if state.ReportFull != before.ReportFull && n.lifecycle != nil && !n.disk.limits.InMemory {
		n.lifecycle.update(func(now int64, core *quorum.Lifecycle) { core.SetFull(now, state.ReportFull) })
	}

	if state.Exhausted != before.Exhausted {
		n.logSpace(state, found, outcome.UsedBytes)
	}
	n.disk.exhausted.Store(state.Exhausted)
	n.disk.checkedRejections.Store(found.RejectedWrites)
	return backOff
}

// logLastRejections logs rejected writes that no check has seen. A test stops its broker at once if a write fails.
func (n *Node) logLastRejections(monitor *diskbudget.Monitor) {
	if n.disk.isExhausted() && !monitor.State().Exhausted {
		found := diskbudget.Measurement{FileSystemFull: n.disk.fileSystemFull.Load()}
		n.logSpace(diskbudget.State{Exhausted: true}, found, n.disk.estimate())
	}
}

// logSpace logs that the node has run out of space, or has space again.
func (n *Node) logSpace(state diskbudget.State, found diskbudget.Measurement, usedBytes int64) {
	log := n.log.With("used_bytes", usedBytes, "budget_bytes", n.disk.limits.Budget())
	switch inMemory := n.disk.limits.InMemory; {
	case inMemory && state.Exhausted:
		log.Warn("the memory budget is exceeded; produce requests get KAFKA_STORAGE_ERROR until records or topics are " +
			"deleted or --memory-budget is raised")
	case inMemory:
		log.Info("memory is available for records again")
	case state.Exhausted:
		log.Warn("out of disk space; produce requests fail with KAFKA_STORAGE_ERROR until records or topics are deleted",
			"disk_full", found.FileSystemFull, "out_of_inodes", n.outOfInodes())
	default:
		log.Info("disk space is available again")
	}
}

// rollForBudget rolls the active segments that are large beside the free space. It leaves tiered partitions to
// evictTiered.
func (n *Node) rollForBudget(ctx context.Context, usedBytes int64) {
	if !n.disk.limits.MayNeedRolls(usedBytes) {
		return
	}
	var active []diskbudget.ActiveSegment[*replica.Partition]
	n.eachOpen(ctx, func(p *replica.Partition) {
		if l := p.OpenedLog(); p.RemoteLog() == nil && l.Err() == nil {
			active = append(active, diskbudget.ActiveSegment[*replica.Partition]{Log: p, Bytes: l.ActiveBytes()})
		}
	})

	now := n.cfg.Clock.NowMillis()
	for _, s := range diskbudget.ChooseRolls(active, n.disk.limits.Free(usedBytes)) {
		if l := s.Log.OpenedLog(); l != nil && ctx.Err() == nil {
			s.Log.RollEarly(l, now, diskbudget.MinRollBytes)
		}
	}
}

// executeDiskPlan frees space. usedBytes is the size of the logs for which the plan was made.
func (n *Node) executeDiskPlan(ctx context.Context, plan diskbudget.Plan, usedBytes int64) diskbudget.Outcome {
	var evicted, uploading int64
	switch {
	case plan.EvictAll:
		evicted = n.evictAllTiered(ctx)
	case plan.EvictBytes > 0:
		evicted, uploading = n.evictTiered(ctx, plan.EvictBytes, n.disk.limits.Evict)
	}

	deleted := false
	if plan.FreeSpace {
		deleted = n.freeDiskSpace(ctx, usedBytes, uploading)
		usedBytes = n.disk.measure()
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
	return n.outOfInodes()
}

// outOfInodes reports whether a data directory's file system can't create files, even if it has free bytes.
func (n *Node) outOfInodes() bool {
	return slices.ContainsFunc(n.cfg.Manager.Dirs(), func(dir dirs.DirState) bool {
		return dir.Err == nil && vfs.InodesOf(n.cfg.FS, dir.Path).Exhausted()
	})
}

// freeDiskSpace removes all files that are pending deletion, wakes the cleaner, and applies retention. With a budget
// and Config.DeletesEarly, it then deletes records of topics without a retention override, until usage is down to the
// soft limit. The bytes that pending uploads to tiered storage will free are treated as already free.
//
// freeDiskSpace reports whether anything was deleted. The caller can't tell that from the total size, since more may
// have been written meanwhile.
func (n *Node) freeDiskSpace(ctx context.Context, usedBefore, uploadingBytes int64) (freed bool) {
	n.removeDeletedNow() // first, because retention waits for the controller and for syncs
	n.cleaner.wake()
	expired := n.applyRetentionForSpace(ctx)
	n.removeDeletedNow()
	used := n.disk.measure()

	limits := n.disk.limits
	excess := used - uploadingBytes - limits.Soft
	droppedEarly := false
	if limits.HasBudget() && n.cfg.DeletesEarly && excess > 0 && n.configsAreCurrent(ctx) {
		droppedEarly = n.dropEarly(ctx, excess) > 0
		used = n.disk.measure()
	}
	return expired || droppedEarly || used < usedBefore
}

// removeDeletedNow removes the files of deleted logs without waiting for file.delete.delay.ms.
func (n *Node) removeDeletedNow() { n.removeDeleted(math.MaxInt64) }
