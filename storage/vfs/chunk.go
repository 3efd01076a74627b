package vfs

import (
	"io"
	"os"
)

// Chunk is a range of bytes to be sent. The bytes are in Bytes or, if Bytes is nil, are the N bytes of File that start
// at Off.
type Chunk struct {
	Bytes []byte
	// Buffer, if set, is memory that can't be freed while the chunk is in use, because Bytes is a part of it.
	Buffer *SharedBuffer
	File   ChunkFile
	Off    int64
	N      int64
}

// Len returns the chunk's length in bytes.
func (c Chunk) Len() int64 {
	if c.Bytes != nil {
		return int64(len(c.Bytes))
	}
	return c.N
}

// SharedBuffer identifies memory that several chunks may point into, so that it can be counted once.
type SharedBuffer struct {
	Size int64 // in bytes
}

// ChunkFile is the file of a Chunk. It need not be open between two calls.
type ChunkFile interface {
	io.ReaderAt
	// WithOpen calls use with the open file, and returns its error. use must not wait for a peer.
	WithOpen(use func(*os.File) error) error
}

// OpenChunkFile is a ChunkFile that stays open.
type OpenChunkFile struct{ *os.File }

// WithOpen implements ChunkFile.
func (f OpenChunkFile) WithOpen(use func(*os.File) error) error { return use(f.File) }

// ChunkList is the concatenation of chunks.
type ChunkList []Chunk

// AppendRange appends to dst references to the list's bytes from pos up to end. dst may be l[:0].
func (l ChunkList) AppendRange(dst []Chunk, pos, end int64) []Chunk {
	for _, c := range l {
		size := c.Len()
		if from, to := max(pos, 0), min(end, size); from < to {
			dst = append(dst, c.slice(from, to))
		}
		pos -= size
		end -= size
	}
	return dst
}

func (c Chunk) slice(from, to int64) Chunk {
	if c.Bytes != nil {
		return Chunk{Bytes: c.Bytes[from:to], Buffer: c.Buffer}
	}
	return Chunk{File: c.File, Off: c.Off + from, N: to - from}
}

// Name implements Readable.
func (ChunkList) Name() string { return "a read result" }

// ReadAt implements Readable.
func (l ChunkList) ReadAt(p []byte, off int64) (n int, err error) {
	var few [2]Chunk // a fixed-size array avoids a heap allocation
	for _, c := range l.AppendRange(few[:0], off, off+int64(len(p))) {
		part := p[n : n+int(c.Len())]
		if c.Bytes != nil {
			copy(part, c.Bytes)
		} else if got, err := c.File.ReadAt(part, c.Off); got < len(part) {
			return n + got, err
		}
		n += len(part)
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}
