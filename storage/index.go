package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sort"
	"sync"

	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	offsetEntrySize = 8
	timeEntrySize   = 12

	// maxIndexTail is the number of index entries that the active segment buffers in memory before writing them.
	maxIndexTail = 128
	// indexBlock is the approximate number of bytes that an index search reads at a time.
	indexBlock = 4096
)

// errIndexCorrupt means that an index doesn't match its .log file. The index is then rebuilt from the .log.
var errIndexCorrupt = errors.New("index doesn't match the log")

// offsetEntry is an offset index entry: the batch whose last offset is base+rel starts at position pos of the .log
// file.
type offsetEntry struct{ rel, pos int32 }

// timeEntry is a time index entry: timestamp is the largest timestamp so far, and it is in the batch whose last offset
// is base+rel.
type timeEntry struct {
	timestamp int64
	rel       int32
}

// segmentIndex is an immutable view of a segment's offset and time indexes. The older entries are in the files, and the
// latest ones are still in memory, in offTail and timeTail. A later segmentIndex may append to the same underlying
// arrays.
type segmentIndex struct {
	offsets  int // entries in the .index file
	times    int // entries in the .timeindex file
	offTail  []offsetEntry
	timeTail []timeEntry
	lastTime int64 // timestamp of the last time entry, or noTimestamp
	onDisk   bool  // the .index and .timeindex files both exist
}

func (x *segmentIndex) numOffsets() int { return x.offsets + len(x.offTail) }
func (x *segmentIndex) numTimes() int   { return x.times + len(x.timeTail) }

// written returns the index as it will be once its in-memory entries have been written to the files.
func (x *segmentIndex) written() *segmentIndex {
	return &segmentIndex{offsets: x.numOffsets(), times: x.numTimes(), lastTime: x.lastTime, onDisk: true}
}

var indexBlocks = sync.Pool{New: func() any { return new([indexBlock]byte) }}

// searchFile does a binary search in an index file that has n entries, each size bytes long. It looks for the last
// entry for which inPrefix returns true. inPrefix must be true for a prefix of the entries, and false for the rest.
// searchFile copies the entry to out and returns its index, or -1 if there is no such entry.
func searchFile(f vfs.File, n, size int, out []byte, inPrefix func(entry []byte) bool) (int, error) {
	// Read single entries until the remaining ones fit into a block.
	lo, hi := 0, n // inPrefix is true for all entries below lo, and false from hi on
	perBlock := indexBlock / size / 2
	for hi-lo > perBlock {
		mid := lo + (hi-lo)/2
		if err := vfs.ReadFull(f, out[:size], int64(mid)*int64(size)); err != nil {
			return -1, unreadableAs(errIndexCorrupt, err)
		}
		if inPrefix(out[:size]) {
			lo = mid + 1
		} else {
			hi = mid
		}
	}

	// Read those at once. The entry in front of lo is the result if none of them is in the prefix.
	from := max(lo-1, 0)
	count := hi - from
	if count == 0 {
		return -1, nil
	}
	block := indexBlocks.Get().(*[indexBlock]byte)
	defer indexBlocks.Put(block)
	entries := block[:count*size]
	if err := vfs.ReadFull(f, entries, int64(from)*int64(size)); err != nil {
		return -1, unreadableAs(errIndexCorrupt, err)
	}

	last := sort.Search(count, func(i int) bool { return !inPrefix(entries[i*size : (i+1)*size]) }) - 1
	if last < 0 {
		return -1, nil
	}
	copy(out[:size], entries[last*size:])
	return from + last, nil
}

func decodeOffsetEntry(b []byte) offsetEntry {
	return offsetEntry{rel: int32(binary.BigEndian.Uint32(b)), pos: int32(binary.BigEndian.Uint32(b[4:]))}
}

func decodeTimeEntry(b []byte) timeEntry {
	return timeEntry{timestamp: int64(binary.BigEndian.Uint64(b)), rel: int32(binary.BigEndian.Uint32(b[8:]))}
}

func appendOffsetEntries(dst []byte, entries []offsetEntry) []byte {
	for _, e := range entries {
		dst = binary.BigEndian.AppendUint32(dst, uint32(e.rel))
		dst = binary.BigEndian.AppendUint32(dst, uint32(e.pos))
	}
	return dst
}

func appendTimeEntries(dst []byte, entries []timeEntry) []byte {
	for _, e := range entries {
		dst = binary.BigEndian.AppendUint64(dst, uint64(e.timestamp))
		dst = binary.BigEndian.AppendUint32(dst, uint32(e.rel))
	}
	return dst
}

