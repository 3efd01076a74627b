//go:build !portable

package wire

import (
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"syscall"

	"github.com/kbroker/kbroker/internal/base/yield"
	"github.com/kbroker/kbroker/storage/vfs"
	"golang.org/x/sys/unix"
)

// attachSocket enables direct reads and writes on the file descriptor of a TCP connection.
func (c *Conn) attachSocket() {
	tc, ok := c.nc.(*net.TCPConn)
	if !ok {
		return
	}
	raw, err := tc.SyscallConn()
	if err != nil {
		return
	}
	c.raw, c.readFn, c.writeFn = raw, c.readable, c.writable
}

// readable reads and handles the available input, and returns true if reading must stop. It is the callback of
// RawConn.Read, which calls it again whenever new input arrives, without missing any.
//
// On a busy connection, readable returns after a short read, instead of reading again until it gets EAGAIN. That saves
// a tenth of the cost of a small request. Other connections do read again, because the shortcut has a drawback: if the
// peer closes right after sending, the close isn't noticed until the periodic timeout check (sweep.go) wakes the
// reader.
func (c *Conn) readable(fd uintptr) bool {
	for {
		space, err := c.readSpace()
		if err != nil {
			c.readErr = err
			return true
		}
		n, err := syscall.Read(int(fd), space)
		switch {
		case n > 0:
			full := n == len(space)
			if !c.onBytesRead(n, full) {
				return true
			}
			c.in.reads++
			if c.in.reads > busyReads && !full && c.in.r == c.in.w {
				c.releaseEmptyBuffer()
				return false
			}
		case n == 0 && err == nil:
			c.readErr = io.EOF
			return true
		case errors.Is(err, syscall.EAGAIN):
			c.releaseEmptyBuffer()
			return false
		case errors.Is(err, syscall.EINTR):
		default:
			c.readErr = os.NewSyscallError("read", err)
			return true
		}
	}
}

// write sends a batch of responses. If wait is false and the socket's buffer is full, it returns false and no error.
func (c *Conn) write(b *responseBatch, wait bool) (done bool, err error) {
	if c.raw == nil {
		return true, c.writePlain(b)
	}
	b.addBufferedChunk()
	c.writeBatch, c.writeWaits, c.writeErr = b, wait, nil
	err = c.raw.Write(c.writeFn)
	c.writeBatch = nil
	if err == nil {
		err = c.writeErr
	}
	if c.writeSince.Load() != 0 {
		c.writeSince.Store(0)
	}
	if err == nil && b.sent < len(b.chunks) {
		return false, nil
	}
	return true, err
}

func (c *Conn) writable(fd uintptr) bool {
	b := c.writeBatch
	if b.needsCork() {
		// sendfile has no MSG_MORE. Without the cork, the few bytes that follow the records would be a TCP segment of their
		// own, and the peer would be woken twice. If the option can't be set, only that saving is lost.
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_CORK, 1)
		defer func() { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_CORK, 0) }()
	}
	progress := false
	for b.sent < len(b.chunks) {
		if b.bulk {
			c.srv.giveWay()
		}
		n, err := b.sendSome(int(fd))
		if n > 0 {
			progress = true
			b.advance(n)
		}
		switch {
		case err == nil, errors.Is(err, syscall.EINTR):
		case errors.Is(err, syscall.EAGAIN):
			if !c.writeWaits {
				return true
			}
			if progress || c.writeSince.Load() == 0 {
				c.writeSince.Store(c.srv.nanos())
			}
			return false
		default:
			c.writeErr = os.NewSyscallError("write", err)
			return true
		}
	}
	return true
}

// needsSendfile reports whether a chunk is a file range that is too large to be read into memory.
func needsSendfile(c vfs.Chunk) bool { return c.Bytes == nil && c.N > smallFileBytes }

// maxCorkedBytes is the size of the largest write that is corked. Corking made fetches of 1 MB a tenth more expensive.
const maxCorkedBytes = 128 << 10

// needsCork reports whether the unsent chunks are small in total, and one of them other than the last needs sendfile.
func (b *responseBatch) needsCork() bool {
	unsent, bytes := b.chunks[b.sent:], int64(0)
	for _, c := range unsent {
		bytes += c.Len()
		if bytes > maxCorkedBytes {
			return false
		}
	}
	return len(unsent) > 1 && slices.ContainsFunc(unsent[:len(unsent)-1], needsSendfile)
}

// maxVectors is the maximum number of memory chunks per system call.
const maxVectors = 64

// sendSome sends the next chunks of the responses with one system call, and returns how many bytes it sent.
func (b *responseBatch) sendSome(fd int) (int, error) {
	if run := b.chunks[b.sent]; needsSendfile(run) {
		off := run.Off
		n, err := unix.Sendfile(fd, int(run.File.Fd()), &off, int(min(run.N, 1<<30)))
		if n == 0 && err == nil {
			err = unix.EIO // sendfile found no bytes, so the file must have been truncated
		}
		if errors.Is(err, unix.EIO) {
			run.ReportUnreadable()
		}
		return n, err
	}
	vectors := b.vectors[:0]
	pieceLeft := yield.EveryBytes
	i := b.sent
	for ; i < len(b.chunks) && len(vectors) < maxVectors; i++ {
		run := &b.chunks[i]
		if needsSendfile(*run) {
			break
		}
		if run.Bytes == nil {
			if err := b.load(run); err != nil {
				return 0, unix.EIO
			}
		}
		if b.bulk && len(run.Bytes) > pieceLeft {
			vectors = append(vectors, run.Bytes[:pieceLeft])
			break
		}
		vectors = append(vectors, run.Bytes)
		pieceLeft -= len(run.Bytes)
	}
	b.vectors = vectors
	flags := 0
	if i < len(b.chunks) {
		flags = unix.MSG_MORE
	}
	switch {
	case len(vectors) == 1 && flags == 0:
		return syscall.Write(fd, vectors[0])
	case flags == 0:
		return unix.Writev(fd, vectors)
	default:
		return unix.SendmsgBuffers(fd, vectors, nil, nil, flags)
	}
}

// socket returns the connection's file descriptor for querying its state, or nil if it has none.
func (c *Conn) socket() syscall.RawConn {
	if c.raw != nil {
		return c.raw
	}
	if s, encrypted := c.nc.(*secureConn); encrypted {
		if tcp, ok := s.Conn.(*net.TCPConn); ok {
			if raw, err := tcp.SyscallConn(); err == nil {
				return raw
			}
		}
	}
	return nil
}

// peerDisconnected reports whether the peer has closed the connection, even if there are still bytes to read.
func (c *Conn) peerDisconnected() bool {
	socket := c.socket()
	if socket == nil {
		return false
	}
	const closeWait, closed = 8, 7
	gone := false
	_ = socket.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		gone = err == nil && (info.State == closeWait || info.State == closed)
	})
	return gone
}

// hasUnreadInput reports whether the socket has unread input. If so, the connection is waiting for the server to read,
// and the peer must not be disconnected as stalled.
func (c *Conn) hasUnreadInput() bool {
	socket := c.socket()
	if socket == nil {
		return false
	}
	n := 0
	_ = socket.Control(func(fd uintptr) { n, _ = unix.IoctlGetInt(int(fd), unix.SIOCINQ) })
	return n > 0
}
