package vfs

import (
	"errors"
	"fmt"
	"os"
)

// ErrNoLinks means that the file system doesn't support hard links, or that HasOtherNames would be unable to detect
// links on it.
var ErrNoLinks = errors.New("hard links are not supported")

// Link creates a hard link on the same file system. It returns ErrNoLinks if fsys doesn't support hard links, and
// otherwise the errors of link(2).
func Link(fsys FS, from, to string) error {
	if _, ok := fsys.(osFS); !ok || !countsLinks {
		return fmt.Errorf("%w: %s", ErrNoLinks, to)
	}
	return os.Link(from, to)
}

// HasOtherNames reports whether the file has other hard links. If so, its bytes are shared with another file and must
// not be changed in place.
func HasOtherNames(fsys FS, name string) (bool, error) {
	info, err := fsys.Stat(name)
	if err != nil {
		return false, err
	}
	return links(info) > 1, nil
}
