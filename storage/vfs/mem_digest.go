package vfs

import (
	"encoding/binary"
	"hash/crc32"
	"hash/crc64"
	"sync"
)

// Digest summarizes the modifying operations of in-memory file systems, in order: their kinds, names, positions,
// lengths and bytes. A change that only restructures code leaves the digest of a deterministic run as it was. The zero
// value is ready to use, and is safe for concurrent use.
type Digest struct {
	mu  sync.Mutex
	sum uint64
}

// Sum returns the digest of the operations so far.
func (d *Digest) Sum() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.sum
}

// add records an operation that is attempted. d may be nil.
func (d *Digest) add(op Op, written []byte) {
	if d == nil {
		return
	}
	described := append([]byte{byte(op.Kind)}, op.Name+"\x00"+op.To+"\x00"...)
	described = binary.AppendVarint(described, op.Off)
	described = binary.AppendVarint(described, op.Len)
	described = binary.BigEndian.AppendUint32(described, crc32.ChecksumIEEE(written))

	d.mu.Lock()
	defer d.mu.Unlock()
	d.sum = crc64.Update(d.sum, crc64.MakeTable(crc64.ECMA), described)
}
