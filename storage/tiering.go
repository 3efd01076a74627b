package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// This file has the operations on the local log that tiered storage needs. The log doesn't track which segments have
// been copied to remote storage. Instead, callers pass in the offset up to which the log has been copied.

// SegmentInfo describes a segment, or the part of a segment from a given offset on.
type SegmentInfo struct {
	// Base is the first offset, and End is the offset after the last record.
	Base, End int64
	Bytes     int64
	// NewestMillis is the largest timestamp of the whole segment, or the time of its last append if its records have no
	// timestamps.
	NewestMillis int64
	Active       bool
}

// SegmentsFrom describes the segments with records at or after offset, oldest first.
func (l *Log) SegmentsFrom(offset int64) (segments []SegmentInfo, err error) {
	err = l.withView(func(v *view) error {
		segments = nil
		from := max(offset, v.start)
		for i := v.floor(from); i < len(v.segments); i++ {
			info, err := v.segmentInfo(i, from)
			if err != nil {
				return v.segments[i].readError(err)
			}
			if info.Bytes > 0 {
				segments = append(segments, info)
			}
		}
		return nil
	})
	return segments, err
}

func (v *view) segmentInfo(i int, from int64) (info SegmentInfo, err error) {
	s := v.segments[i]
	info = SegmentInfo{Base: max(s.base, from), End: v.endOf(i), Bytes: v.sizeOf(i), Active: i == len(v.segments)-1}
	if info.Bytes == 0 || info.Base >= info.End {
		return SegmentInfo{}, nil
	}
	if from > s.base {
		h, err := s.acquire()
		if err != nil {
			return info, err
		}
		defer h.unref()
		pos, err := s.position(h, info.Bytes, from)
		if err != nil {
			return info, err
		}
		info.Bytes -= pos
	}
	info.NewestMillis, err = v.maxTimestampMillis(i)
	return info, err
}

// RetainLocal is the equivalent of ApplyRetention for a tiered log. It applies local.retention.ms and
// local.retention.bytes, but deletes a segment only if all its records are in remote storage or below the log start
// offset. The parameter copied is the offset up to which the log is in remote storage. If all closed segments are
// copied and the active segment exceeds the local retention, RetainLocal rolls the active segment so that its records
// can be copied too. For that, the age of its first batch counts.
func (l *Log) RetainLocal(now, highWatermark, copied int64) (deletedSegments int, err error) {
	if err := l.RemoveDeleted(now); err != nil {
		return 0, err
	}

	defer l.pauseUnlinks()()
	l.startMu.Lock()
	defer l.startMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.writable(); err != nil {
		return 0, err
	}
	n, roll, err := l.deletableLocalSegments(now, highWatermark, copied)
	if err != nil {
		return 0, err
	}
	if roll {
		// If the disk has no space for a new segment, deleting the closed ones frees some.
		if err := l.roll(now, l.segments.current().leo); err != nil && l.Err() != nil {
			return 0, err
		}
	}
	v := l.segments.current()
	n = min(n, len(v.segments)-1)
	if n == 0 {
		if copied >= v.endOf(0) { // otherwise the caller hasn't checked whether the first segment may go
			l.refusedRetention.Store(nil)
		}
		return 0, nil
	}
	deletedSegments, _, err = l.dropOldest(n, now+l.cfg.Load().FileDeleteDelayMillis)
	return deletedSegments, err
}

// OutlivedLocal reports whether RetainLocal would delete or roll a segment.
func (l *Log) OutlivedLocal(now, highWatermark, copied int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.writable() != nil {
		return false
	}
	n, roll, err := l.deletableLocalSegments(now, highWatermark, copied)
	return err == nil && (n > 0 || roll)
}

