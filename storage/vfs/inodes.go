package vfs

import (
	"fmt"
	"math"
	"path/filepath"
)

// minInodes is the smallest total that is not a placeholder.
const minInodes = 16

// Inodes is how many files and directories a file system can hold. The zero value means that it doesn't report that.
type Inodes struct{ Total, Free int64 }

// Reported reports whether the numbers are known.
func (i Inodes) Reported() bool { return i.Total > 0 }

// Exhausted reports whether the file system can't create another file, although it has free bytes.
func (i Inodes) Exhausted() bool { return i.Reported() && i.Free == 0 }

// InodesOf returns the inodes of the file system that contains name.
func InodesOf(fsys FS, name string) Inodes {
	if counting, ok := fsys.(interface{ Inodes(name string) Inodes }); ok {
		return counting.Inodes(name)
	}
	return Inodes{}
}

func (osFS) Inodes(name string) Inodes {
	counts, _ := countInodes(name)
	return counts.plausible()
}

// inodeCounts is what the system reports about a file system.
type inodeCounts struct {
	total, free  uint64
	hasFreeBytes bool
}

// plausible returns the inodes, unless the numbers are no limit of their own.
func (c inodeCounts) plausible() Inodes {
	// File systems without a limit report placeholders, such as 1,000,000 free of 1,000, or 0 of 1.
	if c.free > c.total || c.total < minInodes || c.total > math.MaxInt64 {
		return Inodes{}
	}
	// ZFS derives its free inodes from its free bytes.
	if c.free == 0 && !c.hasFreeBytes {
		return Inodes{}
	}
	return Inodes{Total: int64(c.total), Free: int64(c.free)}
}

// explainNoSpace adds the reason to the error of creating name if inodes are exhausted. The system reports that as "no
// space left on device", although df shows free space.
func (osFS) explainNoSpace(err error, name string) error {
	if err == nil || !noSpace(err) {
		return err
	}
	for dir := filepath.Dir(name); ; dir = filepath.Dir(dir) { // the parents may be missing too
		counts, found := countInodes(dir)
		if inodes := counts.plausible(); inodes.Exhausted() {
			return fmt.Errorf("%w: all %d inodes of the file system are in use", err, inodes.Total)
		}
		if found || dir == filepath.Dir(dir) {
			return err
		}
	}
}
