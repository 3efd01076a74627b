package storage

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"sync/atomic"

	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/manifest"
)

// ErrCleaningAborted means that a compaction ended early because the log was truncated, moved, deleted or closed, or
// because retention deleted segments that were being compacted. The log is intact.
var ErrCleaningAborted = errors.New("log compaction was aborted")

// CleanRequest has the parameters of Clean.
type CleanRequest struct {
	NowMillis int64
	// KeepDeletions retains tombstones and transaction markers beyond their delete horizon.
	KeepDeletions bool
	// OnlyExpired leaves the dirty section alone, and compacts the clean one if CleanState.HasExpired.
	OnlyExpired bool
	// Keys is the offset map to use. Nothing else may use the map while Clean runs.
	Keys *OffsetMap
	// BufferBytes is the size of the read buffer and of the write buffer. If it is 0, a default size is used.
	BufferBytes int
	// MergeBytes, unless it is 0, limits the size of the segments that are merged into one, as segment.bytes does.
	MergeBytes int64
	// ShortOfSpace, if set, reports whether replaced segments must be removed without waiting for file.delete.delay.ms.
	ShortOfSpace func() bool
	// CopiedBytes, if set, includes the size of a new segment for as long as Clean holds it beside those that it replaces.
	CopiedBytes *atomic.Int64
	// Throttle, if set, is called before bytes are read or written. It may block, and an error from it aborts the
	// compaction. Instead of blocking for a long time, it should return with more set to true. Clean then checks that the
	// log is still open, and calls Throttle again with 0 bytes.
	Throttle func(bytes int) (more bool, err error)
}

// CleanResult holds the statistics of a compaction. It is valid even if Clean returns an error.
type CleanResult struct {
	// FirstDirty is the first dirty offset before the compaction. CleanedTo is the offset up to which the log is now
	// clean.
	FirstDirty, CleanedTo int64
	// MapBytesRead is the number of bytes read to build the offset map, BytesRead the number read to copy the retained
	// records, and BytesWritten the number written.
	MapBytesRead, BytesRead, BytesWritten int64
	RecordsRead, RecordsKept              int64
	// SegmentsRead is the number of input segments, and SegmentsKept the number of output segments.
	SegmentsRead, SegmentsKept int
	// Keys is the number of keys in the offset map.
	Keys int
	// MapFull is true if not all keys fit into the offset map. The next compaction continues at CleanedTo.
	MapFull bool
}

const (
	defaultCleanBuffer = 256 << 10
	minCleanBuffer     = 4 << 10
)

// Clean compacts the log: up to CleanResult.CleanedTo, only the latest record of each key is retained (rule COMPACT-01
// in kafka-rules.md; Kafka's Cleaner.doClean). It first builds the offset map from the dirty section. It then rewrites
// all segments below the last offset in the map, merges small segments, and swaps in the new segments. Appends and
// reads continue concurrently. At most one compaction runs per log.
//
// If the error is ErrCorruptMessage, a batch is corrupt and a retry would also fail. After ErrStorage or another I/O
// error, the log is still usable unless Log.Err returns an error.
func (l *Log) Clean(r CleanRequest) (CleanResult, error) {
	l.cleanMu.Lock()
	defer l.cleanMu.Unlock()
	ended := make(chan struct{})
	defer close(ended)
	l.cleaning.Store(&ended)
	l.cleanedMillis.Store(r.NowMillis)
	if l.Moving() {
		return CleanResult{}, fmt.Errorf("%w: %v is being moved to another data directory", ErrCleaningAborted, l.tp)
	}
	if l.exceedsCompactionLag(r.NowMillis) {
		if _, err := l.RollActive(r.NowMillis, 0); err != nil {
			return CleanResult{}, err
		}
	}
	// A record may only be removed once the later record that replaces it is durable.
	if err := l.SyncClosed(); err != nil {
		return CleanResult{}, err
	}
	c := cleaning{log: l, now: r.NowMillis, throttle: r.Throttle, shortOfSpace: r.ShortOfSpace,
		onlyExpired: r.OnlyExpired}
	c.allCopied = cmp.Or(r.CopiedBytes, new(atomic.Int64))
	defer c.setCopied(0)
	c.cfg = l.cfg.Load()
	c.mergeBytes = min(int64(c.cfg.SegmentBytes), cmp.Or(r.MergeBytes, math.MaxInt64))
	size := cmp.Or(r.BufferBytes, defaultCleanBuffer)
	c.reader.size = max(size, minCleanBuffer)
	c.out = make([]byte, 0, c.reader.size)
	c.reader.throttle = c.beforeIO
	c.filter = recordFilter{cfg: c.cfg, now: r.NowMillis, keys: r.Keys, keepDeletions: r.KeepDeletions,
		nextExpiryMillis: math.MaxInt64}
	err := c.run()
	c.result.RecordsRead, c.result.RecordsKept = c.filter.recordsRead, c.filter.recordsKept
	c.result.Keys = r.Keys.n
	if err != nil {
		err = c.toCleanError(err)
	} else {
		l.refusedSwap.Store(nil)
	}
	if errors.Is(err, ErrCorruptMessage) && c.reading != nil {
		c.reading.markSuspect()
	}
	return c.result, err
}

