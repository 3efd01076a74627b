package manifest

import "github.com/kbroker/kbroker/storage/vfs"

// maxUnsyncedRecords limits the work of a roll. Further segments are listed only once they are synced.
const maxUnsyncedRecords = 1024

// ListsUnsynced reports whether AddUnsynced may be called.
func (m *Manifest) ListsUnsynced() bool { return !m.Disabled() && m.options.BootID != "" }

// AddUnsynced lists a segment that was just closed. A failure only means that it isn't listed until it is synced.
func (m *Manifest) AddUnsynced(l *Listing, e Entry) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if l.Entry() != nil {
		return
	}
	e.Unsynced = true
	m.put(l, &e)
	_ = m.writeUnsynced()
}

// writeUnsynced replaces the file. If it can't, or if there is nothing to list, it removes the file. The caller holds
// mu.
func (m *Manifest) writeUnsynced() error {
	if unsynced := records(m.listed, func(l *Listing) bool { return !l.Durable() }); len(unsynced) > 0 {
		m.hasUnsyncedFile = true
		b := encode(header{owner: m.options.Owner}, unsynced[:min(len(unsynced), maxUnsyncedRecords)])
		if vfs.WriteFile(m.fs, m.path(unsyncedFile), append([]byte(m.options.BootID), b...), false) == nil {
			return nil
		}
	}
	if !m.hasUnsyncedFile {
		return nil
	}
	err := m.remove(unsyncedFile)
	m.hasUnsyncedFile = err != nil
	return err
}
