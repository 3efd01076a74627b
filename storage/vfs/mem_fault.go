package vfs

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"sync/atomic"
	"syscall"

	"github.com/kbroker/kbroker/internal/base/held"
)

// ErrCrashed is the error of every operation on a file system that has crashed.
var ErrCrashed = errors.New("the in-memory file system has simulated a crash")

// OpKind is a kind of file-system operation.
type OpKind int8

const (
	// The constants from OpWrite to OpSyncDir are the modifying operations, which Mem.Ops counts.
	OpWrite OpKind = iota + 1
	OpTruncate
	OpSync
	OpCreate
	OpRemove
	OpRename
	OpMkdir
	OpSyncDir
	// OpRead is a call to ReadAt or Chunks. Mem.Ops doesn't count reads.
	OpRead
)

func (k OpKind) String() string {
	switch k {
	case OpWrite:
		return "write"
	case OpTruncate:
		return "truncate"
	case OpSync:
		return "sync"
	case OpCreate:
		return "create"
	case OpRemove:
		return "remove"
	case OpRename:
		return "rename"
	case OpMkdir:
		return "mkdir"
	case OpSyncDir:
		return "syncdir"
	case OpRead:
		return "read"
	}
	return fmt.Sprintf("operation %d", int8(k))
}

// Op is an operation that is about to run.
type Op struct {
	// N is the sequence number among modifying operations, starting at 1. It is 0 for reads.
	N    int64
	Kind OpKind
	// Name is the file's name: for an operation on an open file, the name that was passed to Open, and otherwise the
	// absolute path. To is the target of a rename.
	Name, To string
	// Off and Len are the position and length of a read or write. For a truncation, Off is the new size.
	Off, Len int64
}

func (o Op) String() string {
	return fmt.Sprintf("%d: %v %s%s %d+%d", o.N, o.Kind, o.Name, o.To, o.Off, o.Len)
}

// Fault is a fault injection hook: it returns an error if an operation should fail. The operation is then skipped,
// except that a *PartialWrite error lets the first part of a write through. After an error that wraps ErrCrashed, all
// further operations fail with ErrCrashed. A Fault may be called by many goroutines concurrently, and must not use the
// file system.
type Fault func(Op) error

// PartialWrite makes a write fail after its first N bytes.
type PartialWrite struct {
	N   int
	Err error
}

func (p *PartialWrite) Error() string { return p.Err.Error() }
func (p *PartialWrite) Unwrap() error { return p.Err }

// failAt returns a Fault that fails operation n with err.
func failAt(n int64, err error) Fault {
	return func(op Op) error {
		if op.N == n {
			return err
		}
		return nil
	}
}

// CrashAt returns a Fault that crashes the file system before operation n.
func CrashAt(n int64) Fault { return failAt(n, ErrCrashed) }

// CrashWithin returns a Fault that crashes the file system during operation n. If that operation is a write, the given
// number of bytes are written before the crash.
func CrashWithin(n int64, bytes int) Fault {
	return failAt(n, &PartialWrite{N: bytes, Err: ErrCrashed})
}

// FailWhere returns a Fault that fails all operations for which match returns true.
func FailWhere(match func(Op) bool, err error) Fault {
	return func(op Op) error {
		if match(op) {
			return err
		}
		return nil
	}
}

// FailOnce returns a Fault that fails the first operation for which match returns true.
func FailOnce(match func(Op) bool, err error) Fault {
	var done atomic.Bool
	return func(op Op) error {
		if match(op) && done.CompareAndSwap(false, true) {
			return err
		}
		return nil
	}
}

// SetFault sets the Fault that is called before each operation from now on; nil means none.
func (m *Mem) SetFault(f Fault) {
	if f == nil {
		m.fault.Store(nil)
		return
	}
	m.fault.Store(&f)
}

// Ops returns the number of modifying operations that were attempted.
func (m *Mem) Ops() int64 { return m.ops.Load() }

// before is called before each modifying operation, with the bytes of a write.
func (m *Mem) before(op Op, written ...byte) error {
	op.N = m.ops.Add(1)
	m.opts.Digest.add(op, written)
	return m.checkFault(op)
}

// byteRange is the positions from start up to, but not including, end.
type byteRange struct{ start, end int64 }

