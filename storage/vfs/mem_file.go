package vfs

import (
	"errors"
	"io/fs"
	"sync/atomic"

	"github.com/kbroker/kbroker/internal/base/held"
)

// memFile is an open file.
type memFile struct {
	fs       *Mem
	node     *memNode
	name     string
	readOnly bool
	closed   atomic.Bool
}

// check returns an error if the file is closed or the file system has crashed.
func (f *memFile) check() error {
	if f.closed.Load() {
		return fs.ErrClosed
	}
	if f.fs.crashed.Load() {
		return ErrCrashed
	}
	return nil
}

func (f *memFile) Name() string { return f.name }

func (f *memFile) Size() (int64, error) {
	if err := f.check(); err != nil {
		return 0, pathError("size", f.name, err)
	}
	return f.node.content.size.Load(), nil
}

func (f *memFile) ReadAt(p []byte, off int64) (int, error) {
	err := f.check()
	if err == nil && off < 0 {
		err = fs.ErrInvalid
	}
	if err == nil {
		err = f.beforeRead(off, int64(len(p)))
	}
	if err != nil {
		return 0, pathError("read", f.name, err)
	}
	return f.node.content.readAt(p, off)
}

func (f *memFile) Chunks(dst []Chunk, off, n int64) ([]Chunk, error) {
	err := f.check()
	if err == nil && (off < 0 || n < 0 || n > f.node.content.size.Load()-off) {
		err = fs.ErrInvalid
	}
	if err == nil {
		err = f.beforeRead(off, n)
	}
	if err != nil {
		return dst, pathError("read", f.name, err)
	}
	return f.node.content.chunks(dst, off, n), nil
}

func (f *memFile) WriteAt(p []byte, off int64) (int, error) {
	err := f.check()
	switch {
	case err != nil:
	case f.readOnly:
		err = errReadOnly
	case off < 0:
		err = fs.ErrInvalid
	}
	if err != nil {
		return 0, pathError("write", f.name, err)
	}
	n := f.node
	n.write.Lock()
	defer n.write.Unlock()
	if err := f.fs.before(Op{Kind: OpWrite, Name: f.name, Off: off, Len: int64(len(p))}, p...); err != nil {
		done := 0
		if short := (*PartialWrite)(nil); errors.As(err, &short) {
			done = min(max(short.N, 0), len(p))
			if f.put(p[:done], off) != nil {
				done = 0
			}
		}
		return done, pathError("write", f.name, err)
	}
	if err := f.put(p, off); err != nil {
		return 0, pathError("write", f.name, err)
	}
	return len(p), nil
}

// put writes p at off. The caller holds the node's write mutex.
func (f *memFile) put(p []byte, off int64) error {
	held.Check(&f.node.write)
	n := f.node
	if len(p) == 0 {
		return nil
	}
	if err := n.content.writeAt(p, off, &f.fs.budget); err != nil {
		return err
	}
	if bad := n.unreadable.Load(); bad != nil && off <= bad.start && bad.start < off+int64(len(p)) {
		n.unreadable.Store(nil) // a disk replaces a bad sector when it is written
	}
	if n.durable != nil {
		n.pending = append(n.pending, memWrite{off: off, data: append([]byte(nil), p...)})
	}
	n.modified.Store(f.fs.opts.Now().UnixNano())
	return nil
}

func (f *memFile) Truncate(size int64) error {
	err := f.check()
	switch {
	case err != nil:
	case f.readOnly:
		err = errReadOnly
	case size < 0:
		err = fs.ErrInvalid
	}
	n := f.node
	n.write.Lock()
	defer n.write.Unlock()
	if err == nil {
		err = f.fs.before(Op{Kind: OpTruncate, Name: f.name, Off: size})
	}
	if err != nil {
		return pathError("truncate", f.name, err)
	}
	n.content.truncate(size, &f.fs.budget)
	if bad := n.unreadable.Load(); bad != nil {
		n.unreadable.Store(&byteRange{start: bad.start, end: min(bad.end, size)})
	}
	if n.durable != nil {
		n.pending = append(n.pending, memWrite{size: size})
	}
	n.modified.Store(f.fs.opts.Now().UnixNano())
	return nil
}

// Sync makes the file's bytes durable. If a Fault makes Sync fail, the unsynced changes never become durable, even if a
// later Sync succeeds. Real kernels behave the same way.
func (f *memFile) Sync() error {
	if err := f.check(); err != nil {
		return pathError("sync", f.name, err)
	}
	n := f.node
	n.write.Lock()
	defer n.write.Unlock()
	err := f.fs.before(Op{Kind: OpSync, Name: f.name})
	if err == nil && n.durable != nil {
		for _, w := range n.pending {
			w.apply(n.durable)
		}
	}
	if !errors.Is(err, ErrCrashed) {
		n.pending = nil
	}
	if err != nil {
		return syncFailed(f.name, err)
	}
	return nil
}

func (f *memFile) Close() error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if f.closed.Load() {
		return pathError("close", f.name, fs.ErrClosed)
	}
	f.closeLocked()
	return nil
}

func (f *memFile) closeLocked() {
	f.closed.Store(true)
	f.node.handles--
	f.fs.reclaim(f.node)
}
