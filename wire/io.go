package wire

import (
	"fmt"
	"io"

	"github.com/kbroker/kbroker/internal/base/tlsconn"
	"github.com/kbroker/kbroker/storage/vfs"
)

// attach prepares a new connection's input and output.
func (c *Conn) attach() {
	s, encrypted := c.nc.(*secureConn)
	if !encrypted {
		c.attachSocket()
		return
	}
	s.conn = c
	// The periodic timeout check (sweep.go) interrupts the read of a connection that has become idle, unless the
	// connection is already marked as idle. Mark it now, so that a slow TLS handshake isn't interrupted.
	c.idle.Store(true)
}

// writePlain writes queued responses through net.Conn, without zero-copy. Files are read into a buffer first.
func (c *Conn) writePlain(b *responseBatch) error {
	b.addBufferedChunk()
	switch c.nc.(type) {
	case *secureConn, *tlsconn.Conn: // another broker's connection arrives after its handshake
		return c.writeEncrypted(b)
	}

	for _, chunk := range b.chunks[b.sent:] {
		var err error
		if chunk.Bytes != nil {
			err = c.writeAll(chunk.Bytes)
		} else {
			err = c.writeFileRange(chunk)
		}
		if err != nil {
			return err
		}
	}
	b.sent = len(b.chunks)
	return nil
}

// writeFileRange copies a file range to the connection.
func (c *Conn) writeFileRange(chunk vfs.Chunk) error {
	buffer := responseBuffers.Get().(*[tlsWriteBytes]byte)
	defer responseBuffers.Put(buffer)

	for chunk.N > 0 {
		p := buffer[:min(chunk.N, tlsWriteBytes)]
		if err := readChunk(p, &chunk); err != nil {
			return err
		}
		if err := c.writeAll(p); err != nil {
			return err
		}
		chunk.Off += int64(len(p))
		chunk.N -= int64(len(p))
	}
	return nil
}

// writeAll writes p in chunks. WriteTimeout applies to each chunk, because net.Conn doesn't report a write's progress.
func (c *Conn) writeAll(p []byte) error {
	defer c.writeSince.Store(0)
	for len(p) > 0 {
		c.writeSince.Store(c.srv.nanos())
		n, err := c.nc.Write(p[:min(len(p), maxPooledBatchBytes)])
		if err != nil {
			return err
		}
		if n == 0 {
			return io.ErrShortWrite
		}
		p = p[n:]
	}
	return nil
}

// readChunk fills p from the start of a file range.
func readChunk(p []byte, chunk *vfs.Chunk) error {
	if n, err := chunk.File.ReadAt(p, chunk.Off); n < len(p) {
		return fmt.Errorf("reading %d bytes from a log file for a response: %w", len(p), err)
	}
	return nil
}

// advance records that n bytes were sent.
func (b *responseBatch) advance(n int) {
	for n > 0 {
		chunk := &b.chunks[b.sent]
		if size := int(chunk.Len()); n >= size {
			n -= size
			b.sent++
			continue
		}

		// The chunk was sent in part, so trim it to the rest.
		if chunk.Bytes != nil {
			chunk.Bytes = chunk.Bytes[n:]
		} else {
			chunk.Off += int64(n)
			chunk.N -= int64(n)
		}
		return
	}
}

// pending estimates the number of response bytes that haven't been sent yet. It may be called on a nil receiver.
func (b *responseBatch) pending() int {
	if b == nil {
		return 0
	}
	return len(b.buf) + len(b.chunks)*copyBytes
}
