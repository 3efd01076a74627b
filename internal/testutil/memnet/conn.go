package memnet

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"
)

const (
	// maxUnread is how many bytes may be on their way in one direction. A writer with more of them waits.
	maxUnread = 256 << 10
	// maxKept is the size of the largest buffer that a connection keeps while it is empty.
	maxKept = 4 << 10
)

// conn is one end of a connection.
type conn struct {
	local, remote net.Addr
	in, out       *stream
	lingers       bool // false: Close is a Reset
	mu            sync.Mutex
}

// pair returns the two ends of a new connection.
func pair(dialer, listener netip.AddrPort) (near, far *conn) {
	there, back := newStream(), newStream()
	a, b := net.TCPAddrFromAddrPort(dialer), net.TCPAddrFromAddrPort(listener)
	return &conn{local: a, remote: b, in: back, out: there, lingers: true},
		&conn{local: b, remote: a, in: there, out: back, lingers: true}
}

// stream has the bytes on their way in one direction.
type stream struct {
	mu sync.Mutex
	// moved is signaled when bytes come or go, when the stream ends, and when a deadline passes.
	moved sync.Cond
	buf   []byte // buf[read:] are unread
	read  int
	// ended says that the writer has closed, left that the reader has, and reset that one of them dropped everything.
	ended, left, reset bool
	reader, writer     deadline
}

func newStream() *stream {
	s := &stream{}
	s.moved.L = &s.mu
	return s
}

// deadline is the time at which waiting ends.
type deadline struct {
	at    time.Time // zero: never
	timer *time.Timer
}

func (d *deadline) passed() bool { return !d.at.IsZero() && !time.Now().Before(d.at) }

// set changes a deadline of the stream and wakes whoever waits.
func (s *stream) set(d *deadline, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	d.at = at
	if d.timer != nil {
		d.timer.Stop()
	}
	s.moved.Broadcast()
	if at.IsZero() || d.passed() {
		return
	}
	if d.timer != nil {
		d.timer.Reset(time.Until(at))
		return
	}
	d.timer = time.AfterFunc(time.Until(at), func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.moved.Broadcast()
	})
}

// Read reads what has arrived, and waits if that is nothing.
func (c *conn) Read(p []byte) (int, error) {
	s := c.in
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		switch {
		case s.left:
			return 0, net.ErrClosed
		case s.reset:
			return 0, c.failed("read", syscall.ECONNRESET)
		case s.reader.passed():
			return 0, c.failed("read", os.ErrDeadlineExceeded)
		case len(p) == 0:
			return 0, nil
		case s.read < len(s.buf):
			n := copy(p, s.buf[s.read:])
			s.read += n
			if s.read == len(s.buf) {
				s.buf, s.read = s.buf[:0], 0
				if cap(s.buf) > maxKept {
					s.buf = nil
				}
			}
			s.moved.Broadcast()
			return n, nil
		case s.ended:
			return 0, io.EOF
		}
		s.moved.Wait()
	}
}

// Write waits until all bytes are on their way.
func (c *conn) Write(p []byte) (n int, err error) {
	s := c.out
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		switch {
		case s.ended:
			return n, net.ErrClosed
		case s.reset:
			return n, c.failed("write", syscall.ECONNRESET)
		case s.left:
			return n, c.failed("write", syscall.EPIPE)
		case s.writer.passed():
			return n, c.failed("write", os.ErrDeadlineExceeded)
		case len(p) == 0:
			return n, nil
		}
		if room := maxUnread - (len(s.buf) - s.read); room > 0 {
			if s.read > 0 && len(s.buf)+min(room, len(p)) > cap(s.buf) {
				s.buf, s.read = s.buf[:copy(s.buf, s.buf[s.read:])], 0
			}
			sent := min(room, len(p))
			s.buf = append(s.buf, p[:sent]...)
			n, p = n+sent, p[sent:]
			s.moved.Broadcast()
			continue
		}
		s.moved.Wait()
	}
}

func (c *conn) failed(op string, err error) error {
	if errno := syscall.Errno(0); errors.As(err, &errno) {
		err = os.NewSyscallError(op, errno)
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.local, Addr: c.remote, Err: err}
}

// Close ends the connection. The other side still reads what was written.
func (c *conn) Close() error {
	c.mu.Lock()
	lingers := c.lingers
	c.mu.Unlock()
	return c.end(!lingers)
}

// Reset ends the connection and drops what the other side hasn't read.
func (c *conn) Reset() { _ = c.end(true) }

func (c *conn) end(reset bool) error {
	c.out.mu.Lock()
	again := c.out.ended
	c.out.ended = true
	c.out.stop(&c.out.writer, reset && !again)
	c.out.mu.Unlock()
	c.in.mu.Lock()
	c.in.left, c.in.buf, c.in.read = true, nil, 0
	c.in.stop(&c.in.reader, reset && !again)
	c.in.mu.Unlock()
	if again {
		return net.ErrClosed
	}
	return nil
}

// stop ends one side's part in a stream. s.mu is held.
func (s *stream) stop(d *deadline, reset bool) {
	s.reset = s.reset || reset
	if d.timer != nil {
		d.timer.Stop()
	}
	s.moved.Broadcast()
}

// SetLinger makes Close reset the connection if seconds is 0, as net.TCPConn.SetLinger does.
func (c *conn) SetLinger(seconds int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lingers = seconds != 0
	return nil
}

// LocalAddr and RemoteAddr return the two ends as a *net.TCPAddr.
func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.remote }

// SetDeadline sets both deadlines.
func (c *conn) SetDeadline(t time.Time) error {
	_ = c.SetReadDeadline(t)
	return c.SetWriteDeadline(t)
}

// SetReadDeadline ends reads that wait at that time. Zero: they may wait for ever.
func (c *conn) SetReadDeadline(t time.Time) error {
	c.in.set(&c.in.reader, t)
	return nil
}

// SetWriteDeadline is the same for writes.
func (c *conn) SetWriteDeadline(t time.Time) error {
	c.out.set(&c.out.writer, t)
	return nil
}