// CompactionReach returns an upper bound on the offsets that compaction has processed: if compaction has removed a
// record, the newer record that superseded it is below this offset. The bound is raised before any record is removed,
// so it also covers a compaction that is still running or was interrupted.
func (l *Log) CompactionReach() int64 {
	return min(l.compactionReach.Load(), l.lastStable(l.segments.current()))
}

// cleaning is one run of Clean.
type cleaning struct {
	log        *Log
	cfg        *LogConfig
	now        int64
	throttle   func(bytes int) (more bool, err error)
	generation generation
	reader     batchReader
	out        []byte
	filter     recordFilter
	result     CleanResult
	reading    *segment // the segment that was acquired last

	// mergeBytes limits the size of a group of segments. shortOfSpace and onlyExpired are those of the request.
	mergeBytes   int64
	shortOfSpace func() bool
	onlyExpired  bool
	// copied is this run's part of allCopied, which is the request's CopiedBytes.
	copied    int64
	allCopied *atomic.Int64
}

func (c *cleaning) setCopied(bytes int64) {
	c.allCopied.Add(bytes - c.copied)
	c.copied = bytes
}

// beforeIO is called before each read and write. It applies the throttle, and returns an error if the compaction must
// be aborted.
func (c *cleaning) beforeIO(bytes int) error {
	l := c.log
	for {
		if l.shutDown.Load() {
			return ErrCleaningAborted
		}
		if l.segments.changedSince(c.generation) || l.Moving() {
			return errSegmentsGone
		}
		if c.throttle == nil {
			return nil
		}
		if more, err := c.throttle(bytes); !more || err != nil {
			return err
		}
		bytes = 0
	}
}

// toCleanError converts an internal error to the error that Clean returns.
func (c *cleaning) toCleanError(err error) error {
	switch {
	case errors.Is(err, ErrCleaningAborted), errors.Is(err, ErrStorage), errors.Is(err, ErrClosed):
	case c.log.shutDown.Load():
		return fmt.Errorf("%w: the log was closed", ErrCleaningAborted)
	case isBadData(err) && c.log.segments.changedSince(c.generation): // it has read a file that was being truncated
		err = errSegmentsGone
	case isBadData(err) && !errors.Is(err, ErrCorruptMessage):
		err = fmt.Errorf("%w: %w", ErrCorruptMessage, err)
	}
	return fmt.Errorf("cleaning %v: %w", c.log.tp, err)
}