// deletableLocalSegments returns how many of the oldest segments RetainLocal deletes, and whether it rolls the active
// segment.
func (l *Log) deletableLocalSegments(now, highWatermark, copied int64) (n int, roll bool, err error) {
	v, cfg := l.segments.current(), l.cfg.Load().Tiering
	if !cfg.Enabled { // the log hasn't received the topic's tiered storage config yet
		return 0, false, nil
	}
	tooLarge, err := l.segmentsBeyond(now, highWatermark, -1, cfg.LocalRetentionBytes)
	if err != nil {
		return 0, false, err
	}
	tooOld, err := v.outlivedSegments(now, highWatermark, cfg.LocalRetentionMillis)
	if err != nil {
		return 0, false, err
	}
	due := max(tooLarge, tooOld)
	copied = max(copied, v.start)
	// A stale segment stays until the producer state is rebuilt, because nothing else records that need.
	for n < due && v.endOf(n) <= copied && (v.endOf(n) <= v.start || !hasStaleState(v.segments[n])) {
		n++
	}
	oversized := !cfg.CopyDisabled && cfg.LocalRetentionBytes >= 0 &&
		v.size > max(cfg.LocalRetentionBytes, minLocalRollBytes)
	// An accepted loss can leave empty segments, which are copied only together with a later one.
	uncopied := v.floor(copied)
	for uncopied < len(v.segments)-1 && v.sizeOf(uncopied) == 0 {
		uncopied++
	}
	overdue := !cfg.CopyDisabled && cfg.LocalRetentionMillis >= 0 && v.size > 0 &&
		now-v.active().oldestMillis(now) >= cfg.LocalRetentionMillis
	exceedsRetention := due == len(v.segments) || oversized || overdue
	return n, exceedsRetention && uncopied == len(v.segments)-1, nil
}

// oldestMillis returns the timestamp of the segment's first batch. If that is missing or in the future, it returns the
// segment's creation time. The caller holds Log.mu.
func (s *segment) oldestMillis(now int64) int64 {
	if s.firstMillis == noTimestamp {
		s.readFirstMillis()
	}
	if s.firstMillis < 0 || s.firstMillis > now {
		return s.createdMillis
	}
	return s.firstMillis
}

// minLocalRollBytes is the size up to which local.retention.bytes doesn't roll the active segment. It is the minimum of
// segment.bytes, and keeps a small limit from creating many small objects.
const minLocalRollBytes = 1 << 20

// outlivedSegments returns how many of the oldest segments exceed local.retention.ms. If a segment has a timestamp in
// the future, its age counts from its last write instead. Otherwise one such record would keep the segment and all
// later ones on disk (KAFKA-20609).
func (v *view) outlivedSegments(now, highWatermark, maxMillis int64) (n int, err error) {
	last := len(v.segments) - 1
	for ; maxMillis >= 0 && n <= last && v.endOf(n) <= highWatermark && (n < last || v.size > 0); n++ {
		newest, err := v.maxTimestampMillis(n)
		if err != nil {
			return 0, v.segments[n].readError(err)
		}
		if newest > now {
			newest = v.segments[n].writtenMillis.Load()
		}
		if now-newest < maxMillis {
			break
		}
	}
	return n, nil
}

// MayHaveRecords reports whether the log has records in the offset range [from, upTo), or can't tell.
func (l *Log) MayHaveRecords(from, upTo int64) bool {
	records, err := l.Read(from, upTo, 1, true)
	if err != nil {
		return true
	}
	defer records.Release()
	// Read omits a batch that extends beyond upTo.
	return records.Bytes > 0 || l.BatchEpoch(upTo-1) >= 0
}

// trimEpochs removes the leader epochs below a new log start offset. A tiered log keeps them, because their records are
// still in the object store.
func (l *Log) trimEpochs(start int64) {
	if !l.cfg.Load().Tiering.Enabled {
		l.epochs.truncateStart(start)
	}
}

// ForgetEpochsBefore removes a tiered log's leader epochs below the given offset. The caller passes the log start
// offset of the whole log, including its remote segments.
func (l *Log) ForgetEpochsBefore(start int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.writable() == nil {
		l.epochs.truncateStart(min(start, l.segments.current().start))
	}
}

// BatchEpoch returns the leader epoch in the batch that contains offset, or -1 if there is none or it can't be read.
func (l *Log) BatchEpoch(offset int64) (epoch int32) {
	_ = l.withView(func(v *view) error {
		epoch = -1
		return v.walkSegment(v.floor(offset), offset, func(w *walker) error {
			if w.header.BaseOffset <= offset {
				epoch = w.header.LeaderEpoch
			}
			return errFound
		})
	})
	return epoch
}

