package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/internal/base/held"
)

// ErrBudget means that a write would exceed the in-memory file system's budget. Nothing was written. Removing or
// truncating files frees memory.
var ErrBudget = errors.New("in-memory storage is full")

// MemOptions are the settings of an in-memory file system. The zero value has no limit and doesn't track syncs.
type MemOptions struct {
	// Budget limits the total size of all files in bytes; 0 means no limit. Holes in sparse files don't count.
	Budget int64
	// Headroom is how many bytes the files may take beyond the Budget. It is for an owner that stops adding data at the
	// Budget itself, and has to write files in order to free memory.
	Headroom int64
	// TrackSync makes the file system keep a second copy of all data, in its last synced state. Mem.Crash requires it.
	TrackSync bool
	// FoldCase makes names that differ only in case the same name, as on the default file systems of macOS and Windows.
	FoldCase bool
	// SharedFlush makes SharesFlush true, as on macOS.
	SharedFlush bool
	// Fault is a fault injection hook that is called before each operation; see SetFault.
	Fault Fault
	// Digest, if set, records the modifying operations, also those of the results of Crash and Clone.
	Digest *Digest
	// Now is the clock for modification times; nil means time.Now.
	Now func() time.Time
}

// Mem is an in-memory file system. A file is a list of blocks that never move, so Chunks returns them without copying,
// and readers never wait for the file's writer. Mem is safe for concurrent use, as FS requires.
//
// With TrackSync, Mem simulates a disk that can lose power, and Crash returns the surviving state. Only what POSIX
// guarantees is certain to survive: a file's contents as of its last Sync, and its name as of the last SyncDir of its
// directory. Renames are atomic.
type Mem struct {
	opts    MemOptions
	budget  memBudget
	fault   atomic.Pointer[Fault]
	ops     atomic.Int64
	crashed atomic.Bool

	mu    sync.RWMutex // guards the tree and the fields below
	root  *memNode
	locks map[string]bool
	meta  []memMeta // unsynced directory changes, in order
}

// memNode is a file or a directory.
type memNode struct {
	content  *memContent  // nil for a directory
	modified atomic.Int64 // Unix time in ns
	// unreadable is set by Mem.SetUnreadable, or nil.
	unreadable atomic.Pointer[byteRange]

	// The mutex write is held while the file's bytes change. It guards durable and pending.
	write   sync.Mutex
	durable *memContent // the synced content; nil if syncs aren't tracked
	pending []memWrite  // changes since the last sync

	// The fields below are guarded by the file system's mutex.
	children        map[string]*memNode // a directory's entries; nil for a file
	durableChildren map[string]*memNode // the entries as of the last SyncDir; nil if syncs aren't tracked
	// handles is the number of open handles to the file.
	handles int
	// holders and reservations count the calls of Mem.Hold and Reserve that haven't been released.
	holders, reservations int
	// linked is true while the node is in the directory tree, and false once it has been removed.
	linked bool
}

// memWrite is an unsynced write, or, if data is nil, a truncation to size.
type memWrite struct {
	off, size int64
	data      []byte
}

// memMeta is an unsynced change of one or more directory entries, which takes effect atomically.
type memMeta []memEntry

// memEntry is a change to one entry of a directory. If node is nil, the entry is removed.
type memEntry struct {
	dir  *memNode
	name string
	node *memNode
}

// NewMem returns a file system with an empty root directory.
func NewMem(opts MemOptions) *Mem {
	if opts.Now == nil {
		opts.Now = time.Now
	}
	m := &Mem{opts: opts, locks: make(map[string]bool)}
	m.budget.limit, m.budget.headroom = opts.Budget, opts.Headroom
	m.SetFault(opts.Fault)
	m.root = m.newDir()
	m.root.linked = true
	return m
}

func (m *Mem) newDir() *memNode {
	n := &memNode{children: make(map[string]*memNode)}
	if m.opts.TrackSync {
		n.durableChildren = make(map[string]*memNode)
	}
	n.modified.Store(m.opts.Now().UnixNano())
	return n
}

func (m *Mem) newFile() *memNode {
	n := &memNode{content: new(memContent)}
	if m.opts.TrackSync {
		n.durable = new(memContent)
	}
	n.modified.Store(m.opts.Now().UnixNano())
	return n
}

