package vfs

import (
	"bytes"
	"io"
	"math/bits"
	"sync/atomic"
)

const (
	// memFirstBlock is the size of a file's first block. Each further block doubles the file's capacity, until blocks
	// reach memBlockMax bytes. Small files therefore take little memory, and large files need few blocks.
	memFirstBlock = 4 << 10
	memBlockMax   = 1 << 20
	memDoublings  = 8 // memFirstBlock << memDoublings == memBlockMax

	// memFileCost is how much of the budget a file or directory takes in addition to its blocks.
	memFileCost = 512
)

// zeroes provides the bytes that are read from the holes of sparse files. It must never be modified.
var zeroes [64 << 10]byte

// memBlock is one block of a file's bytes. Its memory never moves once the block is in the file's block table. Bytes
// below the file's published size change only if WriteAt overwrites them.
type memBlock struct{ b []byte }

type memTable = []atomic.Pointer[memBlock]

// memContent holds a file's bytes. Readers take no lock: they load the size first and then the table, and a writer
// publishes a grown table before it publishes the larger size. The caller must serialize writes.
type memContent struct {
	size  atomic.Int64
	table atomic.Pointer[memTable] // nil entries are holes
}

// blockAt returns the index, start position and length of the block that contains off.
func blockAt(off int64) (index int, start, length int64) {
	if off < memFirstBlock {
		return 0, 0, memFirstBlock
	}
	if off < memBlockMax {
		n := bits.Len64(uint64(off) / memFirstBlock) // n is between 1 and memDoublings
		start = memFirstBlock << (n - 1)
		return n, start, start
	}
	n := off / memBlockMax
	return memDoublings + int(n), n * memBlockMax, memBlockMax
}

func (c *memContent) block(index int) *memBlock {
	t := c.table.Load()
	if t == nil || index >= len(*t) {
		return nil
	}
	return (*t)[index].Load()
}

// each calls fn for each part of [off, off+n) that lies in one block. In a hole b is nil.
func (c *memContent) each(off, n int64, fn func(b []byte, n int64)) {
	for n > 0 {
		index, start, length := blockAt(off)
		run := min(n, start+length-off)
		if blk := c.block(index); blk != nil {
			fn(blk.b[off-start:off-start+run:off-start+run], run)
		} else {
			fn(nil, run)
		}
		off += run
		n -= run
	}
}

func (c *memContent) readAt(p []byte, off int64) (int, error) {
	size := c.size.Load()
	if off >= size {
		if len(p) == 0 {
			return 0, nil
		}
		return 0, io.EOF
	}
	want := min(int64(len(p)), size-off)
	done := 0
	for want > int64(done) {
		at := off + int64(done)
		index, start, length := blockAt(at)
		run := int(min(want-int64(done), start+length-at))
		dst := p[done : done+run]
		if blk := c.block(index); blk != nil {
			copy(dst, blk.b[at-start:])
		} else {
			clear(dst)
		}
		done += run
	}
	if done < len(p) {
		return done, io.EOF
	}
	return done, nil
}

func (c *memContent) chunks(dst []Chunk, off, n int64) []Chunk {
	c.each(off, n, func(b []byte, n int64) {
		if b != nil {
			dst = append(dst, Chunk{Bytes: b})
			return
		}
		for n > 0 {
			run := min(n, int64(len(zeroes)))
			dst = append(dst, Chunk{Bytes: zeroes[:run:run]})
			n -= run
		}
	})
	return dst
}

// reserve allocates the missing blocks for [off, off+n): all of them, or none if the budget doesn't allow it.
func (c *memContent) reserve(off, n int64, budget *memBudget) error {
	if n == 0 {
		return nil
	}
	first, _, _ := blockAt(off)
	last, _, _ := blockAt(off + n - 1)
	var need int64
	for i, at := first, off; i <= last; i++ {
		_, start, length := blockAt(at)
		if c.block(i) == nil {
			need += length
		}
		at = start + length
	}
	if need == 0 {
		return nil
	}
	if err := budget.take(need); err != nil {
		return err
	}
	t := c.grow(last + 1)
	for i, at := first, off; i <= last; i++ {
		_, start, length := blockAt(at)
		if t[i].Load() == nil {
			t[i].Store(&memBlock{make([]byte, length)})
		}
		at = start + length
	}
	return nil
}