func (c *cleaning) run() error {
	l := c.log
	l.mu.Lock()
	if err := l.writable(); err != nil {
		l.mu.Unlock()
		return err
	}
	if l.suspensions > 0 {
		l.mu.Unlock()
		return errSegmentsGone
	}
	c.generation = l.segments.generation()
	v := l.segments.current()
	l.mu.Unlock()
	state, err := l.cleanState(v, c.now)
	if err != nil {
		return err
	}
	from, to := state.FirstDirty, state.FirstUncleanable
	c.result.FirstDirty, c.result.CleanedTo = from, from
	hasWork := from < to
	if c.onlyExpired {
		hasWork = state.HasExpired
	}
	if !hasWork {
		return nil
	}
	// A record may only be removed once the record that replaces it, or the marker that aborts it, is durable. Such a
	// marker can be in the active segment. All markers for the records to be compacted are already in the log, so this
	// sync covers them.
	if err := l.Sync(); err != nil {
		return err
	}
	reached := from
	c.filter.keys.Reset(from)
	if !c.onlyExpired {
		if reached, err = c.buildMap(v, from, to); err != nil || reached <= from {
			return err
		}
	}
	l.compactionReach.Store(max(reached, l.compactionReach.Load()))
	c.filter.from, c.filter.to = from, reached
	c.filter.stableEnd = l.lastStable(v)
	start, ok := l.integrity.cleanableFrom(v)
	if !ok || start > from { // the damage has changed meanwhile
		return errSegmentsGone
	}
	afterHoles := start > v.start
	// Lost records may come back, and those in front of a hole aren't compacted.
	c.filter.txns.keepAll = afterHoles
	c.filter.keepDeletions = c.filter.keepDeletions || afterHoles || l.integrity.hasUnacknowledgedLoss()
	first := v.floor(start)
	last := first // index after the last segment that has something to clean
	for last < len(v.segments)-1 && v.segments[last].base < reached {
		last++
	}
	c.result.SegmentsRead = last - first
	for first < last {
		if v.segments[first].deleted.Load() { // retention has deleted this segment in the meantime
			first++
			continue
		}
		n, err := c.groupSize(v, first, last)
		if err != nil {
			return err
		}
		if err := c.cleanGroup(v, first, first+n); err != nil {
			return err
		}
		first += n
		if c.shortOfSpace != nil && c.shortOfSpace() { // the next group's copy needs the space
			if err := l.RemoveDeletedSegments(); err != nil {
				return err
			}
		}
		c.setCopied(0)
	}
	if afterHoles {
		l.integrity.cleanedTo.Store(reached)
	} else if err := c.setCleanedOffset(reached); err != nil {
		return err
	}
	c.result.CleanedTo = reached
	l.nextExpiryMillis.Store(c.filter.nextExpiryMillis)
	return nil
}

// setCleanedOffset stores the offset up to which the log is clean. It fails if the log was truncated during the
// compaction.
func (c *cleaning) setCleanedOffset(offset int64) error {
	l := c.log
	l.mu.Lock()
	if l.segments.changedSince(c.generation) {
		l.mu.Unlock()
		return errSegmentsGone
	}
	l.firstDirty.Store(offset)
	if l.replica {
		// If a crash comes before the next sync, the section is compacted again.
		l.manifest.Raise(manifest.CleanedBelow, offset)
	}
	l.mu.Unlock()
	return l.checkpointer.SaveFirstDirty()
}

// buildMap adds the keys of the records in the offset range [from, to) to the offset map. It returns the offset of the
// first record that didn't fit into the map, or the end of the range if all did.
func (c *cleaning) buildMap(v *view, from, to int64) (reached int64, err error) {
	var txns cleanedTxns
	for i := v.floor(from); i < len(v.segments) && v.segments[i].base < to; i++ {
		s := v.segments[i]
		if err := c.addAborted(&txns, max(s.base, from), v.endOf(i)); err != nil {
			return 0, err
		}
		h, err := c.acquire(s)
		if err != nil {
			return 0, err
		}
		full := int64(-1)
		pos, err := s.position(h, s.size.Load(), from)
		if err == nil {
			full, err = c.mapSegment(&txns, h, pos, s.size.Load(), from)
		}
		h.unref()
		if err != nil {
			return 0, fmt.Errorf("segment %d: %w", s.base, err)
		}
		if full >= 0 {
			c.result.MapFull = true
			return full, nil
		}
	}
	return to, nil
}

// acquire returns a segment's open files, or errSegmentsGone if the segment was deleted.
func (c *cleaning) acquire(s *segment) (*handle, error) {
	c.reading = s
	h, err := s.acquire()
	if err != nil && s.deleted.Load() {
		return nil, errSegmentsGone
	}
	return h, err
}