// clean returns the absolute form of a name. Relative names are resolved against the root.
func clean(name string) string { return path.Clean("/" + name) }

func pathError(op, name string, err error) error { return &fs.PathError{Op: op, Path: name, Err: err} }

// find returns the node for a name, which must be a result of clean. The caller holds mu.
func (m *Mem) find(name string) (*memNode, error) {
	held.Check(&m.mu)
	n := m.root
	for rest := name[1:]; rest != ""; {
		var part string
		part, rest, _ = strings.Cut(rest, "/")
		if n.children == nil {
			return nil, errNotDir
		}
		next, ok := n.children[part]
		if !ok {
			return nil, fs.ErrNotExist
		}
		n = next
	}
	return n, nil
}

// parent returns the directory that contains name. The name must be a result of the function clean.
func (m *Mem) parent(name string) (dir *memNode, base string, err error) {
	if name == "/" {
		return nil, "", fs.ErrInvalid
	}
	dirName, base := path.Split(name)
	dir, err = m.find(clean(dirName))
	if err == nil && dir.children == nil {
		err = errNotDir
	}
	return dir, base, err
}

var (
	errNotDir   = errors.New("not a directory")
	errIsDir    = errors.New("is a directory")
	errNotEmpty = errors.New("directory not empty")
	errReadOnly = fmt.Errorf("file opened for reading only: %w", fs.ErrPermission)
)

// change sets directory entries. They become durable with the directory's next SyncDir. The caller holds mu.
func (m *Mem) change(entries ...memEntry) {
	held.Check(&m.mu)
	for _, e := range entries {
		if e.node != nil {
			e.dir.children[e.name] = e.node
		} else {
			delete(e.dir.children, e.name)
		}
		e.dir.modified.Store(m.opts.Now().UnixNano())
	}
	if m.opts.TrackSync {
		m.meta = append(m.meta, entries)
	}
}

// unlink marks a node as removed from the tree. An open file keeps its memory until it is closed. The caller holds mu.
func (m *Mem) unlink(n *memNode) {
	held.Check(&m.mu)
	n.linked = false
	m.reclaim(n)
}

func (m *Mem) reclaim(n *memNode) {
	if n.linked || n.handles > 0 {
		return
	}
	m.budget.release(memFileCost)
	if n.content != nil {
		n.write.Lock()
		m.budget.release(n.content.allocated())
		n.write.Unlock()
	}
}

// Open opens a file. Directories can't be opened.
func (m *Mem) Open(name string, flag int) (File, error) {
	if m.crashed.Load() {
		return nil, pathError("open", name, ErrCrashed)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	key := m.resolve(name)
	n, err := m.find(key)
	switch {
	case err == nil && n.children != nil:
		return nil, pathError("open", name, errIsDir)
	case err == nil && flag&(os.O_CREATE|os.O_EXCL) == os.O_CREATE|os.O_EXCL:
		return nil, pathError("open", name, fs.ErrExist)
	case err == nil:
	case errors.Is(err, fs.ErrNotExist) && flag&os.O_CREATE != 0:
		if n, err = m.create(key); err != nil {
			return nil, pathError("open", name, err)
		}
	default:
		return nil, pathError("open", name, err)
	}
	f := &memFile{fs: m, node: n, name: name, readOnly: flag&(os.O_RDWR|os.O_WRONLY) == 0}
	if flag&os.O_TRUNC != 0 && n.content.size.Load() > 0 {
		if err := f.Truncate(0); err != nil {
			return nil, err
		}
	}
	n.handles++
	return f, nil
}

func (m *Mem) create(key string) (*memNode, error) {
	dir, base, err := m.parent(key)
	if err != nil {
		return nil, err
	}
	if err := m.before(Op{Kind: OpCreate, Name: key}); err != nil {
		return nil, err
	}
	if err := m.budget.take(memFileCost); err != nil {
		return nil, err
	}
	n := m.newFile()
	n.linked = true
	m.change(memEntry{dir, base, n})
	return n, nil
}

// Remove removes a file or an empty directory.
func (m *Mem) Remove(name string) error { return explainRemoval(m, m.removePlainly(name), name) }

func (m *Mem) removePlainly(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.remove(m.resolve(name)); err != nil {
		return pathError("remove", name, err)
	}
	return nil
}

func (m *Mem) remove(key string) error {
	if m.crashed.Load() {
		return ErrCrashed
	}
	dir, base, err := m.parent(key)
	if err != nil {
		return err
	}
	n, ok := dir.children[base]
	if !ok {
		return fs.ErrNotExist
	}
	if len(n.children) > 0 {
		return errNotEmpty
	}
	if n.holders > 0 {
		return errInUse
	}
	if err := m.before(Op{Kind: OpRemove, Name: key}); err != nil {
		return err
	}
	m.change(memEntry{dir: dir, name: base})
	m.unlink(n)
	return nil
}

// RemoveAll removes name and everything below it, one by one in lexical order. After a failure or crash, the entries
// that it hadn't reached yet still exist.
func (m *Mem) RemoveAll(name string) error { return explainRemoval(m, m.removeAllPlainly(name), name) }

func (m *Mem) removeAllPlainly(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.crashed.Load() {
		return pathError("removeall", name, ErrCrashed)
	}
	key := m.resolve(name)
	n, err := m.find(key)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, errNotDir) {
		return nil
	}
	if err == nil {
		err = m.removeAll(key, n)
	}
	if err != nil {
		return pathError("removeall", name, err)
	}
	return nil
}

