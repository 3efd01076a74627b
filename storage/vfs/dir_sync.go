package vfs

import "errors"

// Some network and FUSE file systems can't sync a directory. SyncDir reports success there, because nothing can be done
// about it; SyncsDir detects such file systems. After a crash of the machine, creations, renames and removals on such a
// file system may be undone, and a new file may be lost with everything that was written to it.

// SyncsDir reports whether the directory's file system can make directory changes durable. It returns SyncDir's errors.
func SyncsDir(fsys FS, name string) (bool, error) {
	s, ok := fsys.(interface{ trySyncDir(name string) error })
	if !ok {
		return true, fsys.SyncDir(name)
	}
	err := s.trySyncDir(name)
	return err == nil, ignoreUnsupportedDirSync(err)
}

// ignoreUnsupportedDirSync returns err, or nil if err means that the file system can't sync directories.
func ignoreUnsupportedDirSync(err error) error {
	for _, code := range noDirSyncCodes {
		if errors.Is(err, code) {
			return nil
		}
	}
	return err
}
