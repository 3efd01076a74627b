package vfs

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/base/held"
)

// overlayPage is the granularity, in bytes, at which changes to files are stored.
const overlayPage = 4096

// Overlay is a copy-on-write view of another file system, called the base. All changes are kept in memory. It allows
// dry runs on files that must not be modified. It accesses the base only through read-only Open, Stat, ReadDir and
// Usage. Syncs and locks have no effect. Directories can be created and removed but not renamed. Changes that would
// exceed the memory budget given to NewOverlay fail with ErrBudget.
type Overlay struct {
	base FS

	mu    sync.Mutex
	nodes map[string]*overlayNode // all files that were opened or changed, keyed by their cleaned path
	// left is the remaining budget in bytes.
	left int64
	// now is the modification time that is reported for changed files.
	now time.Time
}

// overlayNode is a file or directory as the overlay shows it.
type overlayNode struct {
	removed, dir bool
	// The field from is the path of the backing file in the base, or "" if there is none. Reads below the position
	// baseBytes come from that file, except where the overlay has a changed page.
	from      string
	baseBytes int64
	size      int64
	pages     map[int64]*[overlayPage]byte
	mod       time.Time
}

// NewOverlay returns an overlay that stores up to budget bytes of changed pages. The parameter modified is the
// modification time that changed files report.
func NewOverlay(base FS, budget int64, modified time.Time) *Overlay {
	return &Overlay{base: base, nodes: map[string]*overlayNode{}, left: budget, now: modified}
}

// Change describes how a file differs from the base.
type Change struct {
	Path string
	Kind ChangeKind
	// Was and Is are the file's sizes in the base and in the overlay, respectively. A size is -1 if the file doesn't exist
	// there.
	Was, Is int64
}

// ChangeKind is the way in which a file differs.
type ChangeKind int8

const (
	// Created files exist only in the overlay.
	Created ChangeKind = iota + 1
	// Removed files exist only in the base.
	Removed
	// Truncated files are a prefix of the file in the base.
	Truncated
	// Rewritten files differ in any other way.
	Rewritten
)

func overlayErr(op, name string, err error) error { return &fs.PathError{Op: op, Path: name, Err: err} }

// node returns the node of a path, or nil if the file exists neither in the overlay nor in the base. The caller holds
// mu.
func (o *Overlay) node(key string) (*overlayNode, error) {
	held.Check(&o.mu)
	if n := o.nodes[key]; n != nil {
		if n.removed {
			return nil, nil
		}
		return n, nil
	}
	for dir := path.Dir(key); ; dir = path.Dir(dir) {
		if n := o.nodes[dir]; n != nil && n.removed {
			return nil, nil // one of the file's parent directories was removed
		}
		if dir == path.Dir(dir) {
			break
		}
	}
	info, err := o.base.Stat(key)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	n := &overlayNode{dir: info.IsDir(), mod: info.ModTime()}
	if !n.dir {
		n.from, n.baseBytes, n.size = key, info.Size(), info.Size()
	}
	return n, nil
}

// Open opens a file.
func (o *Overlay) Open(name string, flag int) (File, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	key := path.Clean(name)
	n, err := o.node(key)
	switch {
	case err != nil:
		return nil, err
	case n != nil && n.dir:
		return nil, overlayErr("open", name, errors.New("is a directory"))
	case n != nil && flag&os.O_EXCL != 0 && flag&os.O_CREATE != 0:
		return nil, overlayErr("open", name, fs.ErrExist)
	case n == nil && flag&os.O_CREATE == 0:
		return nil, overlayErr("open", name, fs.ErrNotExist)
	case n == nil:
		n = &overlayNode{mod: o.now}
	}
	o.nodes[key] = n
	f := &overlayFile{o: o, n: n, name: name}
	if flag&os.O_TRUNC != 0 {
		o.drop(n)
		n.from, n.baseBytes, n.size, n.mod = "", 0, 0, o.now
	}
	if n.from != "" {
		if f.base, err = o.base.Open(n.from, os.O_RDONLY); err != nil {
			return nil, err
		}
	}
	return f, nil
}

