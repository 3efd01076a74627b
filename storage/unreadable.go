package storage

import (
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/storage/vfs"
)

// Bytes that the disk can't deliver (vfs.Unreadable) count like corrupt ones: in a .log file they are damage, and a
// derived file is rebuilt. Unlike corrupt bytes, they are never explained by a crash, and they may become readable
// again. A disk that has failed as a whole is recognized by its next write, or at startup by checkDisk.

// isBadData reports whether err means that bytes of a .log file are invalid or unreadable.
func isBadData(err error) bool { return isInvalidBatch(err) || vfs.Unreadable(err) }

// isDamage reports whether err is bad data that the segment's log can record and step over.
func (s *segment) isDamage(err error) bool { return isBadData(err) && !s.log.manifest.Disabled() }

// unreadableAs wraps the error for unreadable bytes of a derived file in the error for corrupt ones.
func unreadableAs(corrupt, err error) error {
	if vfs.Unreadable(err) {
		return fmt.Errorf("%w: %w", corrupt, err)
	}
	return err
}

func isUnreadable(e badExtent) bool { return e.unreadable }

// onlyUnreadable reports whether there are damaged places, and the disk couldn't deliver any of them.
func onlyUnreadable(extents []badExtent) bool {
	return len(extents) > 0 && !slices.ContainsFunc(extents, func(e badExtent) bool { return !e.unreadable })
}

// checkDisk is called at startup, once a file in dir was unreadable. If partition.metadata is unreadable too, the cause
// is no bad sector, and checkDisk returns the error.
func checkDisk(fsys vfs.FS, dir string) error {
	if _, err := ReadTopicID(fsys, dir); vfs.Unreadable(err) {
		return err
	}
	return nil
}
