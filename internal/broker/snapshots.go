package broker

import (
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/storage/dirs"
)

// Memory implements control.States.
func (b *Broker) Memory() control.Memory {
	m := control.Memory{LimitBytes: memoryLimit(), MachineBytes: config.DefaultHeapLimit()}
	if s := b.live(); s != nil && b.cfg.InMemory() {
		m.LogBytes = s.node.MemoryUsed()
	}
	return m
}

func (s *swap) FileSizes() ([]int64, error) { return dirs.ContentSizes(s.old.fs, s.old.dirs) }
