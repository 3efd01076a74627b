package objectstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/kbroker/kbroker/storage/vfs"
)

// TempPrefix is the name prefix of files that a Directory is still writing. A killed process leaves such files behind.
// List returns them, so that callers can delete old ones.
const TempPrefix = "unfinished-"

// Directory is a Store backed by a local directory, which is created on the first write. The files are readable only by
// their owner.
type Directory string

// Address returns the directory's path.
func (d Directory) Address() string { return string(d) }

func (d Directory) path(name string) string {
	return filepath.Join(string(d), filepath.FromSlash(name))
}

// Put implements Store.
func (d Directory) Put(ctx context.Context, name string, data []byte) error {
	return d.write(ctx, name, data, os.Rename)
}

// Create implements Store.
func (d Directory) Create(ctx context.Context, name string, data []byte) error {
	return d.write(ctx, name, data, func(temp, final string) error {
		if os.Link(temp, final) == nil {
			return os.Remove(temp)
		}
		if _, err := os.Lstat(final); errors.Is(err, fs.ErrNotExist) { // the file system has no hard links
			return os.Rename(temp, final)
		}
		return errors.Join(CompareExisting(ctx, d, name, data), os.Remove(temp))
	})
}

// write writes a temporary file durably, and calls publish to give it its final name.
func (d Directory) write(ctx context.Context, name string, data []byte, publish func(temp, final string) error) error {
	if err := errors.Join(ctx.Err(), CheckName(name)); err != nil {
		return err
	}
	dir := filepath.Dir(d.path(name))
	file, err := os.CreateTemp(dir, TempPrefix)
	if errors.Is(err, fs.ErrNotExist) {
		if err = vfs.MakeDurableDir(vfs.OS(), vfs.Path(dir)); err == nil {
			file, err = os.CreateTemp(dir, TempPrefix)
		}
	}
	if err != nil {
		return fileError(err)
	}
	if _, err = file.Write(data); err == nil {
		err = file.Sync()
	}
	if err = errors.Join(err, file.Close()); err == nil {
		err = publish(file.Name(), d.path(name))
	}
	if err != nil {
		_ = os.Remove(file.Name()) // if this fails, List returns the leftover file
		return fileError(err)
	}
	return fileError(vfs.OS().SyncDir(dir))
}

// fileError wraps a disk-full error with ErrNoSpace.
func fileError(err error) error {
	if err != nil && vfs.NoSpace(err) {
		return fmt.Errorf("%w: %w", ErrNoSpace, err)
	}
	return err
}

// open returns an object's file and size.
func (d Directory) open(ctx context.Context, name string) (*os.File, int64, error) {
	if err := errors.Join(ctx.Err(), CheckName(name)); err != nil {
		return nil, 0, err
	}
	file, err := os.Open(d.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, 0, fmt.Errorf("%s: %w", d.path(name), ErrNotFound)
	}
	if err != nil {
		return nil, 0, err
	}
	info, err := file.Stat()
	if err != nil {
		return nil, 0, errors.Join(err, file.Close())
	}
	return file, info.Size(), nil
}

// Get implements Store.
func (d Directory) Get(ctx context.Context, name string, maxBytes int64) ([]byte, error) {
	file, size, err := d.open(ctx, name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	if size > maxBytes {
		return nil, TooLarge(name, maxBytes)
	}
	data := make([]byte, size)
	_, err = io.ReadFull(file, data)
	return data, err
}

// ReadAt implements Store.
func (d Directory) ReadAt(ctx context.Context, name string, buf []byte, offset int64) error {
	length := int64(len(buf))
	if err := CheckRange(name, offset, length); err != nil {
		return err
	}
	file, size, err := d.open(ctx, name)
	if err != nil {
		return err
	}
	defer file.Close()
	if offset+length > size {
		return RangeError(name, offset, length)
	}
	_, err = file.ReadAt(buf, offset)
	return err
}

// List implements Store.
func (d Directory) List(ctx context.Context, dir string) ([]Object, error) {
	if err := errors.Join(ctx.Err(), CheckName(dir)); err != nil {
		return nil, err
	}
	objects, err := d.appendObjects(nil, dir, "")
	return SortByName(objects), err
}

// appendObjects appends the files below dir/prefix.
func (d Directory) appendObjects(objects []Object, dir, prefix string) ([]Object, error) {
	entries, err := os.ReadDir(d.path(dir + "/" + prefix))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, e := range entries {
		name := prefix + e.Name()
		if e.IsDir() {
			if objects, err = d.appendObjects(objects, dir, name+"/"); err != nil {
				return nil, err
			}
			continue
		}
		info, err := os.Stat(d.path(dir + "/" + name))
		switch {
		case errors.Is(err, fs.ErrNotExist): // the file was deleted during the listing
		case err != nil:
			return nil, err
		case len(objects) == MaxListed:
			return nil, ErrTooManyObjects
		default:
			objects = append(objects, Object{Name: name, Bytes: info.Size(), Modified: info.ModTime()})
		}
	}
	return objects, nil
}

// Delete implements Store.
func (d Directory) Delete(ctx context.Context, name string) error {
	if err := errors.Join(ctx.Err(), CheckName(name)); err != nil {
		return err
	}
	if err := os.Remove(d.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	// Sync even if the file was missing: the process that removed it may not have synced yet.
	if err := vfs.OS().SyncDir(filepath.Dir(d.path(name))); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
