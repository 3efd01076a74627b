package wire

import (
	"net"
	"sync"
)

const (
	// readAheadBytes is how much encrypted input a busy connection reads with one system call. tls.Conn by itself reads
	// little more than one record.
	readAheadBytes = 128 << 10
	// busyReadBytes is the size of a read after which a connection counts as busy. Others wait for input without a
	// read-ahead buffer, so that thousands of quiet clients use no memory for it.
	busyReadBytes = 8 << 10
)

var readAheadBuffers = sync.Pool{New: func() any { return new([readAheadBytes]byte) }}

// readAhead is the connection that a tls.Conn reads from. Only the connection's reader may call Read.
type readAhead struct {
	net.Conn
	// bufferedOnly makes Read return errNotBuffered instead of reading from the connection.
	bufferedOnly bool
	busy         bool
	buffer       *[readAheadBytes]byte // nil if unread is empty
	unread       []byte
}

// errNotBuffered is a temporary net.Error, after which a tls.Conn keeps its incomplete record and remains usable.
type errNotBuffered struct{}

func (errNotBuffered) Error() string   { return "no buffered input" }
func (errNotBuffered) Timeout() bool   { return false }
func (errNotBuffered) Temporary() bool { return true }

func (r *readAhead) Read(p []byte) (n int, err error) {
	if len(r.unread) == 0 {
		if r.bufferedOnly {
			return 0, errNotBuffered{}
		}
		if !r.busy {
			n, err = r.Conn.Read(p)
			r.busy = n >= busyReadBytes
			return n, err
		}
		r.buffer = readAheadBuffers.Get().(*[readAheadBytes]byte)
		n, err = r.Conn.Read(r.buffer[:])
		r.busy = n >= busyReadBytes
		r.unread = r.buffer[:n]
		if n > 0 {
			err = nil // the next read reports it again
		}
	}
	n = copy(p, r.unread)
	r.unread = r.unread[n:]
	if len(r.unread) == 0 {
		readAheadBuffers.Put(r.buffer)
		r.buffer = nil
		r.unread = nil
	}
	return n, err
}
