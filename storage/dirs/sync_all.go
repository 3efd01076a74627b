package dirs

import (
	"slices"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// defaultSyncFSThreshold is the default of Manager.syncFSThreshold. With fewer logs than this, syncing them one by one
// takes at most about a second. Syncing the whole file system can take just as long if other programs have a lot of
// unsynced data on it.
const defaultSyncFSThreshold = 1000

// syncFileSystems syncs the logs of each directory together, if the operating system has a faster way to do that: one
// flush of the drive for all files, or a sync of the whole file system. In all other cases, Close syncs each log
// separately.
func (m *Manager) syncFileSystems() {
	for _, d := range m.dirs {
		m.mu.Lock()
		logs, lock, failed := m.openLogs(d), d.lock, d.err != nil
		m.mu.Unlock()
		// A linked partition may be on another file system.
		logs = slices.DeleteFunc(logs, func(l *storage.Log) bool { return d.linked[l.Partition()] })
		unsynced := 0
		for _, l := range logs {
			if l.DurableEndOffset() < l.LogEndOffset() {
				unsynced++
			}
		}
		switch {
		case failed || lock == nil:
		case unsynced > 1 && vfs.SharesFlush(m.cfg.FS):
			storage.SyncLogs(logs, func(names []string) bool {
				err := vfs.SyncFiles(m.cfg.FS, append(names, d.path))
				if err != nil && !vfs.Unavailable(err) {
					m.failDir(d, err) // a second sync could report success although data was lost
				}
				return err == nil
			})
		case unsynced >= m.syncFSThreshold:
			storage.SyncLogs(logs, func([]string) bool { return vfs.SyncAll(lock) })
		}
	}
}
