package dirs

import (
	"sync/atomic"

	"github.com/kbroker/kbroker/storage"
)

// Usage is a running estimate of the disk usage of all logs of a Manager. Appends add to it, and Manager.DiskBytes
// recomputes it.
type Usage struct{ bytes atomic.Int64 }

// Bytes returns the current estimate, without accessing files.
func (u *Usage) Bytes() int64 { return u.bytes.Load() }

// Usage returns the Manager's disk usage counter.
func (m *Manager) Usage() *Usage { return &m.usage }

// DiskBytes returns the total size of the open logs' files, including indexes and deleted files that are still on disk.
// It also replaces the estimate in Usage with this value. It takes a few nanoseconds per segment, because the sizes of
// closed segments are cached.
func (m *Manager) DiskBytes() int64 { return m.MeasureLogs(func(string, int64) {}) }

// MeasureLogs is DiskBytes, and also passes the size of each log to add, with the path of its data directory.
func (m *Manager) MeasureLogs(add func(dataDir string, bytes int64)) (total int64) {
	before := m.usage.bytes.Load()
	m.mu.Lock()
	logs := make([]*storage.Log, 0, len(m.logs))
	for _, ml := range m.logs {
		if ml.log != nil {
			logs = append(logs, ml.log)
		}
	}
	for _, d := range m.deleted {
		add(d.in.path, d.bytes)
		total += d.bytes
	}
	m.mu.Unlock()

	for _, l := range logs {
		bytes := l.DiskBytes()
		add(l.DataDirPath(), bytes)
		total += bytes
	}
	m.usage.bytes.Add(total - before)
	return total
}
