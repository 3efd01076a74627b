package adopt

import (
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// checkSymlinks returns an error for each partition whose directory is a dangling symbolic link.
func (s *source) checkSymlinks(fsys vfs.FS) (err error) {
	for _, p := range s.Partitions {
		if s.Symlinks[p.TP] {
			err = errors.Join(err, vfs.CheckDirLink(fsys, s.dir+"/"+p.TP.String()))
		}
	}
	return err
}

// checkMovableSymlinks returns an error for each partition in dir whose symbolic link would break when an in-place
// import moves the files of the directories in moved into KeptDir.
func checkMovableSymlinks(fsys vfs.FS, dir string, moved []string) error {
	entries, err := fsys.ReadDir(dir)
	for _, e := range entries {
		if _, isPartition := storage.ParsePartitionDir(e.Name()); !isPartition {
			continue
		}
		link := dir + "/" + e.Name()
		target, isLink := vfs.SymlinkTarget(fsys, link)
		if !isLink {
			continue
		}

		hasTarget := func(dir string) bool { return isWithin(fsys, vfs.Path(target), dir) }
		if !filepath.IsAbs(target) || slices.ContainsFunc(moved, hasTarget) {
			err = errors.Join(err, fmt.Errorf("data-dir: the symbolic link %s to %s would break when Kafka's files are "+
				"moved into %s. Point it to an absolute path outside the data directories, or import into a new directory "+
				"with 'kbroker adopt'", link, target, KeptDir))
		}
	}
	return err
}

// isWithin reports whether an absolute path leads through dir.
func isWithin(fsys vfs.FS, name, dir string) bool {
	for ; name != path.Dir(name); name = path.Dir(name) {
		if vfs.SameFile(fsys, name, dir) {
			return true
		}
	}
	return false
}
