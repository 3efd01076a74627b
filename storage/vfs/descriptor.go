package vfs

import "runtime"

// Descriptor returns the file descriptor number of an open file. Unix assigns the lowest free number, so callers use it
// as a lower bound on the number of open files. It returns -1 if the file has no descriptor, and on Windows, where
// handles are not assigned in that order.
func Descriptor(f File) int {
	o, ok := f.(osFile)
	if !ok || runtime.GOOS == "windows" {
		return -1
	}
	return int(o.f.Fd())
}
