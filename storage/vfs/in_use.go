package vfs

import "errors"

// errInUse means that a directory can't be renamed because a file in it is open. Windows (NTFS) has this restriction
// regardless of how the file was opened. On Windows, the open file itself can still be renamed, replaced and removed,
// as on other systems. Mem enforces the restriction on directories everywhere, so that tests on Mem are also valid for
// Windows.
var errInUse = errors.New("a file in the directory is open")

// InUse reports whether a rename failed, or may have failed, because of open files. On Windows this can't be known for
// certain, because a rename without permission fails with the same error.
func InUse(err error) bool { return errors.Is(err, errInUse) || inUse(err) }

// isOpen reports whether the node, or a file below it, is open. The caller holds the file system's mutex.
func (n *memNode) isOpen() bool {
	if n.content != nil {
		return n.handles > 0
	}
	for _, c := range n.children {
		if c.isOpen() {
			return true
		}
	}
	return false
}
