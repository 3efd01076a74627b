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
