package wire

import (
	"sync"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage/vfs"
)

// output returns the batch that responses are added to. c.mu must be held.
func (c *Conn) output() *batch {
	held.Check(&c.mu)
	if c.out == nil {
		c.out = c.srv.batches.Get().(*batch)
	}
	return c.out
}

// batch holds the responses for one write: the chunks, followed by the unmarked tail of buf. A chunk is either memory,
// possibly a part of buf, or a file range.
type batch struct {
	buf      []byte
	marked   int // the prefix of buf that chunks already covers
	runs     []vfs.Chunk
	sent     int // number of chunks that were sent completely
	releases []func()
	made     int      // bytes that were allocated for these responses only
	share    share    // budget memory held by these responses
	vectors  [][]byte // reused for each system call
	scratch  []byte   // file ranges that were read into memory
}

// maxKeptBatch is the size of the largest buffer that is returned to the pool.
const maxKeptBatch = 64 << 10

func newBatchPool() sync.Pool { return sync.Pool{New: func() any { return new(batch) }} }

func (b *batch) add(body Body) {
	for _, chunk := range body.Chunks {
		switch {
		case chunk.Len() == 0:
		case chunk.Bytes != nil && len(chunk.Bytes) <= copyBytes:
			b.buf = append(b.buf, chunk.Bytes...)
		default:
			if chunk.Bytes != nil {
				chunk.N = 0
			}
			b.mark()
			b.runs = append(b.runs, chunk)
		}
	}
	b.made += body.Made
	if body.Release != nil {
		b.releases = append(b.releases, body.Release)
	}
}

func (b *batch) addBytes(p []byte) {
	if len(p) <= copyBytes {
		b.buf = append(b.buf, p...)
		return
	}
	b.mark()
	b.runs = append(b.runs, vfs.Chunk{Bytes: p})
	b.made += len(p)
}

// mark adds a chunk for the bytes that were appended to buf since the last chunk.
func (b *batch) mark() {
	if len(b.buf) > b.marked {
		b.runs = append(b.runs, vfs.Chunk{Bytes: b.buf[b.marked:len(b.buf):len(b.buf)]})
		b.marked = len(b.buf)
	}
}

// release frees what a batch holds, whether it was sent or not.
func (b *batch) release(c *Conn) {
	if b.share.n > 0 {
		c.responseBytesHeld.Add(-b.share.n)
		c.srv.budget.release(&b.share)
	}
	for i, f := range b.releases {
		f()
		b.releases[i] = nil
	}
	clear(b.runs)
	clear(b.vectors)
	if cap(b.buf) > maxKeptBatch || cap(b.scratch) > maxKeptBatch {
		return
	}
	*b = batch{buf: b.buf[:0], runs: b.runs[:0], releases: b.releases[:0], vectors: b.vectors[:0], scratch: b.scratch[:0]}
	c.srv.batches.Put(b)
}
