package vfs

import (
	"bytes"
	"io"
	"math/bits"
	"sync/atomic"
)

const (
	// memFirstBlock is the span of a file's first block. Each further block doubles the file's capacity, until blocks
	// reach memBlockMax bytes. Small files therefore take little memory, and large files need few blocks.
	memFirstBlock = 4 << 10
	memBlockMax   = 1 << 20
	memDoublings  = 8 // memFirstBlock << memDoublings == memBlockMax
	// memSmallestBlock is the length with which the first block starts, since most of a partition's files are tiny. It
	// doubles until it fills its span.
	memSmallestBlock = 64

	// memFileCost is how much of the budget a file or directory takes in addition to its blocks.
	memFileCost = 512
)

// zeroes provides the bytes that are read from the holes of sparse files. It must never be modified.
var zeroes [64 << 10]byte

// memBlock is one block of a file's bytes. It may be shorter than its span, whose rest is then a hole. A block that
// changes its length is replaced with a copy, so the memory that a reader holds never moves. Bytes below the file's
// published size change only if WriteAt overwrites them.
type memBlock struct{ b []byte }

type memTable = []atomic.Pointer[memBlock]

// memContent holds a file's bytes. Readers take no lock: they load the size first and then the table, and a writer
// publishes a grown table before it publishes the larger size. The caller must serialize writes.
type memContent struct {
	size  atomic.Int64
	table atomic.Pointer[memTable] // nil entries are holes
}

// blockAt returns the index, start position and span of the block that contains off.
func blockAt(off int64) (index int, start, span int64) {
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

// block returns the bytes of a block, or nil if it is a hole.
func (c *memContent) block(index int) []byte {
	t := c.table.Load()
	if t == nil || index >= len(*t) {
		return nil
	}
	if blk := (*t)[index].Load(); blk != nil {
		return blk.b
	}
	return nil
}

// each calls fn for each part of [off, off+n) that lies in one block. In a hole b is nil.
func (c *memContent) each(off, n int64, fn func(b []byte, n int64)) {
	for n > 0 {
		index, start, span := blockAt(off)
		run := min(n, start+span-off)
		if b, at := c.block(index), off-start; at < int64(len(b)) {
			run = min(run, int64(len(b))-at)
			fn(b[at:at+run:at+run], run)
		} else {
			fn(nil, run)
		}
		off += run
		n -= run
	}
}

func (c *memContent) readAt(p []byte, off int64) (int, error) {
	done := 0
	c.each(off, min(int64(len(p)), c.size.Load()-off), func(b []byte, n int64) {
		dst := p[done : done+int(n)]
		clear(dst[copy(dst, b):])
		done += int(n)
	})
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

// eachShortBlock calls fn for each block that is missing or too short for [off, off+n), with the length that it needs.
func (c *memContent) eachShortBlock(off, n int64, fn func(index int, length int64)) {
	for end := off + n; off < end; {
		index, start, span := blockAt(off)
		off = start + span
		needed := min(end-start, span)
		switch {
		case needed <= int64(len(c.block(index))):
		case index == 0:
			fn(index, max(memSmallestBlock, int64(1)<<bits.Len64(uint64(needed-1))))
		default:
			fn(index, span)
		}
	}
}

// reserve allocates the memory for [off, off+n): all of it, or none if the budget doesn't allow it.
func (c *memContent) reserve(off, n int64, budget *memBudget) error {
	var need int64
	c.eachShortBlock(off, n, func(index int, length int64) { need += length - int64(len(c.block(index))) })
	if need == 0 {
		return nil
	}
	if err := budget.take(need); err != nil {
		return err
	}

	last, _, _ := blockAt(off + n - 1)
	t := c.grow(last + 1)
	c.eachShortBlock(off, n, func(index int, length int64) { t[index].Store(newBlock(length, c.block(index))) })
	return nil
}

// newBlock returns a block of the given length that starts with a copy of b.
func newBlock(length int64, b []byte) *memBlock {
	blk := &memBlock{make([]byte, length)}
	copy(blk.b, b)
	return blk
}

// trim releases the part of the last block that is beyond the end of the file.
func (c *memContent) trim(budget *memBudget) {
	size := c.size.Load()
	index, start, _ := blockAt(size)
	b := c.block(index)
	if unused := start + int64(len(b)) - size; unused > 0 {
		(*c.table.Load())[index].Store(newBlock(size-start, b))
		budget.release(unused)
	}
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
	c.size.Store(size)
	first, start, _ := blockAt(size)
	if b := c.block(first); b != nil && size > start {
		(*t)[first].Store(newBlock(int64(len(b)), b[:min(size-start, int64(len(b)))]))
		first++
	}
	for i := first; i < len(*t); i++ {
		budget.release(int64(len(c.block(i))))
		(*t)[i].Store(nil)
	}
}

// allocated returns the total size of the file's blocks.
func (c *memContent) allocated() (n int64) {
	if t := c.table.Load(); t != nil {
		for i := range *t {
			n += int64(len(c.block(i)))
		}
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
	limit    int64 // 0 means no limit
	headroom int64 // how far writes may exceed the limit
	used     atomic.Int64
}

func (b *memBudget) take(n int64) error {
	if used := b.used.Add(n); b.limit > 0 && used > b.limit+b.headroom {
		b.used.Add(-n)
		return ErrBudget
	}
	return nil
}

func (b *memBudget) release(n int64) { b.used.Add(-n) }