// SetUnreadable simulates bad sectors: a read fails with EIO if it includes any of the n existing bytes at position
// off. That lasts through renames and crashes, until the file is replaced, the bytes are truncated, the first of them
// is written again, or the next call for the file.
func (m *Mem) SetUnreadable(name string, off, n int64) error {
	f, err := m.Open(name, os.O_RDONLY)
	if err != nil {
		return err
	}
	node := f.(*memFile).node
	node.unreadable.Store(&byteRange{start: off, end: min(off+n, node.content.size.Load())})
	return f.Close()
}

func (f *memFile) beforeRead(off, n int64) error {
	if bad := f.node.unreadable.Load(); bad != nil && max(off, bad.start) < min(off+n, bad.end) {
		return syscall.EIO
	}
	if f.fs.fault.Load() == nil {
		return nil
	}
	return f.fs.checkFault(Op{Kind: OpRead, Name: f.name, Off: off, Len: n})
}

func (m *Mem) checkFault(op Op) error {
	if m.crashed.Load() {
		return ErrCrashed
	}
	f := m.fault.Load()
	if f == nil {
		return nil
	}
	err := (*f)(op)
	if errors.Is(err, ErrCrashed) {
		m.crashed.Store(true)
	}
	return err
}

// Survival selects which unsynced changes survive a crash.
type Survival int8

const (
	// LoseUnsynced discards all unsynced changes.
	LoseUnsynced Survival = iota
	// KeepPrefix keeps a random number of each file's earliest unsynced writes, and a random number of the earliest
	// unsynced directory changes.
	KeepPrefix
	// KeepSubset keeps a random subset of each file's unsynced writes, in order. Of the directory changes it keeps the
	// earliest ones, as a journaling file system does.
	KeepSubset
	// KeepAll keeps everything, as if only the process died.
	KeepAll
)

// CrashOptions select what survives a crash.
type CrashOptions struct {
	Unsynced Survival
	// Tear cuts off the last surviving unsynced write of each file at a random byte.
	Tear bool
	// Seed determines the random choices. The same operations and options give the same result.
	Seed uint64
}

// Crash simulates a power loss, and returns a file system with the surviving data. The result has the same options, but
// no Fault. Crash panics without TrackSync.
func (m *Mem) Crash(opts CrashOptions) *Mem {
	if !m.opts.TrackSync {
		panic("vfs: Crash without TrackSync")
	}
	m.crashed.Store(true)
	m.mu.Lock()
	defer m.mu.Unlock()
	rng := rand.New(rand.NewPCG(opts.Seed, 0))

	kept := 0
	switch opts.Unsynced {
	case LoseUnsynced:
	case KeepPrefix, KeepSubset:
		kept = rng.IntN(len(m.meta) + 1)
	case KeepAll:
		kept = len(m.meta)
	}
	for _, entries := range m.meta[:kept] {
		entries.persist()
	}
	m.meta = nil

	out := NewMem(MemOptions{Budget: m.opts.Budget, TrackSync: true, Now: m.opts.Now, FoldCase: m.opts.FoldCase,
		SharedFlush: m.opts.SharedFlush, Digest: m.opts.Digest})
	for name, child := range m.root.durableEntries() {
		c := out.recover(child, opts, rng)
		out.root.children[name], out.root.durableChildren[name] = c, c
	}
	return out
}

// durableEntries iterates over a directory's durable entries in lexical order.
func (n *memNode) durableEntries() func(yield func(string, *memNode) bool) {
	return func(yield func(string, *memNode) bool) {
		for _, name := range slices.Sorted(maps.Keys(n.durableChildren)) {
			if !yield(name, n.durableChildren[name]) {
				return
			}
		}
	}
}

// recover returns a copy of the parts of a node that survive the crash.
func (m *Mem) recover(old *memNode, opts CrashOptions, rng *rand.Rand) *memNode {
	m.budget.used.Add(memFileCost)
	if old.content == nil {
		n := m.newDir()
		n.linked = true
		for name, child := range old.durableEntries() {
			c := m.recover(child, opts, rng)
			n.children[name], n.durableChildren[name] = c, c
		}
		return n
	}
	old.write.Lock()
	defer old.write.Unlock()
	n := m.newFile()
	n.linked = true
	n.content = old.durable.clone()
	for _, w := range survivors(old.pending, opts, rng) {
		w.apply(n.content)
	}
	n.durable = n.content.clone()
	n.modified.Store(old.modified.Load())
	n.unreadable.Store(old.unreadable.Load())
	m.budget.used.Add(n.content.allocated())
	return n
}

