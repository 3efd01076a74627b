package dirs

import "github.com/kbroker/kbroker/storage/vfs"

// What a start changes in a data directory itself has to be durable before any log in it is opened, because the next
// start judges the logs by it. On a disk that takes several syncs, so it is done beside the rest of the start.

// runInBackground does some work on a directory, after all earlier work of that kind. On a disk it returns immediately,
// and an error takes the directory offline. Otherwise it returns the error. The caller has d for itself or holds mu.
func (m *Manager) runInBackground(d *dataDir, work func() error) error {
	if !vfs.OnDisk(m.cfg.FS) {
		return work()
	}
	before, done := d.settled, make(chan struct{})
	d.settled = done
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

// settle waits until all work that runInBackground began on a directory is done. The caller doesn't hold mu.
func (m *Manager) settle(d *dataDir) {
	m.mu.Lock()
	done := d.settled
	m.mu.Unlock()
	if done != nil {
		<-done
	}
}

// Settle waits until what the start has changed in the data directories themselves is durable.
func (m *Manager) Settle() {
	for _, d := range m.dirs {
		m.settle(d)
	}
}
