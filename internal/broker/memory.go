package broker

import (
	"context"
	"log/slog"
	"math"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	// freeMemoryInterval is the minimum interval between two attempts to free memory.
	freeMemoryInterval = 50 * time.Millisecond
	// memoryRecoveryTime and recoveryThresholdPercent define when an exhausted budget counts as available again. First, no
	// write may have been rejected for memoryRecoveryTime.
	memoryRecoveryTime = time.Second
	// Second, memory usage must be below recoveryThresholdPercent of the budget.
	recoveryThresholdPercent = 95
)

// memoryBudget returns how many bytes records may take if they are kept in memory.
func memoryBudget(cfg *config.Config) int64 {
	if cfg.MemoryBudget > 0 {
		return cfg.MemoryBudget
	}
	return config.UnknownMachineBudget
}

// memoryLimit returns the memory of the container or machine, or the Go runtime's limit if that is lower.
func memoryLimit() int64 {
	limit := debug.SetMemoryLimit(-1) // a negative value only reads it
	if machine, _ := config.MachineMemory(); machine > 0 {
		return min(limit, machine)
	}
	return limit
}

// memoryMonitor enforces the memory budget of an in-memory broker. When a write exceeds the budget, the monitor logs
// one warning and applies retention repeatedly until memory is available. Deleted files are removed immediately,
// because file.delete.delay.ms only matters for files on disk that a program may still have open.
type memoryMonitor struct {
	fs       *vfs.Mem
	budget   int64
	rejected chan struct{} // signals a rejected write; buffers one signal
	// exhausted is set when a write is rejected, and cleared when memory is available again. It is shared by all monitors
	// of the same file system.
	exhausted *atomic.Bool
	log       *slog.Logger
}

func newMemoryMonitor(budget int64, log *slog.Logger) *memoryMonitor {
	k := &memoryMonitor{budget: budget, rejected: make(chan struct{}, 1), exhausted: new(atomic.Bool), log: log}
	k.fs = vfs.NewMem(vfs.MemOptions{Budget: budget, OnRejected: func() {
		k.exhausted.Store(true)
		wake.Signal(k.rejected)
	}})
	return k
}

// memoryExhausted reports whether the broker keeps records in memory and has exhausted its budget.
func (b *Broker) memoryExhausted() bool {
	live := b.live()
	return live != nil && live.memory != nil && live.memory.exhausted.Load()
}

// run frees memory after each rejected write, until ctx is done.
func (k *memoryMonitor) run(ctx context.Context, node *cluster.Node, manager *dirs.Manager) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-k.rejected:
		}
		k.exhausted.Store(true)
		k.log.Warn(
			"the memory budget is exceeded; produce requests get KAFKA_STORAGE_ERROR until records or topics are deleted or "+
				"--memory-budget is raised",
			"budget_bytes", k.budget, "used_bytes", k.fs.Used())
		if !k.freeUntilAvailable(ctx, node, manager) {
			return nil
		}
		k.exhausted.Store(false)
		k.log.Info("memory is available for records again", "budget_bytes", k.budget, "used_bytes", k.fs.Used())
	}
}

// freeUntilAvailable frees memory immediately and again after each rejected write. It returns true once memory is
// available and no write has been rejected for memoryRecoveryTime, or false if ctx is done first.
func (k *memoryMonitor) freeUntilAvailable(ctx context.Context, node *cluster.Node, manager *dirs.Manager) bool {
	quiet := time.NewTimer(memoryRecoveryTime)
	pause := time.NewTimer(0)
	defer quiet.Stop()
	defer pause.Stop()
	for {
		node.ApplyRetention(ctx)
		node.EvictTiered(ctx)
		k.removeNow(manager.RemoveDeleted)
		pause.Reset(freeMemoryInterval)
		select {
		case <-ctx.Done():
			return false
		case <-pause.C:
		}
		select {
		case <-ctx.Done():
			return false
		case <-k.rejected:
			quiet.Reset(memoryRecoveryTime)
		case <-quiet.C:
			if k.fs.Used() < k.budget/100*recoveryThresholdPercent {
				return true
			}
			// Check again later, because time-based retention may free more memory.
			quiet.Reset(memoryRecoveryTime)
		}
	}
}

// removeDeleted frees the memory of deleted partitions.
func (k *memoryMonitor) removeDeleted(manager *dirs.Manager) {
	k.removeNow(manager.RemoveDeletedPartitions)
}

// removeNow removes deleted files without waiting for file.delete.delay.ms.
func (k *memoryMonitor) removeNow(remove func(nowMillis int64) error) {
	if err := remove(math.MaxInt64); err != nil {
		k.log.Error("failed to remove the files of deleted logs", "error", err)
	}
}