// drop frees a node's pages. The caller holds mu.
func (o *Overlay) drop(n *overlayNode) {
	held.Check(&o.mu)
	o.left += int64(len(n.pages)) * overlayPage
	n.pages = nil
}

// Remove removes a file or an empty directory.
func (o *Overlay) Remove(name string) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	key := path.Clean(name)
	n, err := o.node(key)
	if err != nil {
		return err
	}
	if n == nil {
		return overlayErr("remove", name, fs.ErrNotExist)
	}
	if n.dir {
		entries, err := o.readDir(key)
		if err != nil {
			return err
		}
		if len(entries) > 0 {
			return overlayErr("remove", name, errors.New("directory not empty"))
		}
	}
	o.drop(n)
	o.nodes[key] = &overlayNode{removed: true}
	return nil
}

// RemoveAll removes a file, or a directory with everything in it.
func (o *Overlay) RemoveAll(name string) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	key := path.Clean(name)
	for at, n := range o.nodes {
		if at == key || strings.HasPrefix(at, key+"/") {
			o.drop(n)
			delete(o.nodes, at)
		}
	}
	o.nodes[key] = &overlayNode{removed: true}
	return nil
}

// Rename renames a file.
func (o *Overlay) Rename(from, to string) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	fromKey, toKey := path.Clean(from), path.Clean(to)
	n, err := o.node(fromKey)
	if err != nil {
		return err
	}
	switch {
	case n == nil:
		return overlayErr("rename", from, fs.ErrNotExist)
	case n.dir:
		return overlayErr("rename", from, errors.ErrUnsupported)
	case fromKey == toKey:
		return nil
	}
	if old := o.nodes[toKey]; old != nil {
		o.drop(old)
	}
	o.nodes[fromKey] = &overlayNode{removed: true}
	o.nodes[toKey] = n
	if same, err := o.sameAsBase(toKey, n); err == nil && same {
		// A file that was rewritten with the same contents needs no memory.
		o.drop(n)
		n.from, n.baseBytes = toKey, n.size
	}
	return nil
}

// sameAsBase reports whether the base has a file at that path with the same contents. The caller holds mu.
func (o *Overlay) sameAsBase(key string, n *overlayNode) (bool, error) {
	held.Check(&o.mu)
	info, err := o.base.Stat(key)
	if err != nil || info.IsDir() || info.Size() != n.size {
		return false, err
	}
	if n.from == key && n.baseBytes == n.size && len(n.pages) == 0 {
		return true, nil
	}
	end, err := o.commonPrefixLen(key, n)
	return end == n.size, err
}

// commonPrefixLen returns the length of the common prefix of the node and the base's file at that path. The caller
// holds mu.
func (o *Overlay) commonPrefixLen(key string, n *overlayNode) (int64, error) {
	held.Check(&o.mu)
	base, err := o.base.Open(key, os.O_RDONLY)
	if err != nil {
		return 0, err
	}
	defer base.Close()
	var own File
	if n.from != "" && n.from != key {
		if own, err = o.base.Open(n.from, os.O_RDONLY); err != nil {
			return 0, err
		}
		defer own.Close()
	} else if n.from == key {
		own = base
	}
	var is, was [overlayPage]byte
	for off := int64(0); off < n.size; off += overlayPage {
		page := n.pages[off/overlayPage]
		if page == nil && n.from == key && off+overlayPage <= n.baseBytes {
			continue
		}
		size := int(min(overlayPage, n.size-off))
		if err := n.read(own, is[:size], off); err != nil {
			return 0, err
		}
		got, err := base.ReadAt(was[:size], off)
		if err != nil && !errors.Is(err, io.EOF) {
			return 0, err
		}
		if !bytes.Equal(is[:size], was[:got]) {
			i := 0
			for i < got && is[i] == was[i] {
				i++
			}
			return off + int64(i), nil
		}
	}
	return n.size, nil
}