func (m *Mem) removeAll(key string, n *memNode) error {
	for _, base := range slices.Sorted(maps.Keys(n.children)) {
		if err := m.removeAll(path.Join(key, base), n.children[base]); err != nil {
			return err
		}
	}
	if key == "/" {
		return nil
	}
	return m.remove(key)
}

// Rename renames a file or a directory. Renaming a file replaces an existing file at the target.
func (m *Mem) Rename(from, to string) error {
	return explainRefusal(m, m.renamePlainly(from, to), from, to)
}

func (m *Mem) renamePlainly(from, to string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.rename(m.resolve(from), m.resolve(to)); err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return nil
}

func (m *Mem) rename(from, to string) error {
	if m.crashed.Load() {
		return ErrCrashed
	}
	fromDir, fromBase, err := m.parent(from)
	if err != nil {
		return err
	}
	n, ok := fromDir.children[fromBase]
	if !ok {
		return fs.ErrNotExist
	}
	toDir, toBase, err := m.parent(to)
	if err != nil {
		return err
	}
	if from == to {
		return nil
	}
	if strings.HasPrefix(to, from+"/") {
		return fs.ErrInvalid
	}
	old := toDir.children[toBase]
	switch {
	case old != nil && (old.children != nil || n.children != nil):
		return fs.ErrExist
	case n.children != nil && n.isOpen(), n.holders > 0, old != nil && old.holders > 0:
		return errInUse
	}
	if err := m.before(Op{Kind: OpRename, Name: from, To: to}); err != nil {
		return err
	}
	m.change(memEntry{dir: fromDir, name: fromBase}, memEntry{toDir, toBase, n})
	if old != nil {
		m.unlink(old)
	}
	return nil
}

// MkdirAll creates the directory name and missing directories above it.
func (m *Mem) MkdirAll(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.crashed.Load() {
		return pathError("mkdir", name, ErrCrashed)
	}
	n, at := m.root, ""
	for rest := m.resolve(name)[1:]; rest != ""; {
		var part string
		part, rest, _ = strings.Cut(rest, "/")
		at += "/" + part
		next, ok := n.children[part]
		if !ok {
			if err := m.before(Op{Kind: OpMkdir, Name: at}); err != nil {
				return pathError("mkdir", name, err)
			}
			if err := m.budget.take(memFileCost); err != nil {
				return pathError("mkdir", name, err)
			}
			next = m.newDir()
			next.linked = true
			m.change(memEntry{n, part, next})
		}
		if next.children == nil {
			return pathError("mkdir", name, errNotDir)
		}
		n = next
	}
	return nil
}

