package quorum

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"slices"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Opening a log truncates it at its first bad batch. That is correct for a partial write left by a crash, but after
// corruption it would silently drop topics, users and ACLs. So the metadata log is checked before it is opened:
//
//	the bad batch                                    action at startup
//	-----------------------------------------------  --------------------------------------------------
//	lies in the part that the snapshot covers        drop the start of the log; nothing is lost
//	was present at a clean shutdown                  fail
//	is in a segment before the last                  fail: those segments were synced
//	has zeros where a write didn't reach the disk    truncate there: it was a power loss
//	has a valid checksum, or valid batches after it  fail
//	is the last one                                  truncate there: its write may have been interrupted

// ErrMetadataCorrupt means that starting would lose metadata. The message has the location and the remedies.
var ErrMetadataCorrupt = errors.New("the metadata log is corrupt")

// recoveryAdvice is the remedy that applies to any corruption.
const recoveryAdvice = "To recover a node in a cluster, move the directory %s out of the data directory and " +
	"restart; the node then copies the metadata from the other nodes. " +
	"To recover a standalone broker, restore it from a backup"

// sectorBytes is the smallest unit that a disk writes or loses.
const sectorBytes = 512

// corruptionSearch reads the segments of a metadata log that isn't open.
type corruptionSearch struct {
	fs  vfs.FS
	dir string
	out *slog.Logger
	// covered is the offset at which the snapshot ends: it contains the effect of all entries below that offset.
	covered int64
	// closed is the log end offset at the last clean shutdown or the last segment roll, or 0 if neither has happened.
	closed int64
	bases  []int64 // base offsets of the segments, ascending
	// next and term are the expected offset and the minimum term of the next batch.
	next int64
	term int32
}

// FindCorruption runs the startup check for corruption on the log in dir. It may modify the log, so tools call it on an
// overlay file system.
func FindCorruption(fsys vfs.FS, dir string, out *slog.Logger) error {
	m := &MetadataLog{fs: fsys, dir: dir, out: slog.New(slog.DiscardHandler)}
	s, _, err := m.latestSnapshot()
	if err != nil {
		return err
	}
	return findCorruption(fsys, dir, int64(s.GetMetadata().GetIndex()), out)
}

// findCorruption returns ErrMetadataCorrupt if opening the log would lose completely written entries that the snapshot
// doesn't contain. The covered parameter is the offset at which the snapshot ends. Corrupt data below that offset is
// removed.
func findCorruption(fsys vfs.FS, dir string, covered int64, out *slog.Logger) error {
	s := &corruptionSearch{fs: fsys, dir: dir, covered: covered, out: out}
	if err := s.list(); err != nil {
		return err
	}
	if len(s.bases) == 0 {
		if covered > 0 && s.closed > covered {
			out.Warn("the metadata log's segments are missing; unless other nodes have them, the changes to topics, configs, "+
				"users and ACLs since the last snapshot are lost", "dir", dir, "entries", s.closed-covered)
		}
		return nil
	}
	s.next = s.bases[0]
	for i, base := range s.bases {
		if base != s.next {
			if base <= covered {
				return s.dropBefore(base, nil)
			}
			return s.corruptionError(i, 0, "the previous segment does not end at this segment's base offset")
		}
		b, err := vfs.ReadFile(fsys, s.segment(base), MaxStoredFileBytes)
		if err != nil {
			return err
		}
		if bad := s.skipGood(b); bad < len(b) {
			return s.classify(i, b, bad)
		}
	}
	return nil
}

func (s *corruptionSearch) segment(base int64) string {
	return path.Join(s.dir, storage.SegmentFileName(base, storage.FileLog))
}

// list finds the segments and the offset of the last clean shutdown. Closing a log writes a producer snapshot at its
// log end offset.
func (s *corruptionSearch) list() error {
	files, err := s.fs.ReadDir(s.dir)
	for _, f := range files {
		switch name, ok := storage.ParseFileName(f.Name()); {
		case !ok || name.Leftover != "":
		case name.Kind == storage.FileLog:
			s.bases = append(s.bases, name.Base)
		case name.Kind == storage.FileSnapshot:
			s.closed = max(s.closed, name.Base)
		}
	}
	return err
}

// skipGood returns the position of the first batch in a segment that isn't the expected next entry. It checks the
// offset and term too, because the checksum doesn't cover them.
func (s *corruptionSearch) skipGood(b []byte) (pos int) {
	for {
		h, ok := wholeBatch(b[pos:])
		if !ok || h.BaseOffset != s.next || h.LeaderEpoch < s.term {
			return pos
		}
		pos, s.next, s.term = pos+h.Size(), s.next+1, h.LeaderEpoch
	}
}