// BatchMillis returns the largest timestamp of the first batch at or after offset in that offset's segment, or -1 if
// there is none or it can't be read.
func (l *Log) BatchMillis(offset int64) int64 {
	millis := int64(-1)
	_ = l.withView(func(v *view) error {
		return v.walkSegment(v.floor(offset), offset, func(w *walker) error {
			millis = w.header.MaxTimestamp
			return errFound
		})
	})
	return millis
}

// ResumeState is the state that a replica needs to start its log at an offset without reading the earlier records.
type ResumeState struct {
	// Epochs are the leader epochs of the records before the offset.
	Epochs []EpochStart
	// Producers is the producer snapshot at the offset, or nil if it is unknown.
	Producers []byte
}

// resumeStateVersion is the first byte of an encoded ResumeState. It is followed by the number of epochs (uint32), each
// epoch (int32) with its start offset (int64), and the producer snapshot.
const resumeStateVersion = 1

const resumeEpochSize = 4 + 8

// ErrBadResumeState means that the bytes aren't a valid ResumeState.
var ErrBadResumeState = errors.New("the producer state or leader epochs of a remote segment are malformed")

// Encode returns the state as bytes.
func (s ResumeState) Encode() []byte {
	b := binary.BigEndian.AppendUint32([]byte{resumeStateVersion}, uint32(len(s.Epochs)))
	for _, e := range s.Epochs {
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(b, uint32(e.Epoch)), uint64(e.StartOffset))
	}
	return append(b, s.Producers...)
}

// DecodeResumeState is the inverse of Encode. The result shares memory with b.
func DecodeResumeState(b []byte) (ResumeState, error) {
	var s ResumeState
	if len(b) < 5 || b[0] != resumeStateVersion ||
		int64(binary.BigEndian.Uint32(b[1:]))*resumeEpochSize > int64(len(b)-5) {
		return s, ErrBadResumeState
	}
	n := binary.BigEndian.Uint32(b[1:])
	previous := EpochStart{Epoch: -1, StartOffset: -1}
	for b = b[5:]; n > 0; n, b = n-1, b[resumeEpochSize:] {
		e := EpochStart{Epoch: int32(binary.BigEndian.Uint32(b)), StartOffset: int64(binary.BigEndian.Uint64(b[4:]))}
		if e.Epoch <= previous.Epoch || e.StartOffset <= previous.StartOffset {
			return ResumeState{}, fmt.Errorf("%w: the leader epochs are not in ascending order", ErrBadResumeState)
		}
		s.Epochs, previous = append(s.Epochs, e), e
	}
	if len(b) == 0 {
		return s, nil
	}
	if err := new(producerState).decode(b, 0, 0); err != nil {
		return ResumeState{}, fmt.Errorf("%w: %w", ErrBadResumeState, err)
	}
	s.Producers = b
	return s, nil
}

// StateAt returns the state at offset, which must be the end of a closed segment. If the producer snapshot there is
// missing or corrupt, StateAt rebuilds it from the batches.
func (l *Log) StateAt(offset int64) (state ResumeState, err error) {
	state.Epochs = l.epochs.before(offset)
	err = l.withView(func(v *view) (err error) {
		state.Producers, err = l.producersAt(v, offset)
		return err
	})
	return state, err
}

