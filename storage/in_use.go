package storage

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage/manifest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// On Windows, another program that has a file open can prevent it from being renamed or removed. An operation that
// can't be undone halfway therefore reserves its files first (vfs.Reserve). If that fails, nothing has changed, and the
// operation is repeated later. Other systems can't reserve a file, so retention and compaction also survive a refused
// rename.

// ErrFileUnavailable means that another program has one of the log's files open, or that the process has no file
// descriptor left. The log stays online, and the operation may succeed later.
var ErrFileUnavailable = errors.New("a file is in use, or can't be opened just now")

// unavailable returns the error to report for an error that satisfies vfs.Unavailable.
func (l *Log) unavailable(op string, err error) error {
	return fmt.Errorf("%w: %v: %s: %w", ErrFileUnavailable, l.tp, op, err)
}

// ignoreUnavailable drops the error of a cleanup step that is repeated later anyway.
func ignoreUnavailable(err error) error {
	if vfs.Unavailable(err) {
		return nil
	}
	return err
}

// pathsOf lists the files of segments, each with all the given endings.
func pathsOf(segments []*segment, endings ...string) (names []string) {
	for _, s := range segments {
		for _, suffix := range segmentFiles {
			for _, ending := range endings {
				names = append(names, s.path(suffix)+ending)
			}
		}
	}
	return names
}

// reserve reserves the named files and the manifest, from which segments are withdrawn before they change.
func (l *Log) reserve(names []string) (release func(), err error) {
	return vfs.Reserve(l.fs, append(names, manifest.FilesToReserve(l.dir)...)...)
}

// reserveOldest reserves the files of up to n of the oldest segments for deletion, and returns the number of segments.
// It stops at the first segment that is in use. The caller holds mu.
func (l *Log) reserveOldest(n int) (reserved int, release func()) {
	held.Check(&l.mu)
	var releases []func()
	segments := l.segments.current().segments
	for i := range n {
		r, err := l.reserve(pathsOf(segments[i:i+1], "", suffixDeleted))
		if err != nil {
			l.refuseRetention(segments[i], err)
			break
		}
		releases = append(releases, r)
	}
	return len(releases), func() {
		for _, r := range releases {
			r()
		}
	}
}

func (l *Log) warnSegmentInUse(cause error) {
	l.logger.Warn("can't delete a segment while its files are open or protected; retrying later", "partition", l.name,
		"cause", cause)
}

// reserveSwap reserves the files that swapIn renames when the cleaned segment s replaces the old ones.
func (c *cleaning) reserveSwap(s *segment, old []*segment) (release func(), err error) {
	names := append(pathsOf(old, "", suffixDeleted), pathsOf([]*segment{s}, suffixCleaned, suffixSwap)...)
	if release, err = c.log.reserve(names); err != nil {
		return nil, c.log.refuseSwap(old[0], err)
	}
	return release, nil
}

// reserveFrom reserves the files that a truncation to offset removes or replaces. The caller holds mu.
func (l *Log) reserveFrom(offset int64) (release func(), err error) {
	held.Check(&l.mu)
	if l.dirMissing.Load() {
		return func() {}, nil
	}
	v := l.segments.current()
	names := append(pathsOf(v.segments[v.floor(offset-1):], ""), l.epochs.path())
	for _, at := range l.producers.snapshots {
		if at >= offset {
			names = append(names, l.dir+"/"+offsetFile(at, suffixSnapshot))
		}
	}
	if release, err = l.reserve(names); err != nil {
		return nil, l.unavailable("truncating", err)
	}
	return release, nil
}

// removeReserved removes files that may be missing. If one is in use, it fails without waiting, and removes none.
func removeReserved(fsys vfs.FS, names []string) error {
	release, err := vfs.Reserve(fsys, names...)
	if err != nil {
		return err
	}
	defer release()
	for _, name := range names {
		if err := fsys.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
