package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"sync"
	"sync/atomic"

	"github.com/kbroker/kbroker/storage/vfs"
)

// The manifest has a log's start offset, and lists its closed, durable segments. It is the evidence for what the log
// should hold: without it, a missing or shortened segment would look like the work of retention or compaction. These
// rules keep it from ever claiming too much:
//
//   - A segment is added only after it is durable. A segment that isn't listed is taken as it is found.
//   - A segment is durably withdrawn before the log deletes, truncates or compacts it.
//   - A new log start offset is stored before it takes effect.
//
// The format, with big-endian numbers:
//
//	version  1 byte   3
//	crc      4 bytes  CRC-32C of all that follows
//	start    8 bytes  the log start offset
//	flags    1 byte   flagUnverifiedStart
//	the owner: topic ID, 16 bytes; partition, int64
//	the bounds, as int64 (manifest_bounds.go)
//	for the active segment, as int64: base offset; number of entries and CRC-32C of the .txnindex (txn_checksum.go)
//	for each closed segment, oldest first, as int64: base offset; end offset; size and modification time (in
//	nanoseconds) of the .log; number of entries and CRC-32C of the .txnindex; largest timestamp; two sums
//	(offset_sums.go); flags; number of damaged ranges; each range's start and end

const (
	// manifestFile ends in .tmp because versions that don't maintain the manifest remove such files when they open a log.
	// After a downgrade, the manifest therefore can't list segments that the older version has deleted.
	manifestFile    = "segment-manifest" + suffixTemp
	manifestVersion = 3
	// maxManifestBytes allows for a million segments.
	maxManifestBytes = 88 << 20

	// manifestBodyAt is the position after the version and the checksum.
	manifestBodyAt     = 1 + 4
	manifestFlagsAt    = manifestBodyAt + 8
	manifestHeaderSize = manifestFlagsAt + 1 + len(TopicID{}) + (1+numBounds+3)*8
	manifestEntrySize  = 11 * 8
	// flagStaleState is the stored form of segment.staleState.
	flagStaleState = 1
	// flagExactTime is the stored form of manifestEntry.exactTime.
	flagExactTime = 2
	// flagUnverifiedStart is the stored form of logStart.unverified.
	flagUnverifiedStart = 1
)

var errBadManifest = errors.New("the segment manifest is corrupt")

// manifestEntry describes one closed segment.
type manifestEntry struct {
	OffsetRange
	bytes, modifiedNanos int64
	txns                 txnChecksum
	sums                 offsetSums
	// maxTimestamp is the segment's largest timestamp if exactTime is true, and otherwise its modification time.
	maxTimestamp int64
	exactTime    bool
	// unsynced is true for an entry of unsyncedManifestFile.
	unsynced bool

	// The fields below are set only in entries that are decoded or about to be encoded.
	staleState bool
	damaged    []OffsetRange
}

// manifestHeader is what a manifest has in front of its entries.
type manifestHeader struct {
	owner      manifestOwner
	start      logStart
	bounds     [numBounds]int64
	activeTxns activeTxns
}

// manifestOwner identifies a manifest's log. With another log's manifest, a log would delete records up to that one's
// start offset.
type manifestOwner struct {
	id        TopicID
	partition int32
}

func (l *Log) asOwner() manifestOwner { return manifestOwner{id: l.id, partition: l.tp.Partition} }

// owns reports whether a manifest is this log's. Without a topic ID on either side, it is taken to be.
func (l *Log) owns(h manifestHeader) bool {
	return h.owner == l.asOwner() || h.owner.id == (TopicID{}) || l.id == (TopicID{})
}

// manifest is the state of a log's manifest file. The entries are in the segments.
type manifest struct {
	// disabled is true for a log that has no manifest, and therefore never reports damage.
	disabled bool
	// outdated is true if the next sync has to look for segments to add. changed is true if it has to rewrite the file
	// even if it finds none.
	outdated, changed atomic.Bool
	// bootID is OpenOptions.BootID.
	bootID string
	// startUnverified is start.unverified, for readers that take no lock.
	startUnverified atomic.Bool
	activeTxns      atomic.Pointer[activeTxns]
	bounds          [numBounds]atomic.Int64
	// replica is OpenOptions.Replica. knowsBounds is true if every writer of the log has maintained the bounds.
	replica, knowsBounds bool
	// mu serializes writes of the files, and guards the fields below and segment.withdrawn. It is taken after all other
	// locks of the log.
	mu              sync.Mutex
	start           logStart
	hasUnsyncedFile bool
}

