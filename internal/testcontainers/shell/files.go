package shell

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"

	"mvdan.cc/sh/v3/interp"
)

// MaxBytes limits the files of a container.
const MaxBytes = 256 << 20

// ErrFull is the error for a change that would exceed MaxBytes.
var ErrFull = fmt.Errorf("a container that kbroker serves holds at most %d MiB of files", MaxBytes>>20)

// File is a file or a directory.
type File struct {
	// Content is only ever appended to or replaced, so a reader needs no lock.
	Content []byte
	Mode    fs.FileMode
	// Used is set once the file has run as a script, and for the image's own files.
	Used bool
}

// Directory returns an empty directory.
func Directory() File { return File{Mode: fs.ModeDir | 0o755, Used: true} }

// Size returns what a file counts towards MaxBytes. An empty one counts too, which limits their number.
func (f File) Size(name string) int64 { return int64(512 + len(name) + len(f.Content)) }

// Info describes the file.
func (f File) Info(name string) fs.FileInfo {
	header := tar.Header{Name: name, Size: int64(len(f.Content)), Mode: int64(f.Mode.Perm())}
	if f.Mode.IsDir() {
		header.Typeflag = tar.TypeDir
	}
	return header.FileInfo()
}

// Files is a container's file system. Its methods take clean absolute paths, and create missing directories. The zero
// value is empty.
type Files struct {
	mu    sync.Mutex
	files map[string]File
	size  int64
}

func resolve(directory, name string) string {
	if path.IsAbs(name) {
		directory = "/"
	}
	return path.Join(directory, name)
}

// Add adds or replaces all of the files, or none.
func (f *Files) Add(files map[string]File) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.add(maps.Clone(files))
}

func (f *Files) add(files map[string]File) error {
	size := f.size
	for _, name := range slices.Collect(maps.Keys(files)) {
		if old, exists := f.files[name]; exists {
			size -= old.Size(name)
		}
		size += files[name].Size(name)
		for parent := path.Dir(name); size <= MaxBytes; parent = path.Dir(parent) {
			if f.files[parent].Mode.IsDir() || files[parent].Mode.IsDir() {
				break
			}
			files[parent] = Directory()
			size += files[parent].Size(parent)
		}
	}
	if size > MaxBytes {
		return ErrFull
	}

	if f.files == nil {
		f.files = map[string]File{}
	}
	maps.Copy(f.files, files)
	f.size = size
	return nil
}

// update changes a file, which it creates if it is missing.
func (f *Files) update(name string, change func(*File)) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	file, exists := f.files[name]
	if !exists {
		file.Mode = 0o644
	}
	change(&file)
	return f.add(map[string]File{name: file})
}

// Tree returns a copy of a file, or of a directory and all that is in it, by path.
func (f *Files) Tree(root string) map[string]File {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.tree(root)
}

func (f *Files) tree(root string) map[string]File {
	tree := map[string]File{}
	for name, file := range f.files {
		if isWithin(name, root) {
			file.Content = slices.Clip(file.Content)
			tree[name] = file
		}
	}
	return tree
}

// remove removes a file, or a directory and all that is in it.
func (f *Files) remove(root string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.drop(f.tree(root))
}

func (f *Files) drop(files map[string]File) {
	for name, file := range files {
		delete(f.files, name)
		f.size -= file.Size(name)
	}
}

// move renames a file or a directory in one step.
func (f *Files) move(from, to string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	source, target := f.tree(from), f.tree(to)
	switch {
	case len(source) == 0:
		return &fs.PathError{Op: "move", Path: from, Err: syscall.ENOENT}
	case isWithin(to, from):
		return fmt.Errorf("can't move %s to itself", from)
	case len(target) > 1, len(target) == 1 && target[to].Mode.IsDir() != source[from].Mode.IsDir():
		return fmt.Errorf("can't replace %s with %s", to, from)
	}

	moved := map[string]File{}
	for name, file := range source {
		moved[to+name[len(from):]] = file
	}
	f.drop(source)
	if err := f.add(moved); err != nil {
		return errors.Join(err, f.add(source))
	}
	return nil
}

func (f *Files) get(name string) (File, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	file, exists := f.files[name]
	if !exists {
		return file, &fs.PathError{Op: "open", Path: name, Err: syscall.ENOENT}
	}
	return file, nil
}

// Read returns the content of a file, which the caller must not change.
func (f *Files) Read(name string) ([]byte, error) {
	file, err := f.get(name)
	if file.Mode.IsDir() {
		return nil, &fs.PathError{Op: "open", Path: name, Err: syscall.EISDIR}
	}
	return slices.Clip(file.Content), err
}