// floorOffset returns the last offset index entry for which inPrefix returns true, as in searchFile.
func (s *segment) floorOffset(h *handle, x *segmentIndex, inPrefix func(offsetEntry) bool) (offsetEntry, bool, error) {
	// The latest entries are in memory, so a read near the log end doesn't touch the file.
	if len(x.offTail) > 0 && inPrefix(x.offTail[0]) {
		i := sort.Search(len(x.offTail), func(i int) bool { return !inPrefix(x.offTail[i]) })
		return x.offTail[i-1], true, nil
	}
	if x.offsets == 0 {
		return offsetEntry{}, false, nil
	}

	f, err := s.indexFile(h, suffixIndex)
	if err != nil {
		return offsetEntry{}, false, err
	}
	var b [offsetEntrySize]byte
	i, err := searchFile(f, x.offsets, offsetEntrySize, b[:],
		func(b []byte) bool { return inPrefix(decodeOffsetEntry(b)) })
	if err != nil || i < 0 {
		return offsetEntry{}, false, err
	}
	return decodeOffsetEntry(b[:]), true, nil
}

// floorTime returns the last time entry whose timestamp is below the given one.
func (s *segment) floorTime(h *handle, x *segmentIndex, timestamp int64) (timeEntry, bool, error) {
	isBelow := func(e timeEntry) bool { return e.timestamp < timestamp }
	if len(x.timeTail) > 0 && isBelow(x.timeTail[0]) {
		i := sort.Search(len(x.timeTail), func(i int) bool { return !isBelow(x.timeTail[i]) })
		return x.timeTail[i-1], true, nil
	}
	if x.times == 0 {
		return timeEntry{}, false, nil
	}

	f, err := s.indexFile(h, suffixTimes)
	if err != nil {
		return timeEntry{}, false, err
	}
	var b [timeEntrySize]byte
	i, err := searchFile(f, x.times, timeEntrySize, b[:], func(b []byte) bool { return isBelow(decodeTimeEntry(b)) })
	if err != nil || i < 0 {
		return timeEntry{}, false, err
	}
	return decodeTimeEntry(b[:]), true, nil
}

// readIndexes reads both index files completely, and checks that the entries increase and that their positions are
// below size, the length of the .log file. The error is errIndexCorrupt if a file is missing, torn, zeroed or refers to
// positions beyond the .log file.
func (s *segment) readIndexes(size int64) ([]offsetEntry, []timeEntry, error) {
	ob, err := readIndexFile(s.log.fs, s.path(suffixIndex), s.log.cfg.Load().SegmentIndexBytes)
	if err != nil {
		return nil, nil, err
	}
	tb, err := readIndexFile(s.log.fs, s.path(suffixTimes), s.log.cfg.Load().SegmentIndexBytes/2*3)
	if err != nil {
		return nil, nil, err
	}
	return s.decodeIndexes(ob, tb, size)
}

// currentIndexes is readIndexes for a segment that is in use, whose latest entries may be only in memory.
func (s *segment) currentIndexes(h *handle, size int64) ([]offsetEntry, []timeEntry, error) {
	x, err := s.loadIndex(h)
	if err != nil {
		return nil, nil, err
	}
	ob, err := s.readIndexStart(suffixIndex, x.offsets*offsetEntrySize)
	if err != nil {
		return nil, nil, err
	}
	tb, err := s.readIndexStart(suffixTimes, x.times*timeEntrySize)
	if err != nil {
		return nil, nil, err
	}
	return s.decodeIndexes(appendOffsetEntries(ob, x.offTail), appendTimeEntries(tb, x.timeTail), size)
}

// readIndexStart returns the first n bytes of an index file, which needn't exist if n is 0.
func (s *segment) readIndexStart(suffix string, n int) ([]byte, error) {
	if n == 0 {
		return nil, nil
	}
	b, err := readIndexFile(s.log.fs, s.path(suffix), s.log.cfg.Load().SegmentIndexBytes)
	if err != nil {
		return nil, err
	}
	if len(b) < n {
		return nil, fmt.Errorf("%w: entries are missing in segment %d", errIndexCorrupt, s.base)
	}
	return b[:n], nil
}

