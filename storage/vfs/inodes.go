package vfs

import (
	"fmt"
	"math"
	"path/filepath"
)

// Inodes is how many files and directories a file system can hold. The zero value means that it doesn't report that.
type Inodes struct{ Total, Free int64 }

// Reported reports whether the numbers are known.
func (i Inodes) Reported() bool { return i.Total > 0 }

// Exhausted reports whether the file system can't create another file, even if it has free bytes.
func (i Inodes) Exhausted() bool { return i.Reported() && i.Free == 0 }

// InodesOf returns the inodes of the file system that contains name.
func InodesOf(fsys FS, name string) Inodes {
	if counting, ok := fsys.(interface{ Inodes(name string) Inodes }); ok {
		return counting.Inodes(name)
	}
	return Inodes{}
}

func (osFS) Inodes(name string) Inodes { return plausibleInodes(countInodes(name)) }

// plausibleInodes ignores the placeholders of file systems without a limit, such as 1,000,000 free of 1,000.
func plausibleInodes(total, free uint64) Inodes {
	if free > total || total > math.MaxInt64 {
		return Inodes{}
	}
	return Inodes{Total: int64(total), Free: int64(free)}
}

// explainNoSpace adds the reason to the error of creating name if inodes are exhausted. The system reports that as "no
// space left on device", although df shows free space.
func (o osFS) explainNoSpace(err error, name string) error {
	if err == nil || !noSpace(err) {
		return err
	}
	for dir := filepath.Dir(name); ; dir = filepath.Dir(dir) { // the parents may be missing too
		inodes := o.Inodes(dir)
		if inodes.Exhausted() {
			return fmt.Errorf("%w: all %d inodes of the file system are in use", err, inodes.Total)
		}
		if inodes.Reported() || dir == filepath.Dir(dir) {
			return err
		}
	}
}
