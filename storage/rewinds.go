package storage

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math"
	"slices"

	"github.com/kbroker/kbroker/storage/vfs"
)

// A mirror's leader removes committed records when its source has lost them, or in order to copy them again. The
// records that it appends afterwards can have the same offsets and leader epochs, so only the list of these rewinds
// tells the replicas' histories apart.

const (
	// rewindsFile has the log's Rewinds. It is written as pendingRewindFile, and renamed once the records are removed.
	// That name ends in .tmp for the same reason as the manifest's.
	rewindsFile       = "mirror-rewinds"
	pendingRewindFile = "pending-mirror-rewind" + suffixTemp
	rewindsVersion    = 0

	// maxRewinds limits a list. Beyond it, the oldest two are merged, and a replica that has missed those removes more.
	maxRewinds = 16
	// maxRewindsFileBytes is more than the largest valid file.
	maxRewindsFileBytes = 1 << 10

	// unknownReach is the value of Log.copiedReach while later records may be the reason for the log's gaps.
	unknownReach = math.MaxInt64
)

var errBadRewinds = errors.New("the list of the mirror's rewinds is corrupt")

// Rewind means that a leader has removed the records from Offset on.
type Rewind struct {
	// ID is unique within a partition. Its upper half is the leader epoch.
	ID     int64
	Offset int64
	// BegunMillis, unless it is 0, is when the leader began to copy the source into its empty log.
	BegunMillis int64
	// Initial is set for such a copy if no leader has removed records before.
	Initial bool
}

// LeaderEpoch returns the leader epoch in which the records were removed.
func (r Rewind) LeaderEpoch() int32 { return int32(r.ID >> 32) }

// Rewinds is the history of a log, with increasing IDs and offsets. It is immutable.
type Rewinds []Rewind

// Latest returns the latest rewind, or the zero value.
func (rs Rewinds) Latest() Rewind {
	if len(rs) == 0 {
		return Rewind{}
	}
	return rs[len(rs)-1]
}

// BegunMillis returns a time before which none of the log's records was copied from the source, or 0.
func (rs Rewinds) BegunMillis() (millis int64) {
	for _, r := range rs {
		millis = max(millis, r.BegunMillis)
	}
	return millis
}

// WithCopy returns the history after a leader has begun to copy the source into a log that is empty at an offset.
func (rs Rewinds) WithCopy(leaderEpoch int32, offset, nowMillis int64) Rewinds {
	next := rs.With(leaderEpoch, offset)
	added := &next[len(next)-1]
	added.BegunMillis = nowMillis
	added.Initial = !slices.ContainsFunc(rs, func(r Rewind) bool { return !r.Initial })
	return next
}

// With returns the history after another rewind, which replaces those that have removed less.
func (rs Rewinds) With(leaderEpoch int32, offset int64) Rewinds {
	added := Rewind{ID: max(rs.Latest().ID+1, int64(leaderEpoch)<<32), Offset: offset}
	next := append(slices.DeleteFunc(slices.Clone(rs), func(r Rewind) bool { return r.Offset >= offset }), added)
	if len(next) > maxRewinds {
		next[1].Offset = next[0].Offset // it is Initial only if the first one is
		next = next[1:]
	}
	return next
}

// CommonEnd returns the offset below which two logs with these histories have the same records. It is math.MaxInt64 if
// the histories are the same.
func (rs Rewinds) CommonEnd(other Rewinds) int64 {
	shared := int64(0) // the ID of the latest rewind that both have
	for _, r := range rs {
		if slices.ContainsFunc(other, func(o Rewind) bool { return o.ID == r.ID }) {
			shared = r.ID
		}
	}
	// A log that has records but no history has been written by an older version, which takes part in a copy unawares.
	hasNoHistory := len(rs) == 0 || len(other) == 0
	end := int64(math.MaxInt64)
	for _, r := range slices.Concat(rs, other) {
		isKnown := r.ID <= shared || (r.Initial && hasNoHistory)
		if !isKnown {
			end = min(end, r.Offset)
		}
	}
	return end
}

// Encode returns each rewind's fields: three big-endian int64, and a byte.
func (rs Rewinds) Encode() []byte {
	b, _ := binary.Append(nil, binary.BigEndian, []Rewind(rs)) // the type has a fixed size
	return b
}

// DecodeRewinds is the inverse of Rewinds.Encode.
func DecodeRewinds(b []byte) (Rewinds, error) {
	size := binary.Size(Rewind{})
	if len(b)%size != 0 || len(b) > maxRewinds*size {
		return nil, errBadRewinds
	}
	rs := make([]Rewind, len(b)/size)
	_, err := binary.Decode(b, binary.BigEndian, rs)
	if err != nil || slices.ContainsFunc(rs, func(r Rewind) bool { return r.ID <= 0 || r.Offset < 0 }) {
		return nil, errBadRewinds
	}
	return rs, nil
}

// Cut says which records a rewind removes from a replica: those from Offset on, as Log.TruncateTo does. With All, it
// removes all records, and the log restarts at Offset, as after Log.Reset.
type Cut struct {
	Offset int64
	All    bool
}

// rewindState is the contents of the two files.
type rewindState struct {
	history Rewinds
	cut     Cut
	pending bool
}

// rewindsHeader precedes the encoded Rewinds in a file, and their common CRC-32C follows.
type rewindsHeader struct {
	Version uint8
	Cut     Cut
}

func rewindsChecksum(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }

func (s *rewindState) encode() []byte {
	b, _ := binary.Append(nil, binary.BigEndian, rewindsHeader{rewindsVersion, s.cut}) // the type has a fixed size
	b = append(b, s.history.Encode()...)
	return binary.BigEndian.AppendUint32(b, rewindsChecksum(b))
}