// decodeIndexes decodes and checks the contents of both index files, as readIndexes describes.
func (s *segment) decodeIndexes(ob, tb []byte, size int64) ([]offsetEntry, []timeEntry, error) {
	if len(ob)%offsetEntrySize != 0 || len(tb)%timeEntrySize != 0 {
		return nil, nil, fmt.Errorf("%w: incomplete entry in segment %d", errIndexCorrupt, s.base)
	}
	offsets := make([]offsetEntry, 0, len(ob)/offsetEntrySize)
	last := offsetEntry{rel: -1, pos: 0}
	for ; len(ob) > 0; ob = ob[offsetEntrySize:] {
		e := decodeOffsetEntry(ob)
		if e.rel <= last.rel || e.pos <= last.pos || int64(e.pos) >= size {
			return nil, nil, fmt.Errorf("%w: invalid offset index entry %d in segment %d", errIndexCorrupt, len(offsets), s.base)
		}
		offsets, last = append(offsets, e), e
	}
	times := make([]timeEntry, 0, len(tb)/timeEntrySize)
	lastTime := timeEntry{timestamp: noTimestamp, rel: -1}
	for ; len(tb) > 0; tb = tb[timeEntrySize:] {
		e := decodeTimeEntry(tb)
		if e.timestamp <= lastTime.timestamp || e.rel <= lastTime.rel {
			return nil, nil, fmt.Errorf("%w: invalid time index entry %d in segment %d", errIndexCorrupt, len(times), s.base)
		}
		times, lastTime = append(times, e), e
	}
	return offsets, times, nil
}

// readIndexFile reads a whole index file of at most limit+indexSlack bytes.
func readIndexFile(fsys vfs.FS, path string, limit int) ([]byte, error) {
	b, err := vfs.ReadFile(fsys, path, int64(limit)+indexSlack)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, vfs.ErrTooLarge) {
		return nil, fmt.Errorf("%w: %w", errIndexCorrupt, err)
	}
	return b, unreadableAs(errIndexCorrupt, err)
}

// indexSlack is the number of bytes by which an index file may exceed segment.index.bytes, because that config may have
// been lowered since the file was written.
const indexSlack = 64 << 20

// loadIndex loads the index of a closed segment, or of the active segment after a clean shutdown. It sanity-checks the
// index files, and rebuilds them from the .log file if they don't match it.
func (s *segment) loadIndex(h *handle) (*segmentIndex, error) {
	if x := s.index.Load(); x != nil {
		return x, nil
	}
	s.openMu.Lock()
	defer s.openMu.Unlock()
	if x := s.index.Load(); x != nil {
		return x, nil
	}
	x, err := s.statIndexes(h)
	if errors.Is(err, errIndexCorrupt) {
		x, err = s.rebuildIndexes(h, err)
	}
	if err != nil {
		return nil, err
	}
	// Close the index files to save descriptors. Appends don't need them, and no reader can be using them yet.
	s.closeIndexFiles()
	s.index.Store(x)
	return x, nil
}

// statIndexes checks the index files without reading them completely. It looks only at their sizes, their last entries
// and the segment's last few batches.
func (s *segment) statIndexes(h *handle) (*segmentIndex, error) {
	size := s.size.Load()
	x := &segmentIndex{lastTime: noTimestamp, onDisk: true}

	numOffsets, last, err := s.lastIndexEntry(h, suffixIndex, offsetEntrySize)
	if err != nil {
		return nil, err
	}
	var lastIndexed offsetEntry
	if numOffsets > 0 {
		lastIndexed = decodeOffsetEntry(last)
		if lastIndexed.rel < 0 || lastIndexed.pos <= 0 || int64(lastIndexed.pos) >= size {
			return nil, fmt.Errorf("%w: invalid last offset index entry in segment %d", errIndexCorrupt, s.base)
		}
		x.offsets = numOffsets
	}

	numTimes, last, err := s.lastIndexEntry(h, suffixTimes, timeEntrySize)
	if err != nil {
		return nil, err
	}
	var largest timeEntry
	if numTimes > 0 {
		largest = decodeTimeEntry(last)
		// A last entry of all zeros is left over from an index file that was preallocated with zeros and never truncated.
		if numTimes > 1 && largest.timestamp <= 0 && largest.rel == 0 {
			return nil, fmt.Errorf("%w: invalid last time index entry in segment %d", errIndexCorrupt, s.base)
		}
		x.times = numTimes
		x.lastTime = largest.timestamp
	}

	if err := s.checkLastTime(h, int64(lastIndexed.pos), x.lastTime); err != nil {
		return nil, err
	}
	if numTimes > 0 {
		s.maxTime.CompareAndSwap(nil, &largest)
	}
	return x, nil
}

