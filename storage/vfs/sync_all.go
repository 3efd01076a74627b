package vfs

import "io"

// SyncAll syncs the whole file system that contains a file locked with FS.Lock, including other programs' writes. It
// reports whether all data written since the file was locked is now durable. It returns false if the operating system
// can't sync a whole file system, or wouldn't report a failed write during such a sync; the caller must then sync files
// individually.
func SyncAll(lock io.Closer) bool {
	if l, ok := lock.(interface{ syncAll() bool }); ok {
		return l.syncAll()
	}
	return syncFileSystem(lock)
}
