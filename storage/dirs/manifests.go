package dirs

import "github.com/kbroker/kbroker/storage/vfs"

// manifestsFile is a file in a cluster node's data directory. It shows that each log has been synced by a
// version that keeps manifests, so that a missing manifest was lost (storage.OpenOptions.ExpectManifest). Without the
// file, logs are taken as they are found.
const manifestsFile = "kbroker-manifests"

// manifestsText keeps manifestsFile from being cleaned up as empty.
const manifestsText = "Keep this file. The broker needs it to notice lost segments.\n"

// markManifests creates manifestsFile. If that fails, the next checkpoint tries again. The caller doesn't hold mu.
func (m *Manager) markManifests(d *dataDir) {
	m.mu.Lock()
	needed := m.cfg.Replicated && !d.hasManifests
	m.mu.Unlock()
	if !needed {
		return
	}
	if vfs.WriteFile(m.cfg.FS, d.path+"/"+manifestsFile, []byte(manifestsText), true) != nil ||
		m.cfg.FS.SyncDir(d.path) != nil {
		return
	}
	m.mu.Lock()
	d.hasManifests = true
	m.mu.Unlock()
}

// dirsToMark returns the directories that can get manifestsFile once their open logs have been synced.
func (m *Manager) dirsToMark() (dirs []*dataDir) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, d := range m.dirs {
		if m.cfg.Replicated && !d.hasManifests && d.err == nil && m.allOpen(d) {
			dirs = append(dirs, d)
		}
	}
	return dirs
}

// allOpen reports whether all of a directory's partitions have been opened. The caller holds mu.
func (m *Manager) allOpen(d *dataDir) bool {
	for tp := range d.stored {
		if ml := m.logs[tp]; tp.Topic != metadataTopic && (ml == nil || ml.log == nil) {
			return false
		}
	}
	return true
}

// HasManifests reports whether a data directory's logs all have a manifest if they need one.
func HasManifests(fsys vfs.FS, dir string) bool {
	_, err := fsys.Stat(dir + "/" + manifestsFile)
	return err == nil
}
