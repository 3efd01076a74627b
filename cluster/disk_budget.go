package cluster

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/diskbudget"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// This file executes the plans of a diskbudget.Monitor. With disk_admission.go and disk_room.go, it is the shell around
// package diskbudget. It serves the memory budget of an in-memory node too.

const (
	// diskInterval is the interval of periodic disk checks, and the backoff after a check that could free no space.
	diskInterval = time.Second
	// minFreeSpaceInterval is the minimum interval between two attempts to free space.
	minFreeSpaceInterval = 50 * time.Millisecond
)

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

// monitorDiskUsage keeps the logs within the budget and their file systems. It runs until ctx is done.
func (n *Node) monitorDiskUsage(ctx context.Context) {
	monitor := diskbudget.NewMonitor(n.disk.limits)
	timer := time.NewTimer(math.MaxInt64) // without a budget, appends and retention trigger the checks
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
		UsedBytes:      n.measureRooms(ctx),
		RejectedWrites: n.disk.rejectedWrites.Load(),
	}
	short := n.disk.shortDirectories()
	found.DirectoryShort = len(short) > 0
	n.rollForRoom(ctx, found.UsedBytes)
	outcome := n.executeDiskPlan(ctx, monitor.StartCheck(found), short, found.UsedBytes)
	backOff = monitor.FinishCheck(outcome, n.fileSystemNearlyFull)
	state := monitor.State()

	// A standalone node cannot transfer leadership, and in memory all replicas fill up together.
	if state.ReportFull != before.ReportFull && n.lifecycle != nil && !n.disk.limits.InMemory {
		n.lifecycle.update(func(now int64, core *quorum.Lifecycle) { core.SetFull(now, state.ReportFull) })
	}

	if state.Exhausted != before.Exhausted {
		n.logSpace(state, found, outcome.UsedBytes)
	}
	n.disk.recordCheck(state, found.RejectedWrites)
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

// executeDiskPlan frees space. short has the bytes that data directories lack, and usedBytes is the size of the logs
// for which the plan was made.
func (n *Node) executeDiskPlan(ctx context.Context, plan diskbudget.Plan, short map[*room]int64,
	usedBytes int64) diskbudget.Outcome {
	var all eviction
	switch {
	case plan.EvictAll:
		all.bytes = n.evictAllTiered(ctx)
	case plan.EvictBytes > 0:
		all = n.evictTiered(ctx, &room{}, plan.EvictBytes)
	}
	outcome := diskbudget.Outcome{UsedBytes: usedBytes, Freed: all.bytes > 0, UploadingBytes: all.uploadingBytes}

	for dir, missingBytes := range short {
		if missingBytes -= all.bytes; missingBytes > 0 && !plan.EvictAll {
			e := n.evictTiered(ctx, dir, missingBytes)
			outcome.Freed = outcome.Freed || e.bytes > 0
			outcome.UploadingBytes += e.uploadingBytes
		}
	}

	if plan.FreeSpace {
		deleted := n.freeDiskSpace(ctx, plan, usedBytes, all.uploadingBytes)
		outcome.Freed = outcome.Freed || deleted
		outcome.UsedBytes = n.disk.measure()
	}
	return outcome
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
	return n.outOfInodes() || n.disk.nearsCleanersRoom()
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
func (n *Node) freeDiskSpace(ctx context.Context, plan diskbudget.Plan, usedBefore, uploadingBytes int64) (freed bool) {
	// This comes first, because retention waits for the controller and for syncs.
	if plan.KeepSetAside {
		n.removeDeletedNow()
	} else {
		n.removeDeleted(math.MaxInt64)
	}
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

// removeDeletedNow removes the files of deleted logs and segments without waiting for file.delete.delay.ms.
func (n *Node) removeDeletedNow() { n.logRemoval(n.cfg.Manager.RemoveDeletedNow()) }
