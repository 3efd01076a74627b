package vfs

import "io"

// SyncAll makes all data durable that was written to a file system since one of its files was locked with FS.Lock, and
// reports whether it did. Some systems can't do that, or wouldn't report a failure: then it returns false, and files
// have to be synced one by one. It also syncs other programs' writes to that file system.
func SyncAll(lock io.Closer) bool {
	if l, ok := lock.(interface{ syncAll() bool }); ok {
		return l.syncAll()
	}
	return syncFileSystem(lock)
}
