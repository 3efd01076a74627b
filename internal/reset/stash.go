package reset

import (
	"errors"
	"io/fs"
	"log/slog"
	"slices"

	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Stash keeps the previous contents of the data directories until a reset or restore has committed the new contents. A
// crash leaves either the old or the new contents, and Recover determines which of the two applies. Each data directory
// can have these subdirectories:
//
//	kbroker-replaced.moving   Files are being moved into it, or back. No new files exist yet.
//	kbroker-replaced          It has all previous files. All files outside it are new.
//	kbroker-replaced-delete   It is no longer needed.
//
// The first data directory is the commit point: once it has neither of the first two subdirectories, the new contents
// are committed in all directories.
//
// On Windows, open files prevent these steps, so each step waits for them (vfs.AwaitFree).
type Stash struct {
	FS   vfs.FS
	Dirs []string
	// Sync makes each step durable, so that these guarantees also hold after a power failure.
	Sync bool
	// Logger is told the targets of the symbolic links that Commit gives up.
	Logger *slog.Logger
}

const (
	stashDir     = "kbroker-replaced"
	stashMoving  = stashDir + ".moving"
	stashDeleted = stashDir + "-delete"
)

// Readable returns the stash without the data directories that can't be read. The broker takes those directories
// offline. It fails if the first directory is unreadable.
func (s Stash) Readable() (Stash, error) {
	if _, _, err := s.has(s.Dirs[0]); err != nil {
		return s, err
	}
	s.Dirs = slices.DeleteFunc(s.Dirs, func(dir string) bool {
		_, _, err := s.has(dir)
		return err != nil
	})
	return s, nil
}

// Interrupted reports whether any directory still has stashed contents from a reset or restore that didn't finish.
func (s Stash) Interrupted() bool {
	return slices.ContainsFunc(s.Dirs, func(dir string) bool {
		replaced, moving, _ := s.has(dir)
		return replaced || moving
	})
}

func (s Stash) syncDir(dir string) error {
	if !s.Sync {
		return nil
	}
	return s.FS.SyncDir(dir)
}

func (s Stash) removeAll(name string) error {
	return vfs.AwaitFree(func() error { return s.FS.RemoveAll(name) })
}

// Put moves all contents into the stash. No log may be open.
func (s Stash) Put() error {
	// Clean up first, so that the leftovers of an earlier commit aren't mistaken for the contents that are stashed now.
	if s.Interrupted() {
		if err := s.Recover(); err != nil {
			return err
		}
	}
	for _, dir := range s.Dirs {
		if err := s.FS.MkdirAll(dir + "/" + stashMoving); err != nil {
			return err
		}
		if err := s.syncDir(dir); err != nil {
			return err
		}
	}
	for _, dir := range s.Dirs {
		if err := s.move(dir, dir+"/"+stashMoving); err != nil {
			return err
		}
	}
	for _, dir := range s.Dirs {
		if err := s.rename(dir, stashMoving, stashDir); err != nil {
			return err
		}
	}
	return nil
}

// move moves the contents of one directory to another.
func (s Stash) move(from, to string) error {
	entries, err := s.FS.ReadDir(from)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if dirs.IsContent(e) && e.Name() != stashDeleted {
			if err := vfs.RenameWhenFree(s.FS, from+"/"+e.Name(), to+"/"+e.Name()); err != nil {
				return err
			}
		}
	}
	if err := s.syncDir(to); err != nil {
		return err
	}
	return s.syncDir(from)
}

func (s Stash) rename(dir, from, to string) error {
	if err := vfs.RenameWhenFree(s.FS, dir+"/"+from, dir+"/"+to); err != nil {
		return err
	}
	return s.syncDir(dir)
}

// Commit makes the new contents permanent.
func (s Stash) Commit() error {
	for i, dir := range s.Dirs {
		if err := s.removeAll(dir + "/" + stashDeleted); err != nil && i == 0 {
			return err
		}
		if err := s.rename(dir, stashDir, stashDeleted); err != nil && i == 0 {
			return err
		}
		s.logRemovedLinks(dir)
	}
	return nil
}

// logRemovedLinks logs the linked partitions among a directory's previous contents. Clean removes only their links.
func (s Stash) logRemovedLinks(dir string) {
	entries, _ := s.FS.ReadDir(dir + "/" + stashDeleted) // Clean reports a failure
	for _, e := range entries {
		if target, isLink := vfs.SymlinkTarget(s.FS, dir+"/"+stashDeleted+"/"+e.Name()); isLink {
			dirs.LogRemovedLink(s.Logger, dir+"/"+e.Name(), target)
		}
	}
}

// Clean removes the previous contents after Commit. If it fails, the next startup removes the rest.
func (s Stash) Clean() (err error) {
	for _, dir := range s.Dirs {
		err = errors.Join(err, s.removeAll(dir+"/"+stashDeleted))
	}
	return err
}

// Recover completes or rolls back a reset or restore that was interrupted by a crash or an error.
func (s Stash) Recover() error {
	if len(s.Dirs) == 0 {
		return nil
	}
	replaced, moving, err := s.has(s.Dirs[0])
	if err != nil {
		return err
	}
	back := replaced || moving
	for _, dir := range slices.Backward(s.Dirs) { // the first directory is the commit point, so it comes last
		replaced, moving, err := s.has(dir)
		switch {
		case err != nil:
			return err
		case !replaced && !moving:
			continue
		case !back:
			err = errors.Join(s.removeAll(dir+"/"+stashDir), s.removeAll(dir+"/"+stashMoving), s.syncDir(dir))
		case replaced && moving:
			// Both subdirectories exist, so kbroker-replaced is a leftover from the previous reset, which an older version
			// didn't remove. No new files exist yet.
			if err = errors.Join(s.removeAll(dir+"/"+stashDir), s.syncDir(dir)); err == nil {
				err = s.rollBack(dir, false)
			}
		default:
			err = s.rollBack(dir, replaced)
		}
		if err != nil {
			return err
		}
	}
	return s.Clean()
}

func (s Stash) has(dir string) (replaced, moving bool, err error) {
	for name, found := range map[string]*bool{stashDir: &replaced, stashMoving: &moving} {
		_, e := s.FS.Stat(dir + "/" + name)
		*found = e == nil
		if e != nil && !errors.Is(e, fs.ErrNotExist) {
			err = e
		}
	}
	return replaced, moving, err
}

// rollBack removes any new contents from a directory, and moves the previous contents back.
func (s Stash) rollBack(dir string, replaced bool) error {
	if replaced {
		entries, err := s.FS.ReadDir(dir)
		if err != nil {
			return err
		}
		for _, e := range entries {
			if dirs.IsContent(e) {
				if err := s.removeAll(dir + "/" + e.Name()); err != nil {
					return err
				}
			}
		}
		if err := errors.Join(s.syncDir(dir), s.rename(dir, stashDir, stashMoving)); err != nil {
			return err
		}
	}
	if err := s.move(dir+"/"+stashMoving, dir); err != nil {
		return err
	}
	if err := s.removeAll(dir + "/" + stashMoving); err != nil {
		return err
	}
	return s.syncDir(dir)
}