// mapSegment puts a segment's keys into the map. It returns the offset of the first record that didn't fit into the
// map, or -1.
func (c *cleaning) mapSegment(txns *cleanedTxns, h *handle, pos, size, from int64) (full int64, err error) {
	r := &c.reader
	r.start(h.log, pos, size)
	for r.next() {
		c.result.MapBytesRead += int64(len(r.batch))
		if !batch.ValidCRC(r.batch) {
			return 0, fmt.Errorf("%w: wrong checksum at position %d", ErrCorruptMessage, r.pos)
		}
		switch {
		case r.header.IsControl():
			txns.onControlBatch(&r.header, r.batch)
			continue
		case txns.onDataBatch(&r.header):
			continue // aborted records don't replace earlier ones
		}
		if full, err := c.filter.mapKeys(r.batch, &r.header, from); full >= 0 || err != nil {
			return full, err
		}
	}
	return -1, r.err
}

// addAborted adds the aborted transactions that overlap a range of offsets to txns.
func (c *cleaning) addAborted(txns *cleanedTxns, from, to int64) error {
	if !c.log.hasAborted.Load() {
		return nil
	}
	found, err := c.log.AbortedTxns(from, to)
	if errors.Is(err, ErrOffsetOutOfRange) {
		return errSegmentsGone
	}
	txns.add(found)
	return err
}

// groupSize returns how many segments, starting at index first, can be merged into one without exceeding mergeBytes,
// segment.index.bytes or the largest relative offset that an index can hold (Kafka's groupSegmentsBySize).
func (c *cleaning) groupSize(v *view, first, last int) (int, error) {
	var bytes, index, times int64
	n := 0
	for i := first; i < last; i++ {
		s := v.segments[i]
		h, err := c.acquire(s)
		if err != nil {
			return 0, err
		}
		x, err := s.loadIndex(h)
		h.unref()
		if err != nil {
			return 0, err
		}
		bytes += s.size.Load()
		index += int64(x.numOffsets()) * offsetEntrySize
		times += int64(x.numTimes()) * timeEntrySize
		limit := int64(c.cfg.SegmentIndexBytes)
		if n > 0 && (bytes > c.mergeBytes || index > limit || times > limit ||
			v.endOf(i)-1-v.segments[first].base > MaxRelativeOffset) {
			break
		}
		n++
	}
	return n, nil
}

// cleanGroup compacts the segments v.segments[first:last] into one new segment, which replaces them.
func (c *cleaning) cleanGroup(v *view, first, last int) error {
	l := c.log
	old := v.segments[first:last]
	w := cleanedWriter{log: l, dir: old[0].dir, base: old[0].base, buf: c.out}
	w.throttle = func(bytes int) error {
		c.setCopied(w.written + int64(bytes))
		return c.beforeIO(bytes)
	}
	w.index = indexBuilder{interval: c.cfg.IndexIntervalBytes, base: w.base,
		maxTime: timeEntry{timestamp: noTimestamp, rel: -1}}
	c.filter.lastBatches = l.lastBatches()
	c.filter.txns.kept = nil
	cleaned, err := c.cleanInto(&w, v, first, old)
	if err == nil && cleaned != nil {
		l.manifest.Raise(manifest.DeletionsRemovedBelow, c.filter.deletionsRemovedBelow)
		if err = c.dropProducerSnapshotsUpTo(c.filter.lastMarkerDropped); err == nil {
			err = c.swapIn(cleaned, old, c.filter.txns.kept)
		}
	}
	if err != nil {
		if l.Err() == nil {
			w.discard(cleaned)
		}
		if errors.Is(err, errSegmentsGone) && old[len(old)-1].deleted.Load() &&
			!l.segments.changedSince(c.generation) && !l.Moving() {
			// Retention has deleted the whole group, including its transactions, so skip the group. A group that was only partly
			// deleted can't be skipped, because its remaining segments would stay dirty.
			c.filter.txns = cleanedTxns{}
			return nil
		}
		return err
	}
	c.result.SegmentsKept++
	c.result.BytesWritten += w.written
	return nil
}

// dropProducerSnapshotsUpTo removes the producer snapshots up to the offset of a marker that is about to be removed.
// Those snapshots show the marker's transaction as open, so if recovery loaded one of them and found no marker after
// it, the transaction would never end.
func (c *cleaning) dropProducerSnapshotsUpTo(marker int64) error {
	l := c.log
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producers.dropSnapshotsBelow(l.fs, l.dir, marker+1)
}

