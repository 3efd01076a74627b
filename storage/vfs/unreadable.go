package vfs

import (
	"errors"
	"io/fs"
	"slices"
	"syscall"
)

// Unreadable reports whether the disk couldn't deliver some bytes of an open file, as at a bad sector. The file's other
// bytes may be readable.
func Unreadable(err error) bool {
	if err == nil {
		return false
	}
	var op *fs.PathError
	if !errors.As(err, &op) || op.Op != "read" {
		return false
	}
	return slices.ContainsFunc(unreadableCodes[:], func(code syscall.Errno) bool { return errors.Is(op.Err, code) })
}