func encodeManifest(h manifestHeader, entries []manifestEntry) []byte {
	b := make([]byte, manifestFlagsAt+1, manifestHeaderSize+len(entries)*manifestEntrySize)
	binary.BigEndian.PutUint64(b[manifestBodyAt:], uint64(h.start.offset))
	if h.start.unverified {
		b[manifestFlagsAt] = flagUnverifiedStart
	}
	put := func(numbers ...int64) {
		for _, n := range numbers {
			b = binary.BigEndian.AppendUint64(b, uint64(n))
		}
	}
	b = append(b, h.owner.id[:]...)
	put(int64(h.owner.partition))
	put(h.bounds[:]...)
	put(h.activeTxns.base, h.activeTxns.entries, int64(h.activeTxns.crc))
	for _, e := range entries {
		flags := int64(0)
		if e.staleState {
			flags = flagStaleState
		}
		if e.exactTime {
			flags |= flagExactTime
		}
		put(e.Start, e.End, e.bytes, e.modifiedNanos, e.txns.entries, int64(e.txns.crc), e.maxTimestamp,
			e.sums.plain, e.sums.weighted, flags, int64(len(e.damaged)))
		for _, r := range e.damaged {
			put(r.Start, r.End)
		}
	}
	b[0] = manifestVersion
	binary.BigEndian.PutUint32(b[1:], crc32.Checksum(b[manifestBodyAt:], castagnoli))
	return b
}

func decodeManifest(b []byte) (manifestHeader, []manifestEntry, error) {
	if len(b) < manifestHeaderSize || b[0] != manifestVersion ||
		binary.BigEndian.Uint32(b[1:]) != crc32.Checksum(b[manifestBodyAt:], castagnoli) {
		return manifestHeader{}, nil, errBadManifest
	}
	start := logStart{offset: int64(binary.BigEndian.Uint64(b[manifestBodyAt:])),
		unverified: b[manifestFlagsAt]&flagUnverifiedStart != 0}
	b = b[manifestFlagsAt+1:]
	next := func() int64 {
		n := int64(binary.BigEndian.Uint64(b))
		b = b[8:]
		return n
	}
	nextChecksum := func() txnChecksum { return txnChecksum{entries: max(next(), 0), crc: uint32(next())} }
	header := manifestHeader{start: start}
	b = b[copy(header.owner.id[:], b):]
	header.owner.partition = int32(next())
	for i := range header.bounds {
		header.bounds[i] = next()
	}
	header.activeTxns = activeTxns{base: next(), txnChecksum: nextChecksum()}
	var entries []manifestEntry
	for previousEnd := int64(0); len(b) > 0; {
		if len(b) < manifestEntrySize {
			return manifestHeader{}, nil, errBadManifest
		}
		e := manifestEntry{OffsetRange: OffsetRange{Start: next(), End: next()}, bytes: next(), modifiedNanos: next(),
			txns: nextChecksum(), maxTimestamp: next(), sums: offsetSums{plain: next(), weighted: next()}}
		flags := next()
		e.staleState = flags&flagStaleState != 0
		e.exactTime = flags&flagExactTime != 0
		ranges := next()
		if e.Start < previousEnd || e.empty() || ranges < 0 || ranges > int64(len(b)/16) {
			return manifestHeader{}, nil, errBadManifest
		}
		for range ranges {
			e.damaged = append(e.damaged, OffsetRange{Start: next(), End: next()})
		}
		entries = append(entries, e)
		previousEnd = e.End
	}
	return header, entries, nil
}

// readManifest returns the contents of the manifest in a partition's directory.
func readManifest(fsys vfs.FS, dir string) (manifestHeader, []manifestEntry, error) {
	b, err := vfs.ReadFile(fsys, dir+"/"+manifestFile, maxManifestBytes)
	if errors.Is(err, vfs.ErrTooLarge) || vfs.Unreadable(err) {
		return manifestHeader{}, nil, fmt.Errorf("%w: %w", errBadManifest, err)
	}
	if err != nil {
		return manifestHeader{}, nil, err
	}
	return decodeManifest(b)
}