// read fills p with the bytes that start at off. The range must lie within the file.
func (n *overlayNode) read(base File, p []byte, off int64) error {
	for len(p) > 0 {
		at := off % overlayPage
		size := min(int64(len(p)), overlayPage-at)
		if page := n.pages[off/overlayPage]; page != nil {
			copy(p[:size], page[at:])
		} else {
			// Read all consecutive missing pages in one call.
			for size < int64(len(p)) && n.pages[(off+size)/overlayPage] == nil {
				size += min(overlayPage, int64(len(p))-size)
			}
			if err := n.readBase(base, p[:size], off); err != nil {
				return err
			}
		}
		p, off = p[size:], off+size
	}
	return nil
}

// readBase fills p with the visible bytes of the base's file, and with zeros after them.
func (n *overlayNode) readBase(base File, p []byte, off int64) error {
	shown := int64(0)
	if base != nil {
		shown = max(0, min(int64(len(p)), n.baseBytes-off))
	}
	got := 0
	if shown > 0 {
		var err error
		if got, err = base.ReadAt(p[:shown], off); err != nil && !errors.Is(err, io.EOF) {
			return err
		}
	}
	clear(p[got:])
	return nil
}

// MkdirAll creates the directory name and missing directories above it.
func (o *Overlay) MkdirAll(name string) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for key := path.Clean(name); key != path.Dir(key); key = path.Dir(key) {
		n, err := o.node(key)
		if err != nil {
			return err
		}
		if n != nil {
			if !n.dir {
				return overlayErr("mkdir", name, errors.New("not a directory"))
			}
			return nil
		}
		o.nodes[key] = &overlayNode{dir: true, mod: o.now}
	}
	return nil
}

// ReadDir lists a directory.
func (o *Overlay) ReadDir(name string) ([]fs.DirEntry, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.readDir(path.Clean(name))
}

func (o *Overlay) readDir(key string) ([]fs.DirEntry, error) {
	n, err := o.node(key)
	if err != nil {
		return nil, err
	}
	if n == nil {
		return nil, overlayErr("open", key, fs.ErrNotExist)
	}
	entries, err := o.base.ReadDir(key)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return o.nodes[path.Join(key, e.Name())] != nil })
	for at, n := range o.nodes {
		if !n.removed && at != key && path.Dir(at) == key {
			entries = append(entries, overlayInfo{name: path.Base(at), node: *n})
		}
	}
	slices.SortFunc(entries, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })
	return entries, nil
}

// Stat returns information about a file or directory.
func (o *Overlay) Stat(name string) (fs.FileInfo, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	n, err := o.node(path.Clean(name))
	if err != nil {
		return nil, err
	}
	if n == nil {
		return nil, overlayErr("stat", name, fs.ErrNotExist)
	}
	return overlayInfo{name: path.Base(path.Clean(name)), node: *n}, nil
}

// SyncDir does nothing.
func (o *Overlay) SyncDir(string) error { return nil }

// Lock always succeeds and locks nothing.
func (o *Overlay) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

// Usage returns the usage of the base.
func (o *Overlay) Usage(name string) (total, free int64) { return o.base.Usage(name) }

// Changes lists the files that now differ from the base, sorted by path.
func (o *Overlay) Changes() ([]Change, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	var changes []Change
	for key, n := range o.nodes {
		if n.dir {
			continue
		}
		c := Change{Path: key, Was: -1, Is: -1}
		info, err := o.base.Stat(key)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if err == nil && !info.IsDir() {
			c.Was = info.Size()
		}
		if !n.removed {
			c.Is = n.size
		}
		switch {
		case c.Was < 0 && c.Is < 0:
			continue
		case c.Was < 0:
			c.Kind = Created
		case c.Is < 0:
			c.Kind = Removed
		default:
			end, err := o.commonPrefixLen(key, n)
			if err != nil {
				return nil, err
			}
			switch {
			case end == c.Was && c.Is == c.Was:
				continue
			case end == c.Is && c.Is < c.Was:
				c.Kind = Truncated
			default:
				c.Kind = Rewritten
			}
		}
		changes = append(changes, c)
	}
	slices.SortFunc(changes, func(a, b Change) int { return strings.Compare(a.Path, b.Path) })
	return changes, nil
}

