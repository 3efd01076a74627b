package vfs

// Allocate reserves space for the first n bytes of a new file without writing them, and sets the file's size to n. ok
// is false if the file system doesn't support this; the caller must then write the bytes itself.
func Allocate(f File, n int64) (ok bool, err error) {
	m, inMemory := f.(*memFile)
	if !inMemory || m.fs.opts.TrackSync { // with TrackSync, Mem simulates a disk, so the caller must write the bytes
		return false, nil
	}
	return true, m.allocate(n)
}

func (f *memFile) allocate(n int64) error {
	err := f.check()
	if err == nil && f.readOnly {
		err = errReadOnly
	}
	if err != nil {
		return pathError("write", f.name, err)
	}
	f.node.write.Lock()
	defer f.node.write.Unlock()
	err = f.fs.before(Op{Kind: OpWrite, Name: f.name, Len: n})
	if err == nil && f.fs.budget.limit > 0 { // without a budget, a hole is as good as memory
		err = f.node.content.reserve(0, n, &f.fs.budget)
	}
	if err != nil {
		return pathError("write", f.name, err)
	}
	f.node.content.size.Store(max(n, f.node.content.size.Load()))
	f.node.modified.Store(f.fs.opts.Now().UnixNano())
	return nil
}

// Trim releases the memory that an in-memory file keeps for further appends, which can be half of all that it takes.
// The file can still grow. On other file systems, and for a missing file, Trim does nothing.
func Trim(fsys FS, name string) {
	m, inMemory := fsys.(*Mem)
	if !inMemory {
		return
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	if n, err := m.lookup(name); err == nil && n.content != nil {
		n.write.Lock()
		defer n.write.Unlock()
		n.content.trim(&m.budget)
	}
}
