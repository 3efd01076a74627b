package dirs

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// StartJournalFile is the file of a data directory that has the log start offsets that have advanced since the last
// checkpoint. Any number of logs share one append to it, whereas each log's manifest would need its own fsyncs. A
// checkpoint moves the offsets to the manifests, so the file is gone after a clean shutdown.
//
// An entry has a topic ID (16 bytes), a partition (4), an offset (8), and the CRC-32C of these (4), all big-endian. A
// partition's highest offset counts. An entry with a wrong checksum is ignored.
const StartJournalFile = "kbroker-log-starts"

const (
	journalKeyBytes   = len(storage.TopicID{}) + 4
	journalCRCAt      = journalKeyBytes + 8
	journalEntryBytes = journalCRCAt + 4
	// maxObsoleteEntries is the number of superseded entries at which the file is rewritten.
	maxObsoleteEntries = 1 << 16
)

// journalKey is a topic ID and a partition, as they are stored.
type journalKey [journalKeyBytes]byte

func journalKeyOf(id storage.TopicID, partition int32) (key journalKey) {
	binary.BigEndian.PutUint32(key[copy(key[:], id[:]):], uint32(partition))
	return key
}

type journalEntries map[journalKey]int64

func journalCRC(entry []byte) uint32 {
	return crc32.Checksum(entry[:journalCRCAt], crc32.MakeTable(crc32.Castagnoli))
}

func (entries journalEntries) encode() []byte {
	b := make([]byte, 0, len(entries)*journalEntryBytes)
	byBytes := func(a, b journalKey) int { return bytes.Compare(a[:], b[:]) }
	for _, key := range slices.SortedFunc(maps.Keys(entries), byBytes) {
		b = binary.BigEndian.AppendUint64(append(b, key[:]...), uint64(entries[key]))
		b = binary.BigEndian.AppendUint32(b, journalCRC(b[len(b)-journalCRCAt:]))
	}
	return b
}

func decodeJournal(b []byte) journalEntries {
	entries := journalEntries{}
	for ; len(b) >= journalEntryBytes; b = b[journalEntryBytes:] {
		if binary.BigEndian.Uint32(b[journalCRCAt:]) == journalCRC(b) {
			key := journalKey(b)
			entries[key] = max(entries[key], int64(binary.BigEndian.Uint64(b[journalKeyBytes:])))
		}
	}
	return entries
}

// readJournal reads a data directory's journal. A missing file has no entries.
func readJournal(fsys vfs.FS, dir string) (journalEntries, error) {
	b, err := vfs.ReadFile(fsys, dir+"/"+StartJournalFile, maxCheckpointFile)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return decodeJournal(b), err
}

// startJournal owns a StartJournalFile. Its locks are taken after all others.
type startJournal struct {
	fs  vfs.FS
	dir string

	// writing has an element while the file is being written. It is taken before mu, and guards the next two fields.
	writing chan struct{}
	// written is the number of entries in the file.
	written int
	// torn is true after a failed write. The file's contents are then unknown, so the next write replaces it.
	torn bool

	mu sync.Mutex
	// entries are the durable offsets. They change only with both locks held.
	entries journalEntries
	// lowerings counts the calls of lower that have changed the file. It is guarded like entries.
	lowerings int
	// next collects the offsets that arrive during a write, or is nil.
	next *journalWrite
}

// journalWrite is one append.
type journalWrite struct {
	entries journalEntries
	done    chan struct{}
	err     error
}

func newStartJournal(fsys vfs.FS, dir string) *startJournal {
	return &startJournal{fs: fsys, dir: dir, writing: make(chan struct{}, 1), entries: journalEntries{}}
}

// load reads the file that the previous process has left. Only an older version, which doesn't maintain the file,
// leaves it behind a clean shutdown. It is removed then.
func (j *startJournal) load(cleanShutdown bool) (err error) {
	if !cleanShutdown {
		if j.entries, err = readJournal(j.fs, j.dir); err != nil {
			return err
		}
	}
	// Readers are about to see these offsets, and the previous process may not have synced them.
	if err := j.replace(j.entries); !vfs.OutOfSpace(err) {
		return err
	}
	return nil
}

// offset returns a partition's offset, or 0.
func (j *startJournal) offset(key journalKey) int64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.entries[key]
}

// journalSnapshot is a copy of a journal's state.
type journalSnapshot struct {
	entries   journalEntries
	lowerings int
}

func (j *startJournal) snapshot() journalSnapshot {
	j.mu.Lock()
	defer j.mu.Unlock()
	return journalSnapshot{entries: maps.Clone(j.entries), lowerings: j.lowerings}
}

// advance durably raises a partition's offset. The calls that arrive during one write share the next.
func (j *startJournal) advance(key journalKey, offset int64) error {
	j.mu.Lock()
	first := j.next == nil
	if first {
		j.next = &journalWrite{entries: journalEntries{}, done: make(chan struct{})}
	}
	w := j.next
	w.entries[key] = max(offset, j.entries[key])
	j.mu.Unlock()
	if !first {
		<-w.done
		return w.err
	}
	j.writing <- struct{}{}
	j.mu.Lock()
	j.next = nil
	j.mu.Unlock()
	w.err = j.append(w.entries)
	<-j.writing
	close(w.done)
	return w.err
}