func survivors(pending []memWrite, opts CrashOptions, rng *rand.Rand) []memWrite {
	var kept []memWrite
	switch opts.Unsynced {
	case LoseUnsynced:
		return nil
	case KeepAll:
		kept = slices.Clone(pending)
	case KeepPrefix:
		kept = slices.Clone(pending[:rng.IntN(len(pending)+1)])
	case KeepSubset:
		for _, w := range pending {
			if rng.IntN(2) == 0 {
				kept = append(kept, w)
			}
		}
	}
	if last := len(kept) - 1; opts.Tear && last >= 0 && len(kept[last].data) > 0 {
		kept[last].data = kept[last].data[:rng.IntN(len(kept[last].data))]
	}
	return kept
}

// apply replays the write on the durable content, which doesn't count towards the budget.
func (w memWrite) apply(c *memContent) {
	var none memBudget
	if w.data == nil {
		c.truncate(w.size, &none)
		return
	}
	if len(w.data) > 0 {
		_ = c.writeAt(w.data, w.off, &none) // the write can't fail, because this budget has no limit
	}
}

// persistDir makes the changes of a directory durable, along with any changes in other directories on which those
// changes depend. The caller holds mu.
func (m *Mem) persistDir(dir *memNode) {
	held.Check(&m.mu)
	touched := map[*memNode]bool{dir: true}
	settled := make([]bool, len(m.meta))
	for i, entries := range slices.Backward(m.meta) {
		if slices.ContainsFunc(entries, func(e memEntry) bool { return touched[e.dir] }) {
			settled[i] = true
			for _, e := range entries {
				touched[e.dir] = true
			}
		}
	}
	rest := m.meta[:0]
	for i, entries := range m.meta {
		if settled[i] {
			entries.persist()
		} else {
			rest = append(rest, entries)
		}
	}
	clear(m.meta[len(rest):])
	m.meta = rest
}

func (entries memMeta) persist() {
	for _, e := range entries {
		if e.node != nil {
			e.dir.durableChildren[e.name] = e.node
		} else {
			delete(e.dir.durableChildren, e.name)
		}
	}
}

// Clone returns a copy of the file system, including unsynced changes. The Fault, locks and open files aren't copied.
func (m *Mem) Clone() *Mem {
	m.mu.RLock()
	defer m.mu.RUnlock()
	opts := m.opts
	opts.Fault = nil
	out := NewMem(opts)
	nodes := make(map[*memNode]*memNode)
	out.root = out.copyNode(m.root, nodes)
	for _, entries := range m.meta {
		var copied memMeta
		for _, e := range entries {
			c := memEntry{dir: out.copyNode(e.dir, nodes), name: e.name}
			if e.node != nil {
				c.node = out.copyNode(e.node, nodes)
			}
			copied = append(copied, c)
		}
		out.meta = append(out.meta, copied)
	}
	for _, n := range nodes {
		if !n.linked {
			continue
		}
		if n != out.root {
			out.budget.used.Add(memFileCost)
		}
		if n.content != nil {
			out.budget.used.Add(n.content.allocated())
		}
	}
	return out
}

func (m *Mem) copyNode(old *memNode, nodes map[*memNode]*memNode) *memNode {
	if n, ok := nodes[old]; ok {
		return n
	}
	n := &memNode{linked: old.linked}
	nodes[old] = n
	n.modified.Store(old.modified.Load())
	n.unreadable.Store(old.unreadable.Load())
	if old.content != nil {
		old.write.Lock()
		defer old.write.Unlock()
		n.content = old.content.clone()
		if old.durable != nil {
			n.durable = old.durable.clone()
			n.pending = slices.Clone(old.pending)
		}
		return n
	}
	copyChildren := func(children map[string]*memNode) map[string]*memNode {
		if children == nil {
			return nil
		}
		out := make(map[string]*memNode, len(children))
		for name, c := range children {
			out[name] = m.copyNode(c, nodes)
		}
		return out
	}
	n.children = copyChildren(old.children)
	n.durableChildren = copyChildren(old.durableChildren)
	return n
}
