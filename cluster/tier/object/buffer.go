package object

import (
	"runtime"
	"sync/atomic"

	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	// minMappedBytes is the size from which a buffer is allocated outside the Go heap.
	minMappedBytes = 256 << 10
	// maxSpareBuffers is how many block buffers are kept for reuse. A few are enough, because a buffer is usually freed by
	// an eviction just before the next download needs one.
	maxSpareBuffers = 2
)

// Buffer is memory for an object or a block. Large buffers are allocated outside the Go heap. The garbage collector
// lets the heap grow to twice its live size, so on the heap, the cache and the uploads would use twice as much memory.
type Buffer struct {
	// Bytes must not be accessed after Free.
	Bytes   []byte
	mapped  bool
	cleanup runtime.Cleanup
}

// NewBuffer returns a buffer of the given size. The caller must call Free.
func NewBuffer(size int64) *Buffer {
	if size >= minMappedBytes {
		if memory := mapMemory(int(size)); memory != nil {
			b := &Buffer{Bytes: memory, mapped: true}
			b.cleanup = runtime.AddCleanup(b, unmapMemory, memory) // in case a panic skips Free
			return b
		}
	}
	return &Buffer{Bytes: make([]byte, size)}
}

// Free releases the buffer's memory.
func (b *Buffer) Free() {
	if b.mapped {
		b.cleanup.Stop()
		unmapMemory(b.Bytes)
	}
	b.Bytes, b.mapped = nil, false
}

// bufferPool holds unused buffers of maxBlockBytes. Reusing one avoids a thousand page faults per download.
type bufferPool chan *Buffer

// bufferBytes returns the size of the buffer for a block. Most blocks are almost maxBlockBytes, and are rounded up so
// that their buffers are interchangeable.
func bufferBytes(blockBytes int64) int64 {
	if blockBytes > maxBlockBytes/2 {
		return max(blockBytes, maxBlockBytes)
	}
	return blockBytes
}

// get returns a buffer for a block, with one reference. Its contents are undefined.
func (p bufferPool) get(blockBytes int64) *sharedBuffer {
	size := bufferBytes(blockBytes)
	b := &sharedBuffer{pool: p, identity: vfs.SharedBuffer{Size: size}}
	b.refs.Store(1)
	if size == maxBlockBytes {
		select {
		case b.Buffer = <-p:
			return b
		default:
		}
	}
	b.Buffer = NewBuffer(size)
	return b
}

func (p bufferPool) put(b *Buffer) {
	if len(b.Bytes) == maxBlockBytes {
		select {
		case p <- b:
			return
		default:
		}
	}
	b.Free()
}

// drain frees all unused buffers.
func (p bufferPool) drain() {
	for {
		select {
		case b := <-p:
			b.Free()
		default:
			return
		}
	}
}

// sharedBuffer is a reference-counted buffer. The cache holds one reference to a block's buffer, and so does each read
// of the block that hasn't been released.
type sharedBuffer struct {
	*Buffer
	pool bufferPool
	refs atomic.Int32
	// identity lets the holders of read results count the buffer, which outlives its eviction while they hold it.
	identity vfs.SharedBuffer
}

func (b *sharedBuffer) retain() { b.refs.Add(1) }

func (b *sharedBuffer) release() {
	if b.refs.Add(-1) == 0 {
		b.pool.put(b.Buffer)
	}
}

// references are the buffers that the result of one read points into.
type references []*sharedBuffer

func (r *references) add(b *sharedBuffer) {
	b.retain()
	*r = append(*r, b)
}

func (r *references) release() {
	for _, b := range *r {
		b.release()
	}
	*r = nil
}