// cleanInto writes the new segment and makes it durable. It returns nil if the new segment would be identical to the
// old one.
func (c *cleaning) cleanInto(w *cleanedWriter, v *view, first int, old []*segment) (*segment, error) {
	left, lastFull := int64(0), 0 // lastFull is the index of the last non-empty segment
	for i, s := range old {
		left += s.size.Load()
		if s.size.Load() > 0 {
			lastFull = i
		}
	}
	withTxns := false
	for i, s := range old {
		if err := c.addAborted(&c.filter.txns, s.base, v.endOf(first+i)); err != nil {
			return nil, err
		}
		h, err := c.acquire(s)
		if err != nil {
			return nil, err
		}
		if i == 0 {
			w.source = h.log
			defer h.unref() // keep the segment open until cleanInto returns, because w may still copy from it
		}
		left -= s.size.Load()
		err = c.cleanSegment(w, h, s, i, lastFull, left)
		if i > 0 {
			h.unref()
		}
		if err != nil {
			return nil, fmt.Errorf("segment %d: %w", s.base, err)
		}
		has, err := s.hasTxns()
		if err != nil {
			return nil, err
		}
		withTxns = withTxns || has
	}
	if w.file == nil && len(old) == 1 && w.end == old[0].size.Load() {
		return nil, nil
	}
	return w.finish(c.filter.txns.kept, withTxns)
}

// cleanSegment writes the retained records of segment i of the group. left is the number of bytes in the group's later
// segments.
func (c *cleaning) cleanSegment(w *cleanedWriter, h *handle, s *segment, i, lastFull int, left int64) error {
	size := s.size.Load()
	if err := s.checkSums(h, size); err != nil { // the new segment's sums would confirm a wrong offset
		return err
	}
	r := &c.reader
	r.start(h.log, 0, size)
	for r.next() {
		c.result.BytesRead += int64(len(r.batch))
		end := r.pos + int64(len(r.batch))
		b, err := c.filter.apply(r.batch, &r.header, i == lastFull && end == size)
		if err != nil {
			return fmt.Errorf("position %d: %w", r.pos, err)
		}
		switch {
		case len(b) == 0:
			continue
		// Write the original batch if the filter left it unchanged. Also write the original if the rewritten batch would push
		// the new segment over the maximum file size, which is possible because a delete horizon makes the records' timestamp
		// deltas longer.
		case &b[0] == &r.batch[0], w.end+int64(len(b))+size-end+left > math.MaxInt32:
			if i == 0 {
				err = w.addUnchanged(r.batch, &r.header, r.pos)
			} else {
				err = w.add(r.batch, &r.header)
			}
		default:
			var header batch.Header
			if header, err = batch.ParseHeader(b); err == nil {
				err = w.add(b, &header)
			}
		}
		if err != nil {
			return err
		}
	}
	return r.err
}

// lastBatches returns the last batch of each active producer. Compaction retains these batches (COMPACT-08).
func (l *Log) lastBatches() map[int64]lastBatch {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.producers.producers) == 0 {
		return nil
	}
	highWatermark := l.HighWatermark()
	m := make(map[int64]lastBatch, len(l.producers.producers))
	for id, p := range l.producers.producers {
		m[id] = p.lastBatch(highWatermark)
	}
	return m
}

func (p *producer) lastBatch(highWatermark int64) lastBatch {
	sent, hasSent := p.last()
	last := lastBatch{offset: sent.lastOffset, epoch: p.epoch, retriedFrom: p.firstSequenceFrom(highWatermark)}
	firstBatchUncommitted := last.retriedFrom == 0
	markerUncommitted := !hasSent && p.afterMarker > highWatermark
	if firstBatchUncommitted || markerUncommitted {
		last.supersededEnd = p.supersededEnd
	}
	return last
}

// firstSequenceFrom returns the base sequence of the oldest cached batch that reaches an offset, or batch.NoSequence.
func (p *producer) firstSequenceFrom(offset int64) int32 {
	for _, b := range p.batches {
		if b.lastOffset >= offset {
			return b.firstSequence()
		}
	}
	return batch.NoSequence
}
