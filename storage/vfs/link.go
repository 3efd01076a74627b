package vfs

import (
	"errors"
	"fmt"
	"os"
)

// ErrNoLinks means that the file system can't give a file a second name, or that HasOtherNames couldn't detect it.
var ErrNoLinks = errors.New("hard links are not supported")

// Link gives a file a second name on the same file system. It returns ErrNoLinks if that is impossible, and otherwise
// the errors of link(2).
func Link(fsys FS, from, to string) error {
	if _, ok := fsys.(osFS); !ok || !countsLinks {
		return fmt.Errorf("%w: %s", ErrNoLinks, to)
	}
	return os.Link(from, to)
}

// HasOtherNames reports whether the file has more names than this one. Then its bytes are shared with another file and
// must not be changed in place.
func HasOtherNames(fsys FS, name string) (bool, error) {
	info, err := fsys.Stat(name)
	if err != nil {
		return false, err
	}
	return links(info) > 1, nil
}
