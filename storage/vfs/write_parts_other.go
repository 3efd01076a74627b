//go:build !linux || portable

package vfs

// writeParts writes nothing, so that WriteParts falls back to WriteAt.
func (osFile) writeParts([][]byte, int64) (int, error) { return 0, nil }
