package vfs

import "errors"

// Some network and FUSE file systems can't sync a directory. FS.SyncDir reports success on them, because there is no
// other way to make the changes durable. The function SyncsDir detects such file systems. On such a file system, a
// machine crash may undo creations, renames and removals, and may lose a new file with all its contents.

// SyncsDir reports whether the directory's file system can make directory changes durable. It can fail with the same
// errors as SyncDir.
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