func (l *Log) producersAt(v *view, offset int64) ([]byte, error) {
	last := v.floor(offset) - 1
	if last < 0 || v.endOf(last) != offset {
		return nil, fmt.Errorf("%w: no closed segment of %s ends at offset %d", ErrOffsetOutOfRange, l.name, offset)
	}
	l.mu.Lock()
	since, dir, now := l.segments.generation(), l.dir, l.nowMillis
	snapshots := slices.Clone(l.producers.snapshots)
	p := &producerState{tp: l.tp, maxProducers: l.producers.maxProducers, expiryMillis: l.producers.expiryMillis}
	l.mu.Unlock()
	p.reset(v.segments[0].base)
	for _, at := range slices.Backward(snapshots) {
		if at > offset {
			continue
		}
		b, err := readSnapshotFile(l.fs, dir+"/"+offsetFile(at, suffixSnapshot))
		if err != nil || p.decode(b, at, now) != nil {
			continue // fall back to an older snapshot
		}
		if at == offset {
			return b, nil
		}
		break
	}
	closed := &view{segments: v.segments[:last+1], start: v.start, leo: offset, size: v.sizeOf(last)}
	if err := replayInto(l, p, closed, now, func(*segment, AbortedTxn) {}); err != nil {
		return nil, v.segments[last].readError(err)
	}
	b := p.encode()
	l.keepSnapshot(offset, b, since)
	return b, nil
}

// keepSnapshot stores a rebuilt producer snapshot, so that rebuilding the next snapshot requires reading only one more
// segment. It does nothing if the log has been rewritten since the given generation.
func (l *Log) keepSnapshot(offset int64, snapshot []byte, since generation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.writable() != nil || l.segments.changedSince(since) || offset < l.segments.current().segments[0].base {
		return
	}
	err := vfs.WriteFile(l.fs, l.dir+"/"+offsetFile(offset, suffixSnapshot), snapshot, false)
	if i, listed := slices.BinarySearch(l.producers.snapshots, offset); err == nil && !listed {
		l.producers.snapshots = slices.Insert(l.producers.snapshots, i, offset)
		l.snapshotted.expendable = append(l.snapshotted.expendable, l.snapshotted.rebuilt)
		l.snapshotted.rebuilt = offset
	}
}

// ResetTo is like Reset, for a log whose earlier records are in remote storage. It restores the leader epochs and
// producer state of those records, and makes both durable before it returns. The leader epochs are written last. If
// they are present after a crash, the producer state is therefore present too.
func (l *Log) ResetTo(offset int64, state ResumeState) error {
	l.startMu.Lock()
	defer l.startMu.Unlock()
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.writable(); err != nil {
		return err
	}
	return l.restartWith(offset, state)
}

// restartKeepingState empties the log. If a tiered log restarts at its first segment's base offset, it keeps the leader
// epochs and producer state at that offset, so that it doesn't have to fetch them from the object store. Such a restart
// happens, for example, when a follower of an idle topic truncates its log to its first local offset.
func (l *Log) restartKeepingState(offset int64) error {
	if !l.cfg.Load().Tiering.Enabled || offset != l.segments.current().segments[0].base {
		return l.restartAndCheckpoint(l.startAfterTruncation(offset))
	}
	snapshot, err := readSnapshotFile(l.fs, l.dir+"/"+offsetFile(offset, suffixSnapshot))
	if err != nil || new(producerState).decode(snapshot, offset, 0) != nil {
		return l.restartAndCheckpoint(l.startAfterTruncation(offset))
	}
	return l.restartWith(offset, ResumeState{Epochs: l.epochs.before(offset), Producers: snapshot})
}

func (l *Log) restartWith(offset int64, state ResumeState) error {
	if err := l.restartAndCheckpoint(manifest.Start{Offset: offset}); err != nil {
		return err
	}
	if err := l.resume(offset, state); err != nil {
		return l.failStop("restoring the producer state", err)
	}
	return nil
}

func (l *Log) resume(offset int64, state ResumeState) error {
	if state.Producers != nil {
		if err := l.producers.decode(state.Producers, offset, l.nowMillis); err != nil {
			return err
		}
		if err := vfs.WriteFile(l.fs, l.dir+"/"+offsetFile(offset, suffixSnapshot), state.Producers, true); err != nil {
			return err
		}
		l.producers.snapshots = []int64{offset}
	}
	if err := l.fs.SyncDir(l.dir); err != nil {
		return err
	}
	for _, e := range state.Epochs {
		l.epochs.assign(e.Epoch, e.StartOffset)
	}
	if err := l.epochs.sync(l.fs); err != nil {
		return err
	}
	return l.fs.SyncDir(l.dir)
}
