package broker

import (
	"math"
	"runtime/debug"

	"github.com/kbroker/kbroker/cluster/diskbudget"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage/vfs"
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

// newRecordsFS returns the file system for the logs of an in-memory broker. Its node rejects appends at the budget.
func newRecordsFS(budget int64) *vfs.Mem {
	return vfs.NewMem(vfs.MemOptions{Budget: budget, Headroom: diskbudget.MemoryHeadroom(budget)})
}

// memoryExhausted reports whether the broker keeps records in memory and has exhausted its budget.
func (b *Broker) memoryExhausted() bool {
	live := b.live()
	return live != nil && live.node.MemoryExhausted()
}

// freeDeletedTopics frees the memory of deleted topics immediately. file.delete.delay.ms only matters for files on disk
// that a program may still have open.
func (s *state) freeDeletedTopics(d metadata.Delta, _ *metadata.Image) {
	if len(d.DeletedTopics) == 0 {
		return
	}
	if err := s.manager.RemoveDeletedPartitions(math.MaxInt64); err != nil {
		s.broker.log.Error("failed to remove the files of deleted logs", "error", err)
	}
}
