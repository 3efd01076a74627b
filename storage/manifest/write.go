package manifest

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/kbroker/kbroker/storage/vfs"
)

// Flush stores the changes since the last write. After an error, the next call tries again.
func (m *Manifest) Flush() error {
	m.writeMu.Lock()
	defer m.writeMu.Unlock()
	m.mu.Lock()
	added := records(m.added, func(l *Listing) bool { return l.Durable() && !l.Withdrawn() })
	m.added = nil
	m.mu.Unlock()
	var err error
	switch changed := m.changed.Swap(false); {
	case changed:
		err = m.write()
	case len(added) == 0:
		return nil
	case m.journal.accepts(added):
		err = m.appendToJournal(added)
	default:
		err = m.write()
	}
	if err == nil {
		m.mu.Lock()
		err = m.writeUnsynced()
		m.mu.Unlock()
	}
	if err != nil {
		m.MarkChanged()
	}
	return err
}

// Store makes the manifest durable at once.
func (m *Manifest) Store() error {
	m.writeMu.Lock()
	defer m.writeMu.Unlock()
	return m.writeDurably()
}

// Withdraw durably removes segments before they are deleted or truncated, and stores a log start offset in the same
// write. It needs no disk space.
func (m *Manifest) Withdraw(listings []*Listing, start Start) error {
	return m.withdraw(listings, start, func(error) error { return m.markOutdated() })
}

// WithdrawToReplace is for segments that compaction replaces. It fails on a full disk, because their smaller
// replacement would contradict an outdated file.
func (m *Manifest) WithdrawToReplace(listings []*Listing) error {
	return m.withdraw(listings, m.Start(), func(err error) error { return err })
}

func (m *Manifest) withdraw(listings []*Listing, start Start, onFullDisk func(error) error) error {
	if m.Disabled() {
		return nil
	}
	m.writeMu.Lock()
	defer m.writeMu.Unlock()
	m.start.Store(&start)
	if err := m.exclude(listings); err != nil {
		return err
	}
	err := m.write()
	if vfs.OutOfSpace(err) {
		m.MarkChanged()
		err = onFullDisk(err)
	}
	if err != nil {
		return err
	}
	return m.fs.SyncDir(m.dir)
}

// markOutdated withdraws all segments without writing, and keeps the evidence of damage (see Stored.Outdated).
func (m *Manifest) markOutdated() error {
	m.hasOutdatedFile = true
	err := m.fs.Rename(m.path(File), m.path(outdatedFile))
	if vfs.OutOfSpace(err) || errors.Is(err, fs.ErrNotExist) {
		return m.remove(File)
	}
	return err
}

// exclude takes segments out of the list, and out of the file of unsynced segments.
func (m *Manifest) exclude(listings []*Listing) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, l := range listings {
		l.withdrawn.Store(true)
	}
	m.listed = slices.DeleteFunc(m.listed, (*Listing).Withdrawn)
	return m.writeUnsynced()
}

func (m *Manifest) writeDurably() error {
	if err := m.write(); err != nil {
		return err
	}
	return m.fs.SyncDir(m.dir)
}

// write replaces the main file, or removes it if it would say nothing. The directory is synced only if the file is new.
func (m *Manifest) write() error {
	m.journal.close()
	m.mu.Lock()
	durable := records(m.listed, (*Listing).Durable)
	m.mu.Unlock()
	h := header{start: m.Start(), activeTxns: m.ActiveTxns()}
	for i := range h.bounds {
		h.bounds[i] = m.bounds[i].Load()
	}
	if len(durable) == 0 && h == (header{start: Start{Unverified: h.start.Unverified}}) {
		return m.removeDurableFiles()
	}
	h.owner = m.options.Owner
	_, missing := m.fs.Stat(m.path(File))
	b := encode(h, durable)
	if err := vfs.WriteFile(m.fs, m.path(File), b, true); err != nil {
		return err
	}
	if err := m.removeSuperseded(); err != nil {
		return err
	}
	m.journal.follow(b, durable)
	if missing == nil {
		return nil
	}
	return m.fs.SyncDir(m.dir)
}

// removeSuperseded removes the files whose contents a new main file includes.
func (m *Manifest) removeSuperseded() error {
	return errors.Join(m.removeIf(&m.journal.exists, journalFile), m.removeIf(&m.hasOutdatedFile, outdatedFile))
}

func (m *Manifest) removeDurableFiles() error {
	if err := m.remove(File); err != nil {
		return err
	}
	return m.removeSuperseded()
}
