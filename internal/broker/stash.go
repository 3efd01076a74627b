package broker

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// stash keeps the former contents of data directories on disk until a new state has replaced them. A crash leaves
// either the old contents or the new ones; recover finds out which. These folders are in each directory:
//
//	kbroker-replaced.moving   contents are being moved into it, or back. Nothing new exists yet.
//	kbroker-replaced          has all former contents. What is beside it is new.
//	kbroker-replaced-delete   isn't needed any more.
//
// The first directory decides: once it has none of the first two, the new contents count in all of them.
type stash struct {
	fs   vfs.FS
	dirs []string
	// sync makes each step durable, so that all this is true after a power cut, too.
	sync bool
}

const (
	stashFolder  = "kbroker-replaced"
	stashMoving  = stashFolder + ".moving"
	stashDeleted = stashFolder + "-delete"
)

// newStash returns the stash for a state's directories.
func (b *state) newStash(sync bool) stash { return stash{b.fs, b.layout().All(), sync} }

// recoverStash ends what a crash of the last process has interrupted.
func (b *state) recoverStash() error {
	if b.cfg.InMemory() || b.replaces { // in this process, replace does that
		return nil
	}
	s := b.newStash(true)
	if _, _, err := s.has(s.dirs[0]); err != nil {
		return dataDirProblem(err)
	}
	s.dirs = slices.DeleteFunc(s.dirs, func(dir string) bool { // the Manager takes these offline
		_, _, err := s.has(dir)
		return err != nil
	})
	if !s.interrupted() {
		return nil
	}
	lock, err := b.lockMetadata()
	if err != nil {
		return err
	}
	return errors.Join(s.recover(), lock.Close())
}

// interrupted reports whether any directory has former contents. The first one has none once the new ones count.
func (s stash) interrupted() bool {
	return slices.ContainsFunc(s.dirs, func(dir string) bool {
		replaced, moving, _ := s.has(dir)
		return replaced || moving
	})
}

func (s stash) syncDir(dir string) error {
	if !s.sync {
		return nil
	}
	return s.fs.SyncDir(dir)
}

// put moves all contents away. No log may be open.
func (s stash) put() error {
	if s.interrupted() { // what an earlier commit has left must not be taken for these contents
		if err := s.recover(); err != nil {
			return err
		}
	}
	for _, dir := range s.dirs {
		if err := s.fs.MkdirAll(dir + "/" + stashMoving); err != nil {
			return err
		}
		if err := s.syncDir(dir); err != nil {
			return err
		}
	}
	for _, dir := range s.dirs {
		if err := s.move(dir, dir+"/"+stashMoving); err != nil {
			return err
		}
	}
	for _, dir := range s.dirs {
		if err := s.rename(dir, stashMoving, stashFolder); err != nil {
			return err
		}
	}
	return nil
}

// move moves the contents of one directory to another.
func (s stash) move(from, to string) error {
	entries, err := s.fs.ReadDir(from)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if dirs.IsContent(e) && e.Name() != stashDeleted {
			if err := s.fs.Rename(from+"/"+e.Name(), to+"/"+e.Name()); err != nil {
				return err
			}
		}
	}
	if err := s.syncDir(to); err != nil {
		return err
	}
	return s.syncDir(from)
}

func (s stash) rename(dir, from, to string) error {
	if err := s.fs.Rename(dir+"/"+from, dir+"/"+to); err != nil {
		return err
	}
	return s.syncDir(dir)
}

// commit makes the new contents count.
func (s stash) commit() error {
	for i, dir := range s.dirs {
		if err := s.fs.RemoveAll(dir + "/" + stashDeleted); err != nil && i == 0 {
			return err
		}
		if err := s.rename(dir, stashFolder, stashDeleted); err != nil && i == 0 {
			return err
		}
	}
	return nil
}

// clean removes what isn't needed any more. What is left after an error is removed by the next start.
func (s stash) clean() (err error) {
	for _, dir := range s.dirs {
		err = errors.Join(err, s.fs.RemoveAll(dir+"/"+stashDeleted))
	}
	return err
}

// recover ends what a crash or a failure has interrupted.
func (s stash) recover() error {
	if len(s.dirs) == 0 {
		return nil
	}
	replaced, moving, err := s.has(s.dirs[0])
	if err != nil {
		return err
	}
	back := replaced || moving
	for _, dir := range slices.Backward(s.dirs) { // the first one last, as it decides
		replaced, moving, err := s.has(dir)
		switch {
		case err != nil:
			return err
		case !replaced && !moving:
			continue
		case !back:
			err = errors.Join(s.fs.RemoveAll(dir+"/"+stashFolder), s.fs.RemoveAll(dir+"/"+stashMoving), s.syncDir(dir))
		case replaced && moving:
			// An earlier version has left kbroker-replaced of the reset before. Nothing new exists yet.
			if err = errors.Join(s.fs.RemoveAll(dir+"/"+stashFolder), s.syncDir(dir)); err == nil {
				err = s.back(dir, false)
			}
		default:
			err = s.back(dir, replaced)
		}
		if err != nil {
			return err
		}
	}
	return s.clean()
}

func (s stash) has(dir string) (replaced, moving bool, err error) {
	for name, found := range map[string]*bool{stashFolder: &replaced, stashMoving: &moving} {
		_, e := s.fs.Stat(dir + "/" + name)
		*found = e == nil
		if e != nil && !errors.Is(e, fs.ErrNotExist) {
			err = e
		}
	}
	return replaced, moving, err
}

// back removes new contents of a directory, if there can be any, and moves the former ones back.
func (s stash) back(dir string, replaced bool) error {
	if replaced {
		entries, err := s.fs.ReadDir(dir)
		if err != nil {
			return err
		}
		for _, e := range entries {
			if dirs.IsContent(e) {
				if err := s.fs.RemoveAll(dir + "/" + e.Name()); err != nil {
					return err
				}
			}
		}
		if err := errors.Join(s.syncDir(dir), s.rename(dir, stashFolder, stashMoving)); err != nil {
			return err
		}
	}
	if err := s.move(dir+"/"+stashMoving, dir); err != nil {
		return err
	}
	if err := s.fs.RemoveAll(dir + "/" + stashMoving); err != nil {
		return err
	}
	return s.syncDir(dir)
}