// append adds entries to the file. The caller holds writing.
func (j *startJournal) append(added journalEntries) error {
	if j.written == 0 || j.torn || j.written-len(j.entries) >= maxObsoleteEntries {
		all := maps.Clone(j.entries)
		maps.Copy(all, added)
		return j.replace(all)
	}
	j.torn = true
	f, err := j.fs.Open(j.dir+"/"+StartJournalFile, os.O_RDWR)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	if _, err := f.WriteAt(added.encode(), int64(j.written*journalEntryBytes)); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	j.written, j.torn = j.written+len(added), false
	j.mu.Lock()
	defer j.mu.Unlock()
	maps.Copy(j.entries, added)
	return nil
}

// replace replaces the file, or removes it if there are no entries. The caller holds writing.
func (j *startJournal) replace(entries journalEntries) (err error) {
	j.torn = true
	if name := j.dir + "/" + StartJournalFile; len(entries) > 0 {
		err = vfs.WriteFile(j.fs, name, entries.encode(), true)
	} else if err = j.fs.Remove(name); errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err == nil {
		err = j.fs.SyncDir(j.dir)
	}
	if err != nil {
		return err
	}
	j.written, j.torn = len(entries), false
	j.mu.Lock()
	defer j.mu.Unlock()
	j.entries = entries
	return nil
}

// lower durably lowers a partition's offset, if it is higher.
func (j *startJournal) lower(key journalKey, offset int64) error {
	j.writing <- struct{}{}
	defer func() { <-j.writing }()
	if j.entries[key] <= offset && !j.torn {
		return nil
	}
	lowered := maps.Clone(j.entries)
	if lowered[key] > offset {
		lowered[key] = offset
	}
	j.mu.Lock()
	j.lowerings++
	j.mu.Unlock()
	return j.replace(lowered)
}

// clear voids the offset of an earlier replica, before the directory gets the same partition again.
func (j *startJournal) clear(key journalKey) error {
	if j.offset(key) == 0 {
		return nil
	}
	return j.lower(key, 0)
}

// forget removes the given entries, except for those that have changed in the meantime.
func (j *startJournal) forget(obsolete journalSnapshot) error {
	j.writing <- struct{}{}
	defer func() { <-j.writing }()
	unchanged := len(obsolete.entries) == 0 && !j.torn
	if unchanged || obsolete.lowerings != j.lowerings { // a lowered offset may have returned to the same value
		return nil
	}
	kept := maps.Clone(j.entries)
	maps.DeleteFunc(kept, func(key journalKey, offset int64) bool { return obsolete.entries[key] == offset })
	return j.replace(kept)
}

// JournalLogStart implements storage.StartJournal.
func (ml *managedLog) JournalLogStart(offset int64) error {
	ml.m.mu.Lock()
	d := ml.dir
	ml.m.mu.Unlock()
	return d.journal.advance(ml.journalKey(), offset)
}

func (ml *managedLog) journalKey() journalKey { return journalKeyOf(ml.id, ml.tp.Partition) }

// emptyJournals moves the journals' offsets to the manifests of the open logs, and drops those of partitions that have
// left. What it can't move stays for the next call.
func (m *Manager) emptyJournals(workers int) error {
	obsolete := map[*dataDir]journalSnapshot{}
	for _, d := range m.dirs {
		snapshot := d.journal.snapshot()
		owners, allKnown := m.ownersOf(d, snapshot.entries)
		if !allKnown {
			continue
		}
		var g errgroup.Group
		g.SetLimit(workers)
		moved := make([]bool, len(owners))
		for i, owner := range owners {
			g.Go(func() error {
				moved[i] = owner.log != nil && owner.log.SyncStart() == nil // a log reports its own failure
				return nil
			})
		}
		_ = g.Wait() // the goroutines always return nil
		for i, owner := range owners {
			if !moved[i] {
				delete(snapshot.entries, owner.key)
			}
		}
		obsolete[d] = snapshot
	}
	return m.eachDir(func(d *dataDir) error { return d.journal.forget(obsolete[d]) })
}

// entryOwner is the partition of a journal entry. Its log is nil unless it is open.
type entryOwner struct {
	key journalKey
	log *storage.Log
}

// ownersOf returns the partitions in d that have one of the entries, in a fixed order. That isn't possible while a
// partition that has lost its topic ID in a crash is still closed.
func (m *Manager) ownersOf(d *dataDir, entries journalEntries) (owners []entryOwner, allKnown bool) {
	if len(entries) == 0 {
		return nil, true
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for tp, id := range d.stored {
		owner := entryOwner{key: journalKeyOf(id, tp.Partition)}
		if ml := m.logs[tp]; ml != nil {
			owner = entryOwner{key: ml.journalKey(), log: ml.log}
		} else if id == (storage.TopicID{}) && tp.Topic != metadataTopic {
			return nil, false
		}
		if entries[owner.key] > 0 {
			owners = append(owners, owner)
		}
	}
	slices.SortFunc(owners, func(a, b entryOwner) int { return bytes.Compare(a.key[:], b.key[:]) })
	return owners, true
}
