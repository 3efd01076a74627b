package vfs

import "runtime"

// Descriptor returns the file descriptor number of an open file. It returns -1 if the file has no descriptor, or if the
// operating system doesn't always assign the lowest free number.
func Descriptor(f File) int {
	o, ok := f.(osFile)
	if !ok || runtime.GOOS == "windows" {
		return -1
	}
	return int(o.f.Fd())
}