// lastIndexEntry returns the number of entries in one of the index files and, if there are any, the last one.
func (s *segment) lastIndexEntry(h *handle, suffix string, entrySize int64) (entries int, last []byte, err error) {
	f, err := s.indexFile(h, suffix)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil, fmt.Errorf("%w: %w", errIndexCorrupt, err)
	}
	if err != nil {
		return 0, nil, err
	}
	size, err := f.Size()
	if err != nil || size == 0 {
		return 0, nil, err
	}
	if size%entrySize != 0 {
		return 0, nil, fmt.Errorf("%w: incomplete entry in segment %d", errIndexCorrupt, s.base)
	}

	last = make([]byte, entrySize)
	if err := vfs.ReadFull(f, last, size-entrySize); err != nil {
		return 0, nil, unreadableAs(errIndexCorrupt, err)
	}
	return int(size / entrySize), last, nil
}

// checkLastTime returns errIndexCorrupt if a batch has a larger timestamp than the last time index entry. This detects
// entries that a power loss has dropped from an index that wasn't synced, as in logs of earlier versions. Retention
// would otherwise delete the segment too early.
//
// Only the batches from the given file position on are checked. Callers pass the position of the last indexed batch, so
// that few batches are read. If timestamps are out of order, a lost entry can therefore go unnoticed. An invalid batch
// isn't reported here, but by the read that reaches it.
func (s *segment) checkLastTime(h *handle, from, lastTime int64) error {
	w := s.newWalker(h, from, s.size.Load())
	defer w.close()
	for w.next() {
		if IndexedTime(&w.header) > lastTime {
			return fmt.Errorf("%w: the time index of segment %d ends before the segment's largest timestamp",
				errIndexCorrupt, s.base)
		}
	}
	if isBadData(w.err) {
		return nil
	}
	return w.err
}

// rebuildIndexes rebuilds both indexes from the batch headers. If the files can't be written, or the segment is
// retired, the entries stay in memory. The caller holds openMu, or the segment isn't shared yet.
func (s *segment) rebuildIndexes(h *handle, cause error) (*segmentIndex, error) {
	retired := s.retired() // its index files are then expected to be missing, or to describe another segment
	if !retired {
		s.log.logger.Warn("a segment's index is missing or corrupt; rebuilding the index from the log",
			"partition", s.log.tp.String(), "segment", s.base, "cause", cause)
	}

	b := indexBuilder{interval: s.log.cfg.Load().IndexIntervalBytes, base: s.base,
		maxTime: timeEntry{timestamp: noTimestamp}}
	w := s.newWalker(h, 0, s.size.Load())
	defer w.close()
	for w.next() {
		b.addCurrent(&w)
	}
	if w.err != nil {
		return nil, fmt.Errorf("%w: segment %d: %w", ErrCorruptMessage, s.base, w.err)
	}
	b.seal()
	x := b.index()
	if s.log.replica && w.pos > 0 {
		s.markTimesUnverified()
	}
	if b.maxTime.timestamp != noTimestamp {
		s.setMaxTime(b.maxTime)
	}

	if retired {
		return x, nil
	}
	if err := s.writeIndexes(x); err != nil {
		s.log.logger.Warn("failed to write the rebuilt index of a segment; keeping the index in memory",
			"partition", s.log.tp.String(), "segment", s.base, "err", err)
		return x, nil
	}
	s.closeIndexFiles()
	return x.written(), nil
}

// writeIndexes replaces both index files with x's in-memory entries.
func (s *segment) writeIndexes(x *segmentIndex) error {
	if err := vfs.WriteFile(s.log.fs, s.path(suffixIndex), appendOffsetEntries(nil, x.offTail), false); err != nil {
		return err
	}
	return vfs.WriteFile(s.log.fs, s.path(suffixTimes), appendTimeEntries(nil, x.timeTail), false)
}

// replaceIndexes replaces the index files. On a full disk it removes them and keeps the entries in memory, because
// only a log that is online can free space.
func (s *segment) replaceIndexes(x *segmentIndex) error {
	s.closeIndexFiles()
	err := s.writeIndexes(x)
	if !vfs.OutOfSpace(err) {
		s.index.Store(x.written())
		return err
	}
	s.index.Store(x)
	fsys := s.log.fs
	return errors.Join(ignoreMissing(fsys.Remove(s.path(suffixIndex))), ignoreMissing(fsys.Remove(s.path(suffixTimes))))
}

// indexBuilder decides which batches get index entries (Kafka's LogSegment.append): those that begin more than
// interval bytes after the beginning of the last indexed batch.
type indexBuilder struct {
	interval   int
	base       int64
	sinceIndex int
	offsets    []offsetEntry
	times      []timeEntry
	maxTime    timeEntry
}

func (s *segment) newIndexBuilder() indexBuilder {
	return indexBuilder{interval: s.log.cfg.Load().IndexIntervalBytes, base: s.base,
		maxTime: timeEntry{timestamp: noTimestamp, rel: -1}}
}