func decodeRewindState(b []byte) (*rewindState, error) {
	end := len(b) - crc32.Size
	if end < 0 || binary.BigEndian.Uint32(b[end:]) != rewindsChecksum(b[:end]) {
		return nil, errBadRewinds
	}
	var h rewindsHeader
	n, err := binary.Decode(b[:end], binary.BigEndian, &h)
	if err != nil || h.Version != rewindsVersion {
		return nil, errBadRewinds
	}
	history, err := DecodeRewinds(b[n:end])
	return &rewindState{history: history, cut: h.Cut}, err
}

// loadRewinds reads the latest usable file. Without one, the replica seems to have missed all rewinds.
func (op *opener) loadRewinds() error {
	l := op.log
	for _, name := range []string{pendingRewindFile, rewindsFile} {
		if !slices.Contains(op.listing.names[roleRewinds], name) {
			continue
		}
		b, err := vfs.ReadFile(l.fs, l.dir+"/"+name, maxRewindsFileBytes)
		if err != nil && !errors.Is(err, vfs.ErrTooLarge) && !vfs.Unreadable(err) {
			return err
		}
		state, err := decodeRewindState(b)
		if err != nil {
			l.logger.Warn("ignoring a corrupt list of mirror rewinds", "partition", l.name, "file", name)
			continue
		}
		state.pending = name == pendingRewindFile
		l.rewinds.Store(state)
		return nil
	}
	return nil
}

// Rewinds returns the log's history. It is empty unless the log is or was a mirror.
func (l *Log) Rewinds() Rewinds {
	if s := l.rewinds.Load(); s != nil {
		return s.history
	}
	return nil
}

// Rewind removes records and replaces the log's history. After an error or a crash, either both have happened or
// neither, once FinishRewind has returned. The caller must prevent appends and other rewinds meanwhile.
func (l *Log) Rewind(history Rewinds, cut Cut) error {
	state := &rewindState{history: history, cut: cut}
	if err := l.writePendingRewind(state); err != nil {
		return err
	}
	return l.applyRewind(state)
}

// FinishRewind completes a rewind that a crash has interrupted. It must precede any other use of an opened log.
func (l *Log) FinishRewind() error {
	if s := l.rewinds.Load(); s != nil && s.pending {
		return l.applyRewind(&rewindState{history: s.history, cut: s.cut})
	}
	return nil
}

func (l *Log) writePendingRewind(state *rewindState) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.writable(); err != nil {
		return err
	}
	if err := l.createDir(); err != nil {
		return err
	}
	if err := vfs.WriteFile(l.fs, l.dir+"/"+pendingRewindFile, state.encode(), true); err != nil {
		return l.fail("writing the mirror's rewinds", err)
	}
	if removesRecords := state.cut.All || state.cut.Offset < l.LogEndOffset(); removesRecords {
		if err := l.syncRemovals(); err != nil {
			return l.failStop("writing the mirror's rewinds", err)
		}
	}
	l.rewinding = true
	return nil
}

// applyRewind cuts the log, and ends the pending rewind. If its file stayed, the next start would cut later records.
func (l *Log) applyRewind(state *rewindState) error {
	cut := l.TruncateTo
	if state.cut.All {
		cut = l.Reset
	}
	cutErr := cut(state.cut.Offset)

	l.mu.Lock()
	defer l.mu.Unlock()
	l.rewinding = false
	pending := l.dir + "/" + pendingRewindFile
	var err error
	switch previous := l.rewinds.Load(); {
	case cutErr == nil:
		err = l.fs.Rename(pending, l.dir+"/"+rewindsFile)
	case l.Err() != nil, l.shutDown.Load(), previous != nil && previous.pending: // the next start tries again
		return cutErr
	default:
		err = l.fs.Remove(pending)
	}
	if err == nil {
		err = l.fs.SyncDir(l.dir)
	}
	if err != nil {
		return l.failStop("writing the mirror's rewinds", err)
	}
	if cutErr == nil {
		l.rewinds.Store(state)
	}
	return cutErr
}

// copyRewindsTo stores the log's history in the directory of a copy. The caller syncs that directory.
func (l *Log) copyRewindsTo(dir string) error {
	if s := l.rewinds.Load(); s != nil {
		return vfs.WriteFile(l.fs, dir+"/"+rewindsFile, s.encode(), true)
	}
	return nil
}

// MarkCaughtUp records that the log has reached the committed end of the one that it is copied from. Whatever has
// superseded the records in its gaps is therefore below its end.
func (l *Log) MarkCaughtUp() {
	if l.copiedReach.Load() == unknownReach {
		l.copiedReach.Store(l.LogEndOffset())
	}
}

// ForgetCaughtUp undoes MarkCaughtUp, for a log that is now copied from another one.
func (l *Log) ForgetCaughtUp() {
	if l.copiedReach.Load() > 0 {
		l.copiedReach.Store(unknownReach)
	}
}

// CompactedFor reports whether compaction may have removed a record below an offset in favor of one at or after it,
// here or in a log that this one was copied from. If those later records are rolled back, the log lacks a key's latest
// value. The result holds only while compaction is suspended.
func (l *Log) CompactedFor(offset int64) bool {
	reach, kept := max(l.CompactionReach(), l.copiedReach.Load()), min(offset, l.LogEndOffset())
	return reach > offset && l.FirstCompacted(kept) < kept
}

// SuspendCompaction aborts a running compaction, and lets none start until resume is called.
func (l *Log) SuspendCompaction() (resume func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.suspensions++
	l.segments.beginRewrite()
	l.segments.endRewrite()
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.suspensions--
	}
}