// grow returns a table with at least n entries. Readers may continue with the old table, which has the same blocks.
func (c *memContent) grow(n int) memTable {
	old := c.table.Load()
	if old != nil && len(*old) >= n {
		return *old
	}
	size := max(n, 2)
	if old != nil {
		size = max(size, len(*old)+len(*old)/2)
	}
	t := make(memTable, size)
	if old != nil {
		for i := range *old {
			t[i].Store((*old)[i].Load())
		}
	}
	c.table.Store(&t)
	return t
}

func (c *memContent) writeAt(p []byte, off int64, budget *memBudget) error {
	if err := c.reserve(off, int64(len(p)), budget); err != nil {
		return err
	}
	end, size := off+int64(len(p)), c.size.Load()
	c.each(off, int64(len(p)), func(b []byte, n int64) {
		// After a failed sync, the log rewrites bytes that readers may be reading. The new bytes equal the old ones, so skip
		// the copy in that case to avoid a data race.
		if off >= size || !bytes.Equal(b, p[:n]) {
			copy(b, p[:n])
		}
		p = p[n:]
	})
	if end > size {
		c.size.Store(end)
	}
	return nil
}

// truncate sets the size. Growing the file leaves a hole, and shrinking it frees blocks. A partially truncated block is
// replaced with a copy, so that later writes don't change the chunks that readers still hold.
func (c *memContent) truncate(size int64, budget *memBudget) {
	old := c.size.Load()
	if size >= old {
		c.size.Store(size)
		return
	}
	t := c.table.Load()
	if t == nil {
		c.size.Store(size)
		return
	}
	keep, start, length := blockAt(size)
	var partial *memBlock
	if keep < len(*t) && size > start {
		if blk := (*t)[keep].Load(); blk != nil {
			partial = &memBlock{make([]byte, length)}
			copy(partial.b[:size-start], blk.b)
		}
	}
	c.size.Store(size)
	var freed int64
	for i, at := keep, start; i < len(*t); i++ {
		_, start, length := blockAt(at)
		if (*t)[i].Load() != nil {
			if i == keep && partial != nil {
				(*t)[i].Store(partial)
			} else {
				(*t)[i].Store(nil)
				freed += length
			}
		}
		at = start + length
	}
	budget.release(freed)
}

// allocated returns the total size of the file's blocks.
func (c *memContent) allocated() int64 {
	t := c.table.Load()
	if t == nil {
		return 0
	}
	var n, at int64
	for i := range *t {
		_, start, length := blockAt(at)
		if (*t)[i].Load() != nil {
			n += length
		}
		at = start + length
	}
	return n
}

// clone returns a copy. Holes stay holes.
func (c *memContent) clone() *memContent {
	out := new(memContent)
	if t := c.table.Load(); t != nil {
		nt := make(memTable, len(*t))
		for i := range *t {
			if blk := (*t)[i].Load(); blk != nil {
				nt[i].Store(&memBlock{append([]byte(nil), blk.b...)})
			}
		}
		out.table.Store(&nt)
	}
	out.size.Store(c.size.Load())
	return out
}

// memBudget counts the bytes that all files of a file system take.
type memBudget struct {
	limit      int64 // 0 means no limit
	used       atomic.Int64
	onRejected func() // called when a write is rejected for exceeding the limit; may be nil
}

func (b *memBudget) take(n int64) error {
	if used := b.used.Add(n); b.limit > 0 && used > b.limit {
		b.used.Add(-n)
		if b.onRejected != nil {
			b.onRejected()
		}
		return ErrBudget
	}
	return nil
}

func (b *memBudget) release(n int64) { b.used.Add(-n) }
