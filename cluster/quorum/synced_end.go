package quorum

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"os"
	"path"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage/vfs"
)

// SyncedEndFile shows that a cluster node's metadata log has lost its end, which otherwise looks like a shorter log or
// an interrupted write. It holds the index of an entry that was synced (8 bytes, big-endian), and the CRC-32C of that,
// twice, so that a torn write leaves a valid copy. It is only a lower bound, so it is overwritten without a sync,
// except before the log shrinks. It is written once the quorum has other nodes.
const SyncedEndFile = "synced-end"

// syncedEndBytes is the size of one copy.
const syncedEndBytes = 12

// syncedEnd maintains SyncedEndFile. The zero value does nothing.
type syncedEnd struct {
	fs   vfs.FS
	name string
	// index is at least the value in the file.
	index uint64
	// failing is true if the last raise has failed.
	failing bool
}

// unknownEnd is the index of a corrupt file, which may have had any.
const unknownEnd = math.MaxUint64

// readSyncedEnd reads the file in dir. A missing, zeroed or torn one proves nothing, because power failures can leave
// that on all nodes.
func readSyncedEnd(fsys vfs.FS, dir string) syncedEnd {
	e := syncedEnd{fs: fsys, name: path.Join(dir, SyncedEndFile)}
	b, _ := vfs.ReadFile(fsys, e.name, 2*syncedEndBytes)
	valid := false
	for c := range slices.Chunk(b, syncedEndBytes) {
		if len(c) == syncedEndBytes && binary.BigEndian.Uint32(c[8:]) == crc32.Checksum(c[:8], metadata.Castagnoli) {
			e.index, valid = max(e.index, binary.BigEndian.Uint64(c)), true
		}
	}
	if !valid && len(b) >= 2 && binary.BigEndian.Uint16(b) != 0 { // no write, however torn, starts with such an index
		e.index = unknownEnd
	}
	return e
}

// raise records that the entries up to index are synced. If that fails, the file's old value still holds. It returns
// only the first error of a series.
func (e *syncedEnd) raise(index uint64) error {
	if e.fs == nil || index <= e.index {
		return nil
	}
	e.index = index
	err := e.write(index, func(vfs.File) error { return nil })
	repeated := e.failing
	if e.failing = err != nil; repeated {
		return nil
	}
	return err
}

// lower must succeed before the entries after index are removed.
func (e *syncedEnd) lower(index uint64) error {
	if index >= e.index {
		return nil
	}
	if err := e.write(index, vfs.File.Sync); err != nil {
		return vfs.PlainNoSpace(err)
	}
	e.index = index
	return nil
}

func (e *syncedEnd) write(index uint64, finish func(vfs.File) error) error {
	f, err := e.fs.Open(e.name, os.O_RDWR|os.O_CREATE)
	if err != nil {
		return err
	}
	b := binary.BigEndian.AppendUint64(nil, index)
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(b, metadata.Castagnoli))
	if _, err = f.WriteAt(slices.Repeat(b, 2), 0); err == nil {
		err = finish(f)
	}
	return errors.Join(err, f.Close())
}

// trackSyncedEnd starts to maintain SyncedEndFile in a log that has just been opened. If the log has lost entries that
// other nodes may rely on, the node doesn't vote until it has caught up.
func (m *MetadataLog) trackSyncedEnd(s *controllerState) {
	m.end = readSyncedEnd(m.fs, m.dir)
	last := uint64(m.log.LogEndOffset())
	if last >= m.end.index {
		return
	}
	cause := fmt.Sprintf("entry %d was synced", m.end.index)
	if m.end.index == unknownEnd {
		cause = "the file is corrupt"
	}
	m.out.Warn("the metadata log may have lost its end; this node doesn't vote until it has caught up, which needs a "+
		"majority of the voters without it. If no other node has the entries, remove the file and restart",
		"last_entry", last, "file", m.end.name, "cause", cause)
	m.joining, s.joining = true, true
}

// prepareSyncedEnd must succeed before w changes the log.
func (m *MetadataLog) prepareSyncedEnd(w *logWrite) error {
	keep := uint64(m.log.LogEndOffset())
	if w.snapshot != nil {
		keep = min(keep, w.snapshot.GetMetadata().GetIndex())
	}
	if len(w.entries) > 0 {
		keep = min(keep, w.entries[0].GetIndex()-1)
	}
	if keep >= m.end.index {
		return nil
	}
	if m.joining { // the file may be the only reason
		if err := m.storeJoining(); err != nil {
			return err
		}
	}
	return m.end.lower(keep)
}

// raiseSyncedEnd is called after the log has been synced.
func (m *MetadataLog) raiseSyncedEnd() {
	if err := m.end.raise(uint64(m.log.LogEndOffset())); err != nil {
		m.out.Warn("cannot record the metadata log's end; a restart may not notice if the log has lost it", "file",
			m.end.name, "error", err)
	}
}