// wholeBatch returns the header of the batch that b begins with, if that is complete and has a valid checksum.
func wholeBatch(b []byte) (batch.Header, bool) {
	h, err := batch.ParseHeader(b)
	return h, err == nil && h.Magic == batch.Magic && h.Size() >= batch.HeaderSize && h.Size() <= len(b) &&
		h.NumRecords == 1 && batch.ValidCRC(b[:h.Size()])
}

// nextGood returns the position and offset of the first valid entry after the given bad position. The position is
// len(b) if there is none.
func (s *corruptionSearch) nextGood(b []byte, bad int) (pos int, offset int64) {
	for pos = bad + 1; pos+batch.HeaderSize <= len(b); pos++ {
		if h, err := batch.ParseHeader(b[pos:]); err != nil || h.BaseOffset <= s.next ||
			h.BaseOffset > s.next+int64(len(b)) {
			continue
		}
		if h, ok := wholeBatch(b[pos:]); ok {
			return pos, h.BaseOffset
		}
	}
	return len(b), -1
}

// classify applies the table at the top of this file to segment i, in which the batch at the given bad position isn't
// the expected next entry.
func (s *corruptionSearch) classify(i int, b []byte, bad int) error {
	good, offset := s.nextGood(b, bad)
	last := i == len(s.bases)-1
	_, whole := wholeBatch(b[bad:])
	switch {
	case good < len(b) && offset <= s.covered:
		return s.dropBefore(offset, b[good:])
	case !last && s.bases[i+1] <= s.covered:
		return s.dropBefore(s.bases[i+1], nil)
	case last && good == len(b) && s.next < s.covered && s.closed <= s.covered:
		return nil // the snapshot contains every entry that is lost, and the log continues after it
	case s.next < s.closed:
		return s.corruptionError(i, bad, "the entry was on disk before the last clean shutdown or segment roll")
	case !last:
		return s.corruptionError(i, bad, "later segments follow it")
	case neverWritten(b, bad, good):
		return nil
	case whole:
		return s.corruptionError(i, bad, "its offset or term is inconsistent with the previous entry")
	case good < len(b):
		return s.corruptionError(i, bad, "valid entries follow it")
	}
	return nil
}

// neverWritten reports whether b[from:to] contains zeros in a pattern that is typical of a power loss. Either the zeros
// start where the last good batch ends and extend to the end of that sector or of the batch header, or they fill a
// whole sector.
func neverWritten(b []byte, from, to int) bool {
	zeros := func(b []byte) bool { return len(bytes.TrimLeft(b, "\x00")) == 0 }
	sector := from - from%sectorBytes + sectorBytes
	// A valid batch never has both a zero offset and a zero length.
	if end := min(from+batch.HeaderSize, max(sector, from+batch.Overhead), to); zeros(b[from:end]) {
		return true
	}
	for ; sector+sectorBytes <= to; sector += sectorBytes {
		if zeros(b[sector : sector+sectorBytes]) {
			return true
		}
	}
	return false
}

// dropBefore deletes the part of the log before the given offset, and checks the remainder. The rest parameter holds
// the batches from that offset to the end of their segment, or is nil if a segment starts at that offset. If a crash
// interrupts dropBefore, the next startup calls it again.
func (s *corruptionSearch) dropBefore(offset int64, rest []byte) error {
	s.out.Warn("dropping a corrupt part of the metadata log; a snapshot contains its entries", "dir", s.dir,
		"entry", s.next+1)
	if rest != nil {
		if err := vfs.ReplaceFile(s.fs, s.dir, path.Base(s.segment(offset)), rest); err != nil {
			return err
		}
	}
	for _, base := range s.bases {
		if base >= offset {
			break
		}
		if err := errors.Join(s.fs.Remove(s.segment(base)), s.fs.SyncDir(s.dir)); err != nil {
			return err
		}
	}
	return findCorruption(s.fs, s.dir, s.covered, s.out)
}

func (s *corruptionSearch) corruptionError(i, pos int, why string) error {
	file := s.segment(s.bases[i])
	command := fmt.Sprintf("truncate -s %d %s", pos, file)
	if later := slices.Clone(s.bases[i+1:]); pos == 0 && s.bases[i] != s.next {
		command = "rm " + file + s.segments(later)
	} else if len(later) > 0 {
		command += " && rm" + s.segments(later)
	}
	return fmt.Errorf("%w: entry %d, at byte %d of %s, is invalid. A crash cannot explain this, because %s. "+
		"The log was not truncated. "+recoveryAdvice+
		". Alternatively, discard that entry and all later ones. Topics that those entries created are then lost from "+
		"the metadata, and their partitions become stray directories. To discard the entries, run: %s",
		ErrMetadataCorrupt, s.next+1,
		pos, file, why, s.dir, command)
}

// segments returns the segments' paths, each preceded by a space.
func (s *corruptionSearch) segments(bases []int64) (list string) {
	for _, base := range bases {
		list += " " + s.segment(base)
	}
	return list
}
