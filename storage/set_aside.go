package storage

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/storage/vfs"
)

// After a crash, recovery ends the log at the first invalid batch that isn't known to have been durable. That is
// normally a write that never reached the disk, but it could be corruption, so the valid batches behind it are set
// aside instead of being deleted. Their files are named <first offset>.<time in milliseconds>.cut, and have the format
// of a .log file. A repair does the same with valid batches that it replaces.

const (
	suffixCut = ".cut"
	// SetAsideMillis is how long batches that were set aside are kept, unless the disk budget needs their space.
	SetAsideMillis = 7 * 24 * 3600 * 1000
)

func cutFileName(offset, millis int64) string {
	return offsetFile(offset, "."+strconv.FormatInt(millis, 10)+suffixCut)
}

// parseCutFile returns the time at which a file was set aside, if the name is that of such a file.
func parseCutFile(name string) (millis int64, ok bool) {
	_, suffix, ok := SplitFileName(name)
	digits, cut := strings.CutSuffix(suffix, suffixCut)
	if !ok || !cut {
		return 0, false
	}
	millis, err := strconv.ParseInt(strings.TrimPrefix(digits, "."), 10, 64)
	return millis, err == nil
}

// expireCutFile schedules the removal of a file that was set aside at the given time. The caller holds mu.
func (l *Log) expireCutFile(name string, millis int64) error {
	info, err := l.fs.Stat(l.dir + "/" + name)
	if err != nil {
		return err
	}
	l.pendingDeletions = append(l.pendingDeletions, pendingDeletion{files: []string{l.dir + "/" + name},
		bytes: info.Size(), dueMillis: min(millis, l.nowMillis) + SetAsideMillis})
	l.pendingDeletionBytes.Add(info.Size())
	return nil
}

// setAside takes a whole segment out of the log's directory listing. The caller holds mu.
func (l *Log) setAside(s *segment) error {
	if l.manifest.disabled || s.size.Load() == 0 {
		return l.removeFiles(s)
	}
	return l.renameToCut(s)
}

func (l *Log) renameToCut(s *segment) error {
	s.deleted.Store(true)
	s.release()
	name := cutFileName(s.base, l.nowMillis)
	err := l.fs.Rename(s.path(suffixLog), l.dir+"/"+name)
	if err == nil {
		err = l.expireCutFile(name, l.nowMillis)
	}
	if err != nil && !vfs.OutOfSpace(err) {
		return err
	}
	return l.removeFiles(s)
}

// setNestedAside sets aside the segments that start within a complete segment of the manifest, as those of an older
// copy do that compaction has merged since. They would hide the rest of that segment. Where another replica can repair
// the log, it does the same with a misnamed file within an incomplete segment: a repair can't end within a batch. The
// caller holds mu.
func (l *Log) setNestedAside(f *dirListing, repairable bool) error {
	for _, e := range f.manifest {
		from, _ := slices.BinarySearch(f.segments, e.Start+1)
		to, _ := slices.BinarySearch(f.segments, e.End)
		if from == to {
			continue
		}
		file, err := l.fs.Stat(l.dir + "/" + offsetFile(e.Start, suffixLog))
		if err != nil {
			return err
		}
		complete := file.Size() == e.bytes && len(e.damaged) == 0
		for i := to - 1; i >= from; i-- {
			base := f.segments[i]
			if !complete && (!repairable || l.startsAt(base)) {
				continue
			}
			l.logger.Warn("setting aside a segment that starts within another", "partition", l.name, "segment", base)
			if err := l.renameToCut(newSegment(l, base)); err != nil {
				return err
			}
			f.segments = slices.Delete(f.segments, i, i+1)
		}
	}
	if !repairable || f.hasManifest {
		return nil
	}
	return l.dropEmptyNested(f)
}

// dropEmptyNested removes the empty segments that start within the batches of the previous one. Without the manifest,
// nothing else shows that they don't belong to the log. The caller holds mu.
func (l *Log) dropEmptyNested(f *dirListing) error {
	for i := len(f.segments) - 2; i > 0; i-- {
		s, previous := newSegment(l, f.segments[i]), f.segments[i-1]
		file, err := l.fs.Stat(s.path(suffixLog))
		if err != nil {
			return err
		}
		if file.Size() > 0 {
			continue
		}
		end, err := l.endOfFile(l.dir+"/"+offsetFile(previous, suffixLog), previous)
		if err != nil || end <= s.base || end > f.segments[i+1] {
			continue
		}
		l.logger.Warn("removing an empty segment that starts within another", "partition", l.name, "segment", s.base)
		if err := l.removeFiles(s); err != nil {
			return err
		}
		f.segments = slices.Delete(f.segments, i, i+1)
	}
	return nil
}

// startsAt reports whether the first batch of a segment's file has the offset in its name. An unreadable file counts as
// doing so.
func (l *Log) startsAt(base int64) bool {
	f, err := l.fs.Open(l.dir+"/"+offsetFile(base, suffixLog), os.O_RDONLY)
	if err != nil {
		return true
	}
	defer func() { _ = f.Close() }()
	var first [8]byte
	if err := vfs.ReadFull(f, first[:], 0); err != nil {
		return !errors.Is(err, vfs.ErrShortRead)
	}
	return int64(binary.BigEndian.Uint64(first[:])) == base
}

// setTailAside copies the bytes from pos on, which are about to be truncated, if they include a valid batch. next is
// the offset at pos. On a full disk it keeps nothing. The caller holds mu.
func (l *Log) setTailAside(s *segment, h *handle, pos, next int64) error {
	if l.manifest.disabled {
		return nil
	}
	size := s.size.Load()
	extents, err := s.scan(segmentScan{offsets: OffsetRange{Start: next, End: math.MaxInt64}, from: pos})
	if err != nil || len(extents) > 0 && extents[0].pos == pos && extents[0].end == size {
		return err
	}
	name := cutFileName(next, l.nowMillis)
	if err = copyPart(l.fs, h.log, l.dir+"/"+name, pos, size); err == nil || vfs.Unreadable(err) {
		return l.expireCutFile(name, l.nowMillis)
	}
	if !vfs.OutOfSpace(vfs.PlainNoSpace(err)) {
		return err
	}
	if err := l.fs.Remove(l.dir + "/" + name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// setRejectedAside copies the damaged places of s that hold valid batches. If it can't, they must not be replaced.
func (l *Log) setRejectedAside(s *segment, h *handle, now int64) error {
	for _, e := range s.badExtents() {
		if !e.valid {
			continue
		}
		name := cutFileName(e.Start, now)
		if err := copyPart(l.fs, h.log, s.dir+"/"+name, e.pos, e.end); err != nil {
			_ = l.fs.Remove(s.dir + "/" + name) // otherwise it expires after the next start
			return err
		}
		l.mu.Lock()
		l.nowMillis = max(l.nowMillis, now)
		err := l.expireCutFile(name, now)
		l.mu.Unlock()
		if err != nil {
			return err
		}
	}
	return nil
}
