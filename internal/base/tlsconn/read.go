package tlsconn

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"net"
)

// headerBytes is the size of a TLS record's header, whose last two bytes are the length of the rest.
const headerBytes = 5

// recordReader is the connection that a tls.Conn reads from. By itself, a tls.Conn reads little more than one record
// per system call and returns one record at a time, so pipelined requests couldn't share a write to the log or a write
// of their responses. Only the connection's reader may use a recordReader.
type recordReader struct {
	net.Conn
	// decrypting makes Read return the bytes of unread instead of reading from the connection.
	decrypting bool
	unread     []byte
	// partialBytes is how much of an incomplete record the tls.Conn holds, and header is that record's header.
	partialBytes int
	header       [headerBytes]byte
	// filled reports whether the last read from the connection filled its buffer, so that more input is likely waiting.
	filled bool
}

// noInputError is a temporary net.Error, after which a tls.Conn keeps its incomplete record and remains usable.
type noInputError struct{}

func (noInputError) Error() string   { return "all input has been decrypted" }
func (noInputError) Timeout() bool   { return false }
func (noInputError) Temporary() bool { return true }

// readDecrypted waits for one record, and returns it together with all others that have arrived and fit in p.
//
// The encrypted bytes are read into p itself, so a connection needs no memory beyond its budgeted buffer. A record
// shrinks when it is decrypted, so the plaintext never overtakes the unread bytes, as long as they leave room for the
// incomplete record that the session already holds.
func (r *recordReader) readDecrypted(session *tls.Conn, p []byte) (int, error) {
	for {
		if n, err := r.decrypt(session, p); n > 0 || err != nil {
			return n, err
		}
		if len(p) < r.recordBytes() {
			return session.Read(p) // the session buffers what doesn't fit
		}
		space := p[r.partialBytes:]
		n, err := r.Conn.Read(space)
		if n == 0 {
			return 0, err
		}
		r.unread = space[:n]
		r.filled = n == len(space)
	}
}

// decrypt fills p from the complete records in the session and in unread, without waiting for input.
func (r *recordReader) decrypt(session *tls.Conn, p []byte) (n int, err error) {
	r.decrypting = true
	for err == nil && n < len(p) {
		var more int
		more, err = session.Read(p[n:])
		n += more
	}
	r.decrypting = false
	r.unread = nil // even an empty slice would keep the caller's buffer alive
	if errors.Is(err, noInputError{}) {
		return n, nil
	}
	return n, err
}

// Read passes encrypted bytes to the tls.Conn.
func (r *recordReader) Read(p []byte) (int, error) {
	if !r.decrypting {
		n, err := r.Conn.Read(p)
		for rest := p[:n]; len(rest) > 0; {
			rest = rest[r.advance(rest):]
		}
		return n, err
	}
	if len(r.unread) == 0 {
		return 0, noInputError{}
	}
	// Stop at the record's end, or the tls.Conn would have to move the start of the next record within its buffer.
	n := r.advance(r.unread[:min(len(p), len(r.unread))])
	copy(p, r.unread[:n])
	r.unread = r.unread[n:]
	return n, nil
}

// advance counts the bytes at the start of input that belong to the current record, and returns their number.
func (r *recordReader) advance(input []byte) int {
	before := r.partialBytes
	if before < headerBytes {
		r.partialBytes += copy(r.header[before:], input)
	}
	size := r.recordBytes()
	n := min(len(input), size-before)
	r.partialBytes = (before + n) % size
	return n
}

// recordBytes returns the size of the current record, or of a header while the size is unknown.
func (r *recordReader) recordBytes() int {
	if r.partialBytes < headerBytes {
		return headerBytes
	}
	return headerBytes + int(binary.BigEndian.Uint16(r.header[headerBytes-2:]))
}