// updateManifest adds the closed segments that end at or below durableEnd, and stores the current damage. If the disk
// is full, it leaves that to the next sync. The caller holds syncMu.
func (l *Log) updateManifest(durableEnd int64) error {
	m := &l.manifest
	if m.disabled || !m.outdated.Load() {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.outdated.Store(false)
	v := l.view.Load()
	changed := m.changed.Swap(false)
	var err error
	for i, s := range v.segments[:len(v.segments)-1] {
		if s.withdrawn {
			continue
		}
		if v.endOf(i) > durableEnd || s.dirty.Load() {
			m.outdated.Store(true)
			continue
		}
		err = s.syncTimeIndex()
		if err == nil && !s.listedAsDurable() {
			var e *manifestEntry
			if e, err = s.newManifestEntry(v.endOf(i)); err == nil {
				s.entry.Store(e)
				changed = true
			}
		}
		if err != nil {
			break
		}
	}
	if err == nil && changed {
		if err = l.writeManifest(); err == nil {
			err = l.writeUnsyncedManifest()
		}
	}
	if err == nil {
		return nil
	}
	l.manifest.markChanged()
	if vfs.OutOfSpace(vfs.PlainNoSpace(err)) || vfs.InUse(err) {
		return nil
	}
	return l.fail("writing the segment manifest", err)
}

// syncTimeIndex syncs a closed segment's time index before the recovery point passes the segment. Recovery won't
// rebuild the index after that, and retention relies on its last entry.
func (s *segment) syncTimeIndex() error {
	if !s.timesUnsynced.Load() {
		return nil
	}
	if err := syncFile(s.log.fs, s.path(suffixTimes)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	s.timesUnsynced.Store(false)
	return nil
}

func (s *segment) listedAsDurable() bool {
	e := s.entry.Load()
	return e != nil && !e.unsynced
}

// newManifestEntry describes a closed segment that ends at offset end.
func (s *segment) newManifestEntry(end int64) (*manifestEntry, error) {
	e := &manifestEntry{OffsetRange: OffsetRange{Start: s.base, End: end}, bytes: s.size.Load(),
		sums: s.sumsForManifest()}
	switch info, err := s.stat(suffixLog); {
	case err == nil:
		e.modifiedNanos = info.ModTime().UnixNano()
		e.maxTimestamp = info.ModTime().UnixMilli()
	case !errors.Is(err, fs.ErrNotExist): // a file that was removed belongs in the manifest all the more
		return nil, err
	}
	if latest := s.maxTime.Load(); latest != nil && latest.timestamp >= 0 {
		e.maxTimestamp = latest.timestamp
		e.exactTime = true
	}
	var err error
	if e.txns, err = s.checksumTxns(); err != nil {
		return nil, err
	}
	return e, nil
}

// manifestEntries returns the selected entries, ready to be encoded. The caller holds manifest.mu.
func (l *Log) manifestEntries(selected func(*manifestEntry) bool) (entries []manifestEntry) {
	for _, s := range l.view.Load().segments {
		stored := s.entry.Load()
		if stored == nil || s.withdrawn || !selected(stored) {
			continue
		}
		e := *stored
		e.staleState = s.staleState.Load()
		e.damaged = s.damagedRanges()
		entries = append(entries, e)
	}
	return entries
}

// writeManifest replaces the file, or removes it if it would say nothing. The directory is synced only if the file is
// new. The caller holds manifest.mu.
func (l *Log) writeManifest() error {
	entries := l.manifestEntries(func(e *manifestEntry) bool { return !e.unsynced })
	m := &l.manifest
	header := manifestHeader{start: m.start, activeTxns: m.loadActiveTxns()}
	for i := range header.bounds {
		header.bounds[i] = m.bounds[i].Load()
	}
	if len(entries) == 0 && header == (manifestHeader{start: logStart{unverified: m.start.unverified}}) {
		return l.removeManifest()
	}
	header.owner = l.asOwner()
	name := l.dir + "/" + manifestFile
	_, missing := l.fs.Stat(name)
	if err := vfs.WriteFile(l.fs, name, encodeManifest(header, entries), true); err != nil || missing == nil {
		return err
	}
	return l.fs.SyncDir(l.dir)
}

func (l *Log) removeManifest() error {
	if err := l.fs.Remove(l.dir + "/" + manifestFile); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// withdraw durably removes segments from the manifest, before they are deleted or changed. It needs no disk space. A
// caller that leaves the segments in the log after all must call reinstate. The caller holds startMu.
func (l *Log) withdraw(segments []*segment) error {
	return l.withdrawAndStartAt(segments, l.recordedStart())
}

// withdrawAndStartAt is like withdraw, and stores a new log start offset in the same write.
func (l *Log) withdrawAndStartAt(segments []*segment, start logStart) error {
	m := &l.manifest
	if m.disabled {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range segments {
		s.withdrawn = true
	}
	if len(l.view.Load().segments) == 1 && start == m.start {
		return nil // the active segment is never listed
	}
	m.setStart(start)
	if err := l.writeUnsyncedManifest(); err != nil {
		return err
	}
	err := l.writeManifest()
	if vfs.OutOfSpace(err) {
		l.manifest.markChanged()
		err = l.removeManifest()
	}
	if err != nil {
		return err
	}
	return l.fs.SyncDir(l.dir)
}

// reinstate undoes withdraw.
func (l *Log) reinstate(segments []*segment) {
	l.manifest.mu.Lock()
	defer l.manifest.mu.Unlock()
	for _, s := range segments {
		s.withdrawn = false
	}
	l.manifest.markChanged()
}

// markChanged makes the next sync rewrite the file.
func (m *manifest) markChanged() {
	m.changed.Store(true)
	m.outdated.Store(true)
}
