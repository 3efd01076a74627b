package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"time"

	"github.com/kbroker/kbroker/storage/vfs"
)

// Store keeps the files of backups. Names are FOLDER/FILE. It is safe for concurrent use.
type Store interface {
	// Put stores a file durably, whole or not at all.
	Put(ctx context.Context, name string, b []byte) error
	// Get returns a file of at most limit bytes.
	Get(ctx context.Context, name string, limit int64) ([]byte, error)
	// List returns the files of a folder by their names in it. A missing folder has none.
	List(ctx context.Context, folder string) (map[string]File, error)
	Remove(ctx context.Context, name string) error
}

// File describes a file of a Store.
type File struct {
	Bytes   int64
	Written time.Time
}

// unfinishedPrefix begins the name of a file that is being written.
const unfinishedPrefix = "unfinished-"

// Folder is a Store in a folder. Only its owner may read the files, since they have all records and secrets.
type Folder string

func (f Folder) path(name string) string { return filepath.Join(string(f), filepath.FromSlash(name)) }

// Put is part of Store.
func (f Folder) Put(_ context.Context, name string, b []byte) error {
	dir := f.path(path.Dir(name))
	file, err := os.CreateTemp(dir, unfinishedPrefix)
	if errors.Is(err, fs.ErrNotExist) {
		if err = vfs.MakeDurableDir(vfs.OS(), filepath.ToSlash(dir)); err == nil {
			file, err = os.CreateTemp(dir, unfinishedPrefix)
		}
	}
	if err != nil {
		return err
	}
	if _, err = file.Write(b); err == nil {
		err = file.Sync()
	}
	if err = errors.Join(err, file.Close()); err == nil {
		err = os.Rename(file.Name(), f.path(name))
	}
	if err != nil {
		_ = os.Remove(file.Name()) // otherwise Prune does
		return err
	}
	return vfs.OS().SyncDir(dir)
}

// Get is part of Store.
func (f Folder) Get(_ context.Context, name string, limit int64) ([]byte, error) {
	if info, err := os.Stat(f.path(name)); err == nil && info.Size() > limit {
		return nil, fmt.Errorf("%s has more than %d bytes", name, limit)
	}
	return os.ReadFile(f.path(name))
}

// List is part of Store.
func (f Folder) List(_ context.Context, folder string) (map[string]File, error) {
	entries, err := os.ReadDir(f.path(folder))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	files := make(map[string]File, len(entries))
	for _, e := range entries {
		if info, err := e.Info(); err == nil {
			files[e.Name()] = File{info.Size(), info.ModTime()}
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return files, nil
}

// Remove is part of Store.
func (f Folder) Remove(_ context.Context, name string) error {
	if err := os.Remove(f.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if path.Dir(name) == manifestFolder { // it must not come back without its pieces
		return vfs.OS().SyncDir(f.path(manifestFolder))
	}
	return nil
}
