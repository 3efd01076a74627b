package control

import (
	"fmt"
	"net/http"

	"github.com/kbroker/kbroker/internal/base/progress"
	"github.com/kbroker/kbroker/internal/control/rest"
)

const (
	// snapshotMemoryFifths is the part of the memory limit that one snapshot may have.
	snapshotMemoryFifths = 2
	// processBytes is about what the process needs besides its logs and snapshots.
	processBytes = 16 << 20
	// snapshotCopies is how many times a snapshot is in memory while it is taken or uploaded, or restored into memory.
	snapshotCopies = 2
)

// Memory describes the memory of the brokers' process.
type Memory struct {
	// LimitBytes is how much the process may use. LogBytes is how much the logs of in-memory brokers take.
	LimitBytes, LogBytes int64
	// MachineBytes is the limit that the process would have without GOMEMLIMIT, or 0 if that is unknown. Between a lower
	// GOMEMLIMIT and this, the process is slower, but it isn't killed.
	MachineBytes int64
}

// snapshotLimit returns the size of the largest snapshot that fits in the memory beside the stored ones, or maxBytes
// if that is less. The text names that limit and the remedy.
func snapshotLimit(m Memory, storedBytes, maxBytes int64) (limit int64, text string) {
	const remedy = "Delete snapshots, topics or records, or give the process more memory"
	taken := m.LogBytes + storedBytes
	share := m.LimitBytes / 5 * snapshotMemoryFifths
	available := max(m.LimitBytes, m.MachineBytes)
	fitting := max(available-processBytes-taken, 0) / snapshotCopies

	limit = min(maxBytes, share, fitting)
	text = "A snapshot may have at most " + progress.Bytes(limit)
	switch {
	case limit == maxBytes:
		return limit, text + ". Delete topics or records"
	case limit == share && m.LimitBytes < available:
		return limit, fmt.Sprintf("%s, which is two fifths of the memory limit of %s. Delete topics or records, or raise "+
			"GOMEMLIMIT", text, progress.Bytes(m.LimitBytes))
	case limit == share:
		return limit, fmt.Sprintf("%s, which is two fifths of the memory limit of %s. %s", text,
			progress.Bytes(m.LimitBytes), remedy)
	}
	return limit, fmt.Sprintf("%s, because it must fit twice into the memory limit of %s, of which stored snapshots and "+
		"in-memory logs take %s. %s", text, progress.Bytes(available), progress.Bytes(taken), remedy)
}

// AdmitSnapshot returns an error if a snapshot of that size exceeds maxBytes, or doesn't fit in the memory.
func (c *Control) AdmitSnapshot(bytes, maxBytes int64) error {
	limit, text := snapshotLimit(c.cfg.States.Memory(), c.snapshots.totalBytes(), maxBytes)
	if bytes <= limit {
		return nil
	}
	return &rest.Problem{Status: http.StatusInsufficientStorage,
		Text: fmt.Sprintf("the snapshot would have %s. %s", progress.Bytes(bytes), text)}
}

// uploadLimit is the limit for an uploaded snapshot.
func (c *Control) uploadLimit() (maxBytes int64, text string) {
	return snapshotLimit(c.cfg.States.Memory(), c.snapshots.totalBytes(), maxSnapshotBytes)
}

func (s *snapshots) totalBytes() (bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, kept := range s.byName {
		bytes += int64(len(kept.file))
	}
	return bytes
}
