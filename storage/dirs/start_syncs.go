package dirs

import "github.com/kbroker/kbroker/storage/vfs"

// The changes that startup makes to a data directory, such as removing the clean shutdown marker, must be durable
// before any log in that directory is opened. The next startup relies on them to decide whether the logs need recovery.
// On a disk, making them durable takes several syncs, so these syncs run concurrently with the rest of startup.

// runInBackground runs a task for a directory, after all earlier tasks for that directory. If the file system is on a
// disk, runInBackground returns immediately, and an error from the task takes the directory offline. Otherwise it runs
// the task synchronously and returns its error. The caller has exclusive access to d or holds mu.
func (m *Manager) runInBackground(d *dataDir, work func() error) error {
	if !vfs.OnDisk(m.cfg.FS) {
		return work()
	}
	before, done := d.backgroundDone, make(chan struct{})
	d.backgroundDone = done
	go func() {
		defer close(done)
		if before != nil {
			<-before
		}
		if err := work(); err != nil {
			m.failDir(d, err)
		}
	}()
	return nil
}

// awaitBackground waits for all runInBackground tasks of a directory. The caller must not hold mu.
func (m *Manager) awaitBackground(d *dataDir) {
	m.mu.Lock()
	done := d.backgroundDone
	m.mu.Unlock()
	if done != nil {
		<-done
	}
}

// AwaitStartupSyncs waits until the changes that startup made to the data directories are durable.
func (m *Manager) AwaitStartupSyncs() {
	for _, d := range m.dirs {
		m.awaitBackground(d)
	}
}