// ReadDir lists a directory in lexical order.
func (m *Mem) ReadDir(name string) ([]fs.DirEntry, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	n, err := m.lookup(name)
	if err == nil && n.children == nil {
		err = errNotDir
	}
	if err != nil {
		return nil, pathError("readdir", name, err)
	}
	out := make([]fs.DirEntry, 0, len(n.children))
	for _, base := range slices.Sorted(maps.Keys(n.children)) {
		out = append(out, fs.FileInfoToDirEntry(info(base, n.children[base])))
	}
	return out, nil
}

func (m *Mem) lookup(name string) (*memNode, error) {
	if m.crashed.Load() {
		return nil, ErrCrashed
	}
	return m.find(m.resolve(name))
}

// Stat returns information about a file or directory.
func (m *Mem) Stat(name string) (fs.FileInfo, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	n, err := m.lookup(name)
	if err != nil {
		return nil, pathError("stat", name, err)
	}
	return info(path.Base(clean(name)), n), nil
}

// SyncDir makes the directory's entries durable.
func (m *Mem) SyncDir(name string) error { return ignoreUnsupportedDirSync(m.trySyncDir(name)) }

func (m *Mem) trySyncDir(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	n, err := m.lookup(name)
	if err == nil && n.children == nil {
		err = errNotDir
	}
	if err == nil {
		err = m.before(Op{Kind: OpSyncDir, Name: clean(name)})
	}
	if err != nil {
		return syncFailed(name, err)
	}
	if m.opts.TrackSync {
		m.persistDir(n)
	}
	return nil
}

// Lock locks name against other users of this file system.
func (m *Mem) Lock(name string) (io.Closer, error) {
	f, err := m.Open(name, os.O_RDWR|os.O_CREATE)
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	key := m.resolve(name)
	if m.locks[key] {
		f.(*memFile).closeLocked()
		return nil, pathError("lock", name, ErrLocked)
	}
	m.locks[key] = true
	return &memLock{m: m, key: key, file: f.(*memFile)}, nil
}

type memLock struct {
	m    *Mem
	key  string
	file *memFile
}

func (l *memLock) Close() error {
	l.m.mu.Lock()
	defer l.m.mu.Unlock()
	if l.file.closed.Load() {
		return fs.ErrClosed
	}
	delete(l.m.locks, l.key)
	l.file.closeLocked()
	return nil
}

// syncAll implements SyncAll.
func (l *memLock) syncAll() bool {
	if l.m.before(Op{Kind: OpSync, Name: l.file.name}) != nil {
		return false
	}
	l.m.mu.Lock()
	defer l.m.mu.Unlock()
	for _, entries := range l.m.meta {
		entries.persist()
	}
	l.m.meta = nil
	l.m.root.syncFiles()
	return true
}

// syncFiles makes the contents of all files in a directory durable.
func (n *memNode) syncFiles() {
	for _, child := range n.children {
		child.syncFiles()
	}
	if n.durable == nil {
		return
	}
	n.write.Lock()
	defer n.write.Unlock()
	for _, w := range n.pending {
		w.apply(n.durable)
	}
	n.pending = nil
}

// Usage returns the memory budget and how much of it is left, in bytes. Both are -1 if there is no budget.
func (m *Mem) Usage(string) (total, free int64) {
	if m.budget.limit <= 0 {
		return -1, -1
	}
	return m.budget.limit, max(0, m.budget.limit-m.budget.used.Load())
}

// Used returns how many bytes of the budget are taken.
func (m *Mem) Used() int64 { return m.budget.used.Load() }

func info(name string, n *memNode) memInfo {
	i := memInfo{name: name, modified: time.Unix(0, n.modified.Load()), dir: n.children != nil}
	if n.content != nil {
		i.size = n.content.size.Load()
	}
	return i
}

type memInfo struct {
	name     string
	size     int64
	modified time.Time
	dir      bool
}

func (i memInfo) Name() string       { return i.name }
func (i memInfo) Size() int64        { return i.size }
func (i memInfo) ModTime() time.Time { return i.modified }
func (i memInfo) IsDir() bool        { return i.dir }
func (i memInfo) Sys() any           { return nil }

func (i memInfo) Mode() fs.FileMode {
	if i.dir {
		return fs.ModeDir | dirPerm
	}
	return filePerm
}