func (f *Files) list(directory string) (entries []fs.DirEntry, _ error) {
	directory = path.Clean(directory)
	tree := f.Tree(directory)
	if !tree[directory].Mode.IsDir() {
		return nil, &fs.PathError{Op: "open", Path: directory, Err: syscall.ENOENT}
	}
	for _, name := range slices.Sorted(maps.Keys(tree)) {
		if name != directory && path.Dir(name) == directory {
			entries = append(entries, fs.FileInfoToDirEntry(tree[name].Info(name)))
		}
	}
	return entries, nil
}

func (s *Shell) stat(_ context.Context, name string, _ bool) (fs.FileInfo, error) {
	if name == "/dev/null" {
		return (&tar.Header{Name: name, Typeflag: tar.TypeChar, Mode: 0o666}).FileInfo(), nil
	}
	file, err := s.Files.get(name)
	if err != nil {
		s.rehearsal.noteAwaited(name)
		return nil, err
	}
	return file.Info(name), nil
}

func (s *Shell) access(ctx context.Context, name string, mode interp.AccessMode) error {
	info, err := s.stat(ctx, name, true)
	if err == nil && mode == interp.AccessExec && info.Mode()&0o111 == 0 {
		return fs.ErrPermission
	}
	return err
}

// stream is an open file.
type stream struct {
	io.Reader
	io.Writer
}

// Close creates a file that nothing was written to.
func (s stream) Close() error {
	if w, isFile := s.Writer.(appender); isFile {
		_, err := w.Write(nil)
		return err
	}
	return nil
}

// deviceName returns the usual path of a standard stream, and any other path unchanged.
func deviceName(name string) string {
	directory, descriptor := path.Split(name)
	if directory != "/dev/fd/" && directory != "/proc/self/fd/" {
		return name
	}
	return cmp.Or(map[string]string{"0": "/dev/stdin", "1": "/dev/stdout", "2": "/dev/stderr"}[descriptor], name)
}

// checkDevice rejects the devices that generate data. In a pipe, a missing file would pass for an empty one.
func checkDevice(name string) error {
	if name == "/dev/zero" || name == "/dev/random" || name == "/dev/urandom" {
		return Unsupportedf("the device %s isn't supported", name)
	}
	return nil
}

// open opens the file of a redirection. A new file appears only with its first content, so that a script that waits for
// it doesn't find it empty.
func (s *Shell) open(ctx context.Context, name string, flag int, _ fs.FileMode) (io.ReadWriteCloser, error) {
	h := interp.HandlerCtx(ctx)
	name, isScript := strings.CutPrefix(name, notOnHost)
	name = deviceName(resolve(h.Dir, name))
	empty := strings.NewReader("")
	if name == "/dev/stdin" {
		return stream{cmp.Or[io.Reader](h.Stdin, empty), io.Discard}, nil
	}
	if err := checkDevice(name); err != nil {
		return nil, s.abort(err)
	}
	devices := map[string]io.Writer{"/dev/null": io.Discard, "/dev/stdout": h.Stdout, "/dev/stderr": h.Stderr}
	if device, isDevice := devices[name]; isDevice {
		return stream{empty, device}, nil
	}
	if address, isSocket := strings.CutPrefix(name, "/dev/tcp/"); isSocket {
		host, port, _ := strings.Cut(address, "/")
		if err := s.Probe(net.JoinHostPort(host, port)); err != nil {
			return nil, &fs.PathError{Op: "connect", Path: name, Err: err}
		}
		return stream{empty, io.Discard}, nil
	}

	content, err := s.Files.Read(name)
	switch {
	case isScript && err == nil:
		script, err := prepare(string(content), origin{name: name, file: name, loops: number(ctx, loopsVariable)})
		return stream{strings.NewReader(script), io.Discard}, err
	case flag == os.O_RDONLY:
		return stream{bytes.NewReader(content), io.Discard}, err
	case os.IsNotExist(err):
		err = nil
	case err == nil && flag&os.O_TRUNC != 0:
		err = s.Files.update(name, func(f *File) { f.Content = nil })
	}
	return stream{empty, appender{s, name}}, err
}

// appender writes to a file. The interpreter's builtins ignore its errors, so a full file system ends the command.
type appender struct {
	shell *Shell
	name  string
}

func (a appender) Write(data []byte) (int, error) {
	if isOwnTrace(data) {
		return len(data), nil
	}
	if err := a.shell.Files.update(a.name, func(f *File) { f.Content = append(f.Content, data...) }); err != nil {
		_ = a.shell.abort(err)
		return 0, err
	}
	return len(data), nil
}
