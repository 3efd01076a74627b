package manifest

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"

	"github.com/kbroker/kbroker/storage/vfs"
)

// ListsUnsynced reports whether AddUnsynced may be called.
func (m *Manifest) ListsUnsynced() bool { return !m.Disabled() && m.options.BootID != "" }

// AddUnsynced lists a segment that was just closed. A failure only means that it isn't listed until it is synced.
func (m *Manifest) AddUnsynced(l *Listing, e Entry) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if l.Entry() != nil || l.Withdrawn() {
		return
	}
	e.Unsynced = true
	m.put(l, &e)
	if m.unsynced.size == 0 || m.unsyncedChanged.Load() || m.appendUnsynced(l.record()) != nil {
		_ = m.writeUnsynced()
	}
}

// appendUnsynced appends a record, and then updates the checksum. If the process dies in between, the file is ignored,
// as after a restart of the machine. The caller holds mu.
func (m *Manifest) appendUnsynced(r Record) error {
	f, err := m.fs.Open(m.path(unsyncedFile), os.O_RDWR)
	if err != nil {
		return err
	}
	u, b := &m.unsynced, appendRecord(nil, r)
	if _, err = f.WriteAt(b, u.size); err == nil {
		u.size, u.crc = u.size+int64(len(b)), crc32.Update(u.crc, castagnoli, b)
		_, err = f.WriteAt(binary.BigEndian.AppendUint32(nil, u.crc), int64(len(m.options.BootID)+crcAt))
	}
	return errors.Join(err, f.Close())
}

// writeUnsynced replaces the file. If it can't, or if there is nothing to list, it removes the file. The caller holds
// mu.
func (m *Manifest) writeUnsynced() error {
	u := &m.unsynced
	u.size = 0
	m.unsyncedChanged.Store(false)
	if unsynced := records(m.listed, func(l *Listing) bool { return !l.Durable() }); len(unsynced) > 0 {
		u.exists = true
		b := encode(header{owner: m.options.Owner}, unsynced)
		if vfs.WriteFile(m.fs, m.path(unsyncedFile), append([]byte(m.options.BootID), b...), false) == nil {
			u.size, u.crc = int64(len(m.options.BootID)+len(b)), storedCRC(b)
			return nil
		}
	}
	return m.removeIf(&u.exists, unsyncedFile)
}