// overlayInfo describes a node as fs.FileInfo and fs.DirEntry.
type overlayInfo struct {
	name string
	node overlayNode
}

func (i overlayInfo) Name() string               { return i.name }
func (i overlayInfo) Size() int64                { return i.node.size }
func (i overlayInfo) ModTime() time.Time         { return i.node.mod }
func (i overlayInfo) IsDir() bool                { return i.node.dir }
func (i overlayInfo) Sys() any                   { return nil }
func (i overlayInfo) Type() fs.FileMode          { return i.Mode().Type() }
func (i overlayInfo) Info() (fs.FileInfo, error) { return i, nil }

func (i overlayInfo) Mode() fs.FileMode {
	if i.node.dir {
		return fs.ModeDir | dirPerm
	}
	return filePerm
}

// overlayFile is an open file of an Overlay.
type overlayFile struct {
	o    *Overlay
	n    *overlayNode
	name string
	base File // the backing file (n.from) when this file was opened; nil if there was none
}

func (f *overlayFile) Name() string { return f.name }
func (f *overlayFile) Sync() error  { return nil }

func (f *overlayFile) Close() error {
	if f.base != nil {
		return f.base.Close()
	}
	return nil
}

func (f *overlayFile) Size() (int64, error) {
	f.o.mu.Lock()
	defer f.o.mu.Unlock()
	return f.n.size, nil
}

func (f *overlayFile) ReadAt(p []byte, off int64) (int, error) {
	f.o.mu.Lock()
	defer f.o.mu.Unlock()
	if off < 0 {
		return 0, overlayErr("read", f.name, fs.ErrInvalid)
	}
	size := max(0, min(int64(len(p)), f.n.size-off))
	if err := f.n.read(f.base, p[:size], off); err != nil {
		return 0, err
	}
	if size < int64(len(p)) {
		return int(size), io.EOF
	}
	return int(size), nil
}

func (f *overlayFile) WriteAt(p []byte, off int64) (int, error) {
	f.o.mu.Lock()
	defer f.o.mu.Unlock()
	if off < 0 {
		return 0, overlayErr("write", f.name, fs.ErrInvalid)
	}
	n, done := f.n, 0
	n.mod = f.o.now
	for done < len(p) {
		at := off + int64(done)
		page := n.pages[at/overlayPage]
		if page == nil {
			if f.o.left < overlayPage {
				return done, overlayErr("write", f.name, ErrBudget)
			}
			page = new([overlayPage]byte)
			if err := n.readBase(f.base, page[:], at/overlayPage*overlayPage); err != nil {
				return done, err
			}
			if n.pages == nil {
				n.pages = map[int64]*[overlayPage]byte{}
			}
			n.pages[at/overlayPage] = page
			f.o.left -= overlayPage
		}
		done += copy(page[at%overlayPage:], p[done:])
		n.size = max(n.size, off+int64(done))
	}
	return done, nil
}

func (f *overlayFile) Truncate(size int64) error {
	f.o.mu.Lock()
	defer f.o.mu.Unlock()
	n := f.n
	n.mod = f.o.now
	n.baseBytes = min(n.baseBytes, size)
	n.size = size
	for i, page := range n.pages {
		switch {
		case i*overlayPage >= size:
			delete(n.pages, i)
			f.o.left += overlayPage
		case (i+1)*overlayPage > size:
			clear(page[size-i*overlayPage:])
		}
	}
	return nil
}

// Chunks returns copies, because pages may change.
func (f *overlayFile) Chunks(dst []Chunk, off, n int64) ([]Chunk, error) {
	const maxChunkBytes = 1 << 30
	if size, _ := f.Size(); off < 0 || n < 0 || n > maxChunkBytes || off+n > size {
		return dst, fmt.Errorf("reading %d bytes at position %d of %s: %w", n, off, f.name, fs.ErrInvalid)
	}
	b := make([]byte, n)
	if _, err := f.ReadAt(b, off); err != nil && !errors.Is(err, io.EOF) {
		return dst, err
	}
	return append(dst, Chunk{Bytes: b}), nil
}
