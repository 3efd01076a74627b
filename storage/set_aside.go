package storage

import (
	"errors"
	"io/fs"
	"math"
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

// setAside takes a whole segment out of the log's directory listing. The caller holds mu.
func (r *recovery) setAside(s *segment) error {
	if r.log.manifest.Disabled() || s.size.Load() == 0 {
		return s.removeFiles()
	}
	return s.renameToCut()
}

func (s *segment) renameToCut() error {
	l := s.log
	s.deleted.Store(true)
	s.release()
	name := cutFileName(s.base, l.nowMillis)
	err := l.fs.Rename(s.path(suffixLog), l.dir+"/"+name)
	if err == nil {
		err = l.deletions.addCutFile(l.fs, l.dir+"/"+name, l.nowMillis)
	}
	if err != nil && !vfs.OutOfSpace(err) {
		return err
	}
	return s.removeFiles()
}

// setTailAside copies the bytes from pos on, which are about to be truncated, if they include a valid batch. next is
// the offset at pos. On a full disk it keeps nothing. The caller holds mu.
func (r *recovery) setTailAside(s *segment, h *handle, pos, next int64) error {
	l := r.log
	if l.manifest.Disabled() {
		return nil
	}
	size := s.size.Load()
	extents, err := s.scan(segmentScan{offsets: OffsetRange{Start: next, End: math.MaxInt64}, from: pos})
	if err != nil {
		return err
	}
	allInvalid := len(extents) > 0 && extents[0].pos == pos && extents[0].end == size
	if allInvalid {
		return nil
	}

	name := cutFileName(next, l.nowMillis)
	if err = copyPart(l.fs, h.log, l.dir+"/"+name, pos, size); err == nil || vfs.Unreadable(err) {
		return l.deletions.addCutFile(l.fs, l.dir+"/"+name, l.nowMillis)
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
func (rp *logRepair) setRejectedAside(s *segment, h *handle) error {
	l, now := rp.log, rp.now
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
		err := l.deletions.addCutFile(l.fs, l.dir+"/"+name, now)
		l.mu.Unlock()
		if err != nil {
			return err
		}
	}
	return nil
}
