package dirs

import "github.com/kbroker/kbroker/storage"

// CheckpointedRecoveryPoint returns a partition's recovery point from the checkpoint file, or -1 if it has none. After
// a clean shutdown, that is where its log ended.
func (m *Manager) CheckpointedRecoveryPoint(tp storage.TopicPartition) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, d := range m.dirs {
		_, stored := d.stored[tp]
		if point, ok := d.saved[recoveryPoints][tp]; ok && stored && d.err == nil {
			return point
		}
	}
	return -1
}
