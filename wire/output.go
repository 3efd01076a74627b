package wire

import (
	"sync"

	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/storage/vfs"
)

// output returns the responseBatch that collects the responses for the next write. c.mu must be held.
func (c *Conn) output() *responseBatch {
	held.Check(&c.mu)
	if c.out == nil {
		c.out = c.srv.batches.Get().(*responseBatch)
	}
	return c.out
}

// responseBatch holds the responses for one write: first the chunks, then the part of buf that no chunk covers yet. A
// chunk is either a byte slice, which may be a part of buf, or a file range.
type responseBatch struct {
	buf            []byte
	marked         int // length of the prefix of buf that is already in chunks
	chunks         []vfs.Chunk
	sent           int // number of chunks that were sent completely
	releases       []func()
	allocatedBytes int      // bytes that were allocated for these responses only
	vectors        [][]byte // reused for each system call
	bulk           bool     // one of the responses has Body.Bulk

	charge       *responseCharge // nil if the responses hold too little memory to be counted
	chargedBytes int64
}

// maxPooledBatchBytes is the size of the largest buffer that is returned to the pool.
const maxPooledBatchBytes = 64 << 10

func newBatchPool() sync.Pool { return sync.Pool{New: func() any { return new(responseBatch) }} }

// add appends an encoded body. Small chunks are copied, and the others are sent from where they are.
func (b *responseBatch) add(body Body) {
	for _, chunk := range body.Chunks {
		inMemory := chunk.Bytes != nil
		switch {
		case chunk.Len() == 0:
		case inMemory && len(chunk.Bytes) <= copyBytes && !body.Repetitive:
			b.buf = append(b.buf, chunk.Bytes...)
		default:
			if inMemory {
				chunk.N = 0 // a hint for interceptors (Body.Chunks), which writers would take for the length of a file range
			}
			b.addBufferedChunk()
			b.chunks = append(b.chunks, chunk)
		}
	}

	b.bulk = b.bulk || body.Bulk
	b.allocatedBytes += body.AllocatedBytes
	if body.Release != nil {
		b.releases = append(b.releases, body.Release)
	}
}

// addBytes appends an encoded response. Like add, it copies only a small one.
func (b *responseBatch) addBytes(p []byte) {
	if len(p) <= copyBytes {
		b.buf = append(b.buf, p...)
		return
	}
	b.addBufferedChunk()
	b.chunks = append(b.chunks, vfs.Chunk{Bytes: p})
	b.allocatedBytes += len(p)
}

// addBufferedChunk adds a chunk for the bytes that were appended to buf since the last chunk.
func (b *responseBatch) addBufferedChunk() {
	if len(b.buf) > b.marked {
		b.chunks = append(b.chunks, vfs.Chunk{Bytes: b.buf[b.marked:len(b.buf):len(b.buf)]})
		b.marked = len(b.buf)
	}
}

// release frees the resources that the responses hold, whether or not they were sent.
func (b *responseBatch) release(c *Conn) {
	c.srv.responses.release(b.charge)
	for i, f := range b.releases {
		f()
		b.releases[i] = nil
	}

	clear(b.chunks) // the pool must not keep records and files alive
	clear(b.vectors)
	if cap(b.buf) > maxPooledBatchBytes || int64(cap(b.chunks))*chunkBytes > maxPooledBatchBytes {
		return
	}
	*b = responseBatch{buf: b.buf[:0], chunks: b.chunks[:0], releases: b.releases[:0], vectors: b.vectors[:0]}
	c.srv.batches.Put(b)
}
