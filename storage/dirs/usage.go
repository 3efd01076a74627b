package dirs

import (
	"sync/atomic"

	"github.com/kbroker/kbroker/storage"
)

// Usage counts the bytes that all logs of a Manager have on disk. Appends add to it; Manager.DiskBytes corrects it.
type Usage struct{ bytes atomic.Int64 }

// Bytes returns the current count, without accessing files.
func (u *Usage) Bytes() int64 { return u.bytes.Load() }

// Usage returns the Manager's count.
func (m *Manager) Usage() *Usage { return &m.usage }

// DiskBytes returns how many bytes the open logs have on disk: batches, indexes, and deleted files that aren't removed
// yet. It also corrects Usage. It takes a few nanoseconds per segment, because the sizes of closed segments are cached.
func (m *Manager) DiskBytes() int64 {
	before := m.usage.bytes.Load()
	total := int64(0)
	m.mu.Lock()
	logs := make([]*storage.Log, 0, len(m.logs))
	for _, ml := range m.logs {
		if ml.log != nil {
			logs = append(logs, ml.log)
		}
	}
	for _, d := range m.deleted {
		total += d.bytes
	}
	m.mu.Unlock()
	for _, l := range logs {
		total += l.DiskBytes()
	}
	m.usage.bytes.Add(total - before)
	return total
}
