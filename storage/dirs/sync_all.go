package dirs

import (
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// defaultSyncFSThreshold is the default of Manager.syncFSThreshold. With fewer logs than this, syncing them one by one
// takes at most about a second. Syncing the whole file system can take just as long if other programs have a lot of
// unsynced data on it.
const defaultSyncFSThreshold = 1000

// syncFileSystems syncs the whole file system of each directory that has many unsynced logs, if the operating system
// supports that. In all other cases, Close syncs each log separately.
func (m *Manager) syncFileSystems() {
	for _, d := range m.dirs {
		m.mu.Lock()
		logs, lock, failed := m.openLogs(d), d.lock, d.err != nil
		m.mu.Unlock()
		unsynced := 0
		for _, l := range logs {
			if l.DurableEndOffset() < l.LogEndOffset() {
				unsynced++
			}
		}
		if unsynced >= m.syncFSThreshold && !failed && lock != nil {
			storage.SyncLogs(logs, func() bool { return vfs.SyncAll(lock) })
		}
	}
}
