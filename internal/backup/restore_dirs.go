package backup

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/kbroker/kbroker/internal/backup/restored"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// spoolDir is the temporary directory into which a restore unpacks a backup that it reads from a stream.
const spoolDir = "kbroker-restoring.stream"

// targetDirs are the directories that a restore fills.
type targetDirs struct {
	fs       vfs.FS
	data     []string
	metadata string
}

func (t targetDirs) all() []string {
	if slices.Contains(t.data, t.metadata) {
		return t.data
	}
	return append([]string{t.metadata}, t.data...)
}

func (t targetDirs) spool() string { return t.data[0] + "/" + spoolDir }

// contents lists the files that a broker or a restore has created in a directory, and reports whether the directory has
// the marker file of an unfinished restore.
func (t targetDirs) contents(dir string) (names []string, marked bool, err error) {
	entries, err := t.fs.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, false, nil
	}
	for _, e := range entries {
		name := e.Name()
		if dirs.IsContent(e) || name == restored.MetadataLog || name == spoolDir || name == string(dirs.FileMeta) ||
			name == dirs.FormationFile || name == restored.IdentityFile {
			names = append(names, name)
		}
		marked = marked || name == restored.InProgressFile
	}
	return names, marked, err
}

// check returns an error if a directory contains data. The files of an interrupted restore are ignored, unless a broker
// has been started on them since.
func (t targetDirs) check() error {
	for _, dir := range t.all() {
		names, marked, err := t.contents(dir)
		if err != nil {
			return err
		}
		hasOtherData := len(names) > 0 && !marked
		brokerStarted := slices.Contains(names, restored.MetadataLog)
		if hasOtherData || brokerStarted {
			return fmt.Errorf("%s already contains broker data, which a restore never overwrites. Use an empty directory, or "+
				"stop the broker and move this directory elsewhere", dir)
		}
	}
	return nil
}

// claim writes the marker file of an unfinished restore (restored.InProgressFile) to each directory, and removes the
// files of an interrupted restore.
func (t targetDirs) claim() (io.Closer, error) {
	if err := vfs.MakeDurableDir(t.fs, t.metadata); err != nil {
		return nil, err
	}
	lock, err := t.fs.Lock(t.metadata + "/" + restored.InProgressFile)
	if err != nil {
		return nil, fmt.Errorf("another restore may be running in %s: %w", t.metadata, err)
	}
	for _, dir := range t.all() {
		names, _, err := t.contents(dir)
		if err == nil && dir != t.metadata {
			err = vfs.ReplaceFile(t.fs, dir, restored.InProgressFile, nil)
		}
		for _, name := range names {
			err = errors.Join(err, t.fs.RemoveAll(dir+"/"+name))
		}
		if err = errors.Join(err, t.fs.SyncDir(dir)); err != nil {
			return nil, errors.Join(err, lock.Close())
		}
	}
	return lock, nil
}

// release removes the marker files.
func (t targetDirs) release() (err error) {
	for _, dir := range t.all() {
		err = errors.Join(err, t.fs.Remove(dir+"/"+restored.InProgressFile), t.fs.SyncDir(dir))
	}
	return err
}
