package backup

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	// restoringFile marks a directory that was empty when a restore began. It is removed when the restore is complete.
	restoringFile = "kbroker-restoring"
	// spoolFolder has a stream's files during a restore.
	spoolFolder = "kbroker-restoring.stream"
	metadataLog = metadata.ClusterMetadataTopic + "-0"
)

// target is the directories that a restore fills.
type target struct {
	fs       vfs.FS
	data     []string
	metadata string
}

func (t target) all() []string {
	if slices.Contains(t.data, t.metadata) {
		return t.data
	}
	return append([]string{t.metadata}, t.data...)
}

func (t target) spool() string { return t.data[0] + "/" + spoolFolder }

// contents lists what a broker or a restore has left in a directory, and says whether it is marked.
func (t target) contents(dir string) (names []string, marked bool, err error) {
	entries, err := t.fs.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, false, nil
	}
	for _, e := range entries {
		name := e.Name()
		if dirs.IsContent(e) || name == metadataLog || name == spoolFolder || name == string(dirs.FileMeta) ||
			name == dirs.FormationFile {
			names = append(names, name)
		}
		marked = marked || name == restoringFile
	}
	return names, marked, err
}

// check returns an error if a directory has data. What an interrupted restore has left doesn't count, unless a broker
// has run on it since.
func (t target) check() error {
	for _, dir := range t.all() {
		names, marked, err := t.contents(dir)
		if err != nil {
			return err
		}
		if len(names) > 0 && !marked || slices.Contains(names, metadataLog) {
			return fmt.Errorf("%s has a broker's data, and a restore replaces none (allowed: an empty or new directory; "+
				"stop the broker and move this one away)", dir)
		}
	}
	return nil
}

// Unfinished reports whether a restore has begun to fill a broker's directories, and hasn't written the metadata.
func Unfinished(fsys vfs.FS, metadataDir string) bool {
	_, unmarked := fsys.Stat(metadataDir + "/" + restoringFile)
	_, noLog := fsys.Stat(metadataDir + "/" + metadataLog)
	return unmarked == nil && errors.Is(noLog, fs.ErrNotExist)
}

// claim marks the directories, and removes what an interrupted restore has left.
func (t target) claim() (io.Closer, error) {
	if err := vfs.MakeDurableDir(t.fs, t.metadata); err != nil {
		return nil, err
	}
	lock, err := t.fs.Lock(t.metadata + "/" + restoringFile)
	if err != nil {
		return nil, fmt.Errorf("another restore may be running in %s: %w", t.metadata, err)
	}
	for _, dir := range t.all() {
		names, _, err := t.contents(dir)
		if err == nil && dir != t.metadata {
			err = vfs.ReplaceFile(t.fs, dir, restoringFile, nil)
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

// release removes the marks.
func (t target) release() (err error) {
	for _, dir := range t.all() {
		err = errors.Join(err, t.fs.Remove(dir+"/"+restoringFile), t.fs.SyncDir(dir))
	}
	return err
}
