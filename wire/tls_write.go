package wire

import (
	"sync"

	"github.com/kbroker/kbroker/internal/base/tlsconn"
)

// writeEncrypted sends responses in full-size TLS records, several records per system call.
func (c *Conn) writeEncrypted(b *responseBatch) error {
	defer c.writeSince.Store(0)
	for b.sent < len(b.chunks) {
		c.writeSince.Store(c.srv.nanos())
		write := c.writeSmall
		if c.takeLargeWrite(b) {
			write = c.writeLarge
		}
		if err := write(b); err != nil {
			return err
		}
	}
	return nil
}

// writeSmall sends up to tlsWriteBytes of the chunks with one system call.
func (c *Conn) writeSmall(b *responseBatch) error {
	// Wait for a slow peer before taking buffers, because thousands of connections may be waiting.
	if b.exceeds(tlsRecordBytes) {
		if err := c.awaitSendSpace(); err != nil {
			return err
		}
	}
	return c.writeNext(b)
}

const (
	// largeWriteSpace is the room that a large write needs in the socket's buffer, which also holds the system's
	// bookkeeping.
	largeWriteSpace = 2 * tlsconn.BatchBytes
	// maxLargeWrites is how many connections may hold a buffer of tlsconn.BatchBytes. A system that is short of memory for
	// sockets, or has a low tcp_notsent_lowat, can make a write wait although the socket's buffer has room.
	maxLargeWrites = 16
)

// takeLargeWrite reports whether writeLarge must be called. That saves system calls, and wakes the peer less often. A
// slow peer gets small writes, so that it holds little memory while it waits.
func (c *Conn) takeLargeWrite(b *responseBatch) bool {
	if !b.exceeds(tlsWriteBytes) || c.sendSpace() < largeWriteSpace {
		return false
	}
	if c.srv.largeWrites.Add(1) > maxLargeWrites {
		c.srv.largeWrites.Add(-1)
		return false
	}
	return true
}

// writeLarge sends up to tlsconn.BatchBytes of the chunks with one system call.
func (c *Conn) writeLarge(b *responseBatch) error {
	defer c.srv.largeWrites.Add(-1)
	return c.nc.(*secureConn).session.Load().Batch(func() (err error) {
		for n := 0; n < tlsconn.BatchBytes && b.sent < len(b.chunks) && err == nil; n += tlsWriteBytes {
			err = c.writeNext(b)
		}
		return err
	})
}

// exceeds reports whether more than n bytes of the chunks are unsent.
func (b *responseBatch) exceeds(n int64) bool {
	for i := b.sent; i < len(b.chunks) && n >= 0; i++ {
		n -= b.chunks[i].Len()
	}
	return n < 0
}

// writeNext writes up to tlsWriteBytes of the chunks.
func (c *Conn) writeNext(b *responseBatch) error {
	// Data that fills whole TLS records is written directly, without being copied into a buffer.
	if p := b.chunks[b.sent].Bytes; len(p) >= tlsRecordBytes {
		direct := min(len(p)/tlsRecordBytes*tlsRecordBytes, tlsWriteBytes)
		b.advance(direct)
		return c.writeRecords(b, p[:direct])
	}

	out := responseBuffers.Get().(*[tlsWriteBytes]byte)
	defer responseBuffers.Put(out)
	used := 0 // bytes in out
	for b.sent < len(b.chunks) && used < tlsWriteBytes {
		chunk, free := &b.chunks[b.sent], out[used:]
		if fillsRecord := len(chunk.Bytes) >= tlsRecordBytes; fillsRecord {
			// Copy only enough to fill the current TLS record. The following records are written directly.
			if used%tlsRecordBytes == 0 {
				break
			}
			free = free[:tlsRecordBytes-used%tlsRecordBytes]
		}

		free = free[:min(int64(len(free)), chunk.Len())]
		if chunk.Bytes != nil {
			copy(free, chunk.Bytes)
		} else if err := readChunk(free, chunk); err != nil {
			return err
		}
		b.advance(len(free))
		used += len(free)
	}
	return c.writeRecords(b, out[:used])
}

// writeRecords encrypts p, which is a part of b, and writes its TLS records together.
func (c *Conn) writeRecords(b *responseBatch, p []byte) error {
	if b.bulk {
		c.srv.giveWay()
	}
	_, err := c.nc.Write(p)
	return err
}

// tlsWriteBytes is the number of response bytes that are encrypted at a time.
const tlsWriteBytes = tlsconn.WriteBytes

// responseBuffers pools the buffers in which responses are assembled. An idle connection holds none.
var responseBuffers = sync.Pool{New: func() any { return new([tlsWriteBytes]byte) }}
