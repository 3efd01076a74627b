package vfs

// SharesFlush reports whether SyncFiles is much faster than syncing each file. That is so on macOS, where a sync
// consists of a cheap write to the drive and a flush of the drive's whole cache, which takes 5 to 18 ms.
func SharesFlush(fsys FS) bool {
	if m, inMemory := fsys.(*Mem); inMemory && m.opts.SharedFlush {
		return true
	}
	return OnDisk(fsys) && sharesFlush
}

// SyncFiles makes files and directories durable, with one flush for each drive. It requires SharesFlush. List
// the files before the directories, which some file systems can't flush. As after any failed sync, an error
// means that data may be lost even if a later sync succeeds.
func SyncFiles(fsys FS, names []string) error {
	if m, inMemory := fsys.(*Mem); inMemory {
		return m.syncTogether(names)
	}
	return syncTogether(names)
}

// syncTogether counts as one operation.
func (m *Mem) syncTogether(names []string) error {
	if err := m.before(Op{Kind: OpSync, Name: "/"}); err != nil {
		return syncFailed("/", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range names {
		n, err := m.lookup(name)
		switch {
		case err != nil:
			return syncFailed(name, err)
		case n.content != nil:
			n.syncFiles()
		case m.opts.TrackSync:
			m.persistDir(n)
		}
	}
	return nil
}