func (b *indexBuilder) add(lastOffset, maxTimestamp int64, pos int32, size int) {
	rel := int32(lastOffset - b.base)
	if maxTimestamp > b.maxTime.timestamp {
		b.maxTime = timeEntry{timestamp: maxTimestamp, rel: rel}
	}
	if b.sinceIndex > b.interval {
		b.offsets = append(b.offsets, offsetEntry{rel: rel, pos: pos})
		b.addTime()
		b.sinceIndex = 0
	}
	b.sinceIndex += size
}

// addCurrent adds a walker's current batch. The first batch after damage always gets an entry, so that a later scan
// finds it again.
func (b *indexBuilder) addCurrent(w *walker) {
	if w.skipped {
		b.sinceIndex = b.interval + 1
	}
	b.add(w.header.LastOffset(), IndexedTime(&w.header), int32(w.pos), w.header.Size())
}

// addTime adds the largest timestamp to the time index, unless it is already the last entry.
func (b *indexBuilder) addTime() {
	if b.maxTime.timestamp == noTimestamp {
		return
	}
	if n := len(b.times); n == 0 || b.times[n-1].timestamp < b.maxTime.timestamp {
		b.times = append(b.times, b.maxTime)
	}
}

// seal adds the last time index entry of a closed segment, which holds the segment's largest timestamp.
func (b *indexBuilder) seal() { b.addTime() }

func (b *indexBuilder) index() *segmentIndex {
	x := &segmentIndex{offTail: b.offsets, timeTail: b.times, lastTime: noTimestamp}
	if n := len(b.times); n > 0 {
		x.lastTime = b.times[n-1].timestamp
	}
	return x
}

// indexBatch adds a batch that was just written at pos to the active segment's index, by the rule of indexBuilder.
// Readers hold no lock, so it publishes changed copies. The caller holds the log's mu.
func (s *segment) indexBatch(lastOffset, maxTimestamp int64, pos int64, size, interval int) {
	rel := int32(lastOffset - s.base)
	if largest := s.maxTime.Load(); largest == nil || maxTimestamp > largest.timestamp {
		next := s.log.maxTimes.take()
		*next = timeEntry{timestamp: maxTimestamp, rel: rel}
		s.maxTime.Store(next)
	}

	if s.sinceIndex > interval {
		next := s.log.indexes.take()
		*next = *s.index.Load()
		next.offTail = append(next.offTail, offsetEntry{rel: rel, pos: int32(pos)})
		if largest := s.maxTime.Load(); largest.timestamp > next.lastTime {
			next.timeTail = append(next.timeTail, *largest)
			next.lastTime = largest.timestamp
		}
		s.index.Store(next)
		s.sinceIndex = 0
	}
	s.sinceIndex += size
}

// flushIndexes writes the index entries that are only in memory. If seal is true, the segment is being closed, and its
// largest timestamp is first added to the time index. The caller holds the log's mu.
func (s *segment) flushIndexes(seal bool) error {
	x := s.index.Load()
	if x == nil {
		return nil // nothing was appended since startup, so the files are complete
	}
	if largest := s.maxTime.Load(); seal && largest != nil && largest.timestamp > x.lastTime {
		sealed := *x
		sealed.timeTail = append(sealed.timeTail, *largest)
		sealed.lastTime = largest.timestamp
		x = &sealed
	}

	// A closed segment needs both files even if they are empty, because a missing one counts as corrupt.
	mustCreate := seal && !x.onDisk
	if len(x.offTail) > 0 || mustCreate {
		entries := appendOffsetEntries(nil, x.offTail)
		if err := appendToFile(s.log.fs, s.path(suffixIndex), int64(x.offsets)*offsetEntrySize, entries); err != nil {
			return err
		}
	}
	if len(x.timeTail) > 0 || mustCreate {
		entries := appendTimeEntries(nil, x.timeTail)
		if err := appendToFile(s.log.fs, s.path(suffixTimes), int64(x.times)*timeEntrySize, entries); err != nil {
			return err
		}
	}

	flushed := x.written()
	flushed.onDisk = x.onDisk || seal
	s.index.Store(flushed)
	return nil
}

// appendToFile writes b at off, which must be the end of the file. It creates the file if necessary. After a failed
// write, it tries to truncate the partial write. If that also fails, the next attempt overwrites those bytes.
func appendToFile(fsys vfs.FS, path string, off int64, b []byte) error {
	f, err := fsys.Open(path, os.O_RDWR|os.O_CREATE)
	if err != nil {
		return err
	}
	if len(b) > 0 {
		if _, err := f.WriteAt(b, off); err != nil {
			_ = f.Truncate(off)
			_ = f.Close()
			return err
		}
	}
	return f.Close()
}
