package broker

import (
	"context"
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	// unknownMachineBudget is the default memory budget, in bytes, if the system doesn't report its memory size.
	unknownMachineBudget = 1 << 30
	// freeMemoryInterval is the minimum interval between two attempts to free memory.
	freeMemoryInterval = 50 * time.Millisecond
	// memoryRecoveryTime is how long no write may be rejected before the budget counts as available again.
	memoryRecoveryTime = time.Second
	// recoveryThresholdPercent is the percentage of the budget that usage must also be below for the budget to count as
	// available again.
	recoveryThresholdPercent = 95
)

// memoryBudget returns how many bytes records may take if they are kept in memory.
func memoryBudget(cfg *config.Config) int64 {
	if cfg.MemoryBudget > 0 {
		return cfg.MemoryBudget
	}
	return unknownMachineBudget
}

// memoryMonitor enforces the memory budget when records are kept in memory. When a write exceeds it, it logs that once,
// and applies retention repeatedly until memory is available. Deleted files are removed immediately:
// file.delete.delay.ms exists for programs that still have a file open on disk.
type memoryMonitor struct {
	fs       *vfs.Mem
	budget   int64
	rejected chan struct{} // signals a rejected write; buffers one signal
	// exhausted is set from a rejected write until memory is available again. The monitors of one file system share it.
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

// run frees memory after each rejected write until ctx ends.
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

// freeUntilAvailable frees memory, immediately and after each rejected write, until memory is available and no write
// was rejected for memoryRecoveryTime. It returns false if ctx ends.
func (k *memoryMonitor) freeUntilAvailable(ctx context.Context, node *cluster.Node, manager *dirs.Manager) bool {
	quiet := time.NewTimer(memoryRecoveryTime)
	pause := time.NewTimer(0)
	defer quiet.Stop()
	defer pause.Stop()
	for {
		node.ApplyRetention(ctx)
		node.EvictTiered(ctx)
		k.removeDeleted(manager)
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
			quiet.Reset(memoryRecoveryTime) // retention may free memory as time passes
		}
	}
}

// removeDeleted frees the memory of deleted logs.
func (k *memoryMonitor) removeDeleted(manager *dirs.Manager) {
	if err := manager.RemoveDeleted(math.MaxInt64); err != nil {
		k.log.Error("failed to remove the files of deleted logs", "error", err)
	}
}
