//go:build !portable

package wire

import (
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"sync"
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
	c.raw = raw
	c.readFn, c.writeFn = c.readable, c.writable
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
			busy := c.in.reads > busyReads
			if busy && !full && c.in.buffered() == 0 {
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

	c.writeBatch = b
	c.writeWaits = wait
	c.writeErr = nil
	err = c.raw.Write(c.writeFn) // calls c.writable
	c.writeBatch = nil
	if err == nil {
		err = c.writeErr
	}

	if c.writeSince.Load() != 0 {
		c.writeSince.Store(0)
	}
	if err != nil {
		return true, err
	}
	return b.sent == len(b.chunks), nil
}

// writable writes as much of c.writeBatch as the socket takes. It is the callback of RawConn.Write: if it returns
// false, it is called again when the socket has space.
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
			clear(b.vectors[:cap(b.vectors)])         // they point into a buffer of loadedRanges
			if progress || c.writeSince.Load() == 0 { // WriteTimeout counts from the peer's last progress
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
	if chunk := b.chunks[b.sent]; needsSendfile(chunk) {
		return sendFileRange(fd, chunk)
	}

	var loaded loadedRanges
	defer loaded.release()
	more, err := b.gatherVectors(&loaded)
	switch {
	case err != nil:
		return 0, err
	case more:
		return unix.SendmsgBuffers(fd, b.vectors, nil, nil, unix.MSG_MORE)
	case len(b.vectors) == 1:
		return syscall.Write(fd, b.vectors[0])
	default:
		return unix.Writev(fd, b.vectors)
	}
}

// sendFileRange sends the start of a file range with sendfile, and returns how many bytes it sent.
func sendFileRange(fd int, chunk vfs.Chunk) (n int, err error) {
	start, size := chunk.Off, int(min(chunk.N, 1<<30))
	err = chunk.File.WithOpen(func(f *os.File) (err error) {
		offset := start
		n, err = unix.Sendfile(fd, int(f.Fd()), &offset, size)
		wasTruncated := n == 0 && err == nil
		if wasTruncated || errors.Is(err, unix.EIO) {
			return &os.PathError{Op: "read", Path: f.Name(), Err: unix.EIO}
		}
		return err
	})
	return n, err
}

// loadedRanges holds small file ranges for one system call. What the socket doesn't take is read again for the next
// call, so a response that waits for its peer holds no records in memory.
type loadedRanges struct {
	buffer *[maxLoadedBytes]byte
	used   int64
}

// maxLoadedBytes is the maximum size of the file ranges in one system call.
const maxLoadedBytes = 16 * smallFileBytes

var loadBuffers = sync.Pool{New: func() any { return new([maxLoadedBytes]byte) }}

func (l *loadedRanges) fits(chunk *vfs.Chunk) bool {
	return chunk.Bytes != nil || l.used+chunk.N <= maxLoadedBytes
}

// bytesOf returns a chunk's bytes, which it reads if they are in a file.
func (l *loadedRanges) bytesOf(chunk *vfs.Chunk) ([]byte, error) {
	if chunk.Bytes != nil {
		return chunk.Bytes, nil
	}
	if l.buffer == nil {
		l.buffer = loadBuffers.Get().(*[maxLoadedBytes]byte)
	}
	p := l.buffer[l.used : l.used+chunk.N]
	l.used += chunk.N
	return p, readChunk(p, chunk)
}

func (l *loadedRanges) release() {
	if l.buffer != nil {
		loadBuffers.Put(l.buffer)
	}
}

// gatherVectors sets b.vectors to the next chunks that one system call can send from memory. It reads small file ranges
// into loaded for that. more reports whether further bytes follow the vectors.
func (b *responseBatch) gatherVectors(loaded *loadedRanges) (more bool, err error) {
	b.vectors = b.vectors[:0]
	bulkBytesLeft := yield.EveryBytes // a bulk response gives way to other connections after this many bytes
	for i := b.sent; i < len(b.chunks); i++ {
		chunk := &b.chunks[i]
		if len(b.vectors) == maxVectors || needsSendfile(*chunk) || !loaded.fits(chunk) {
			return true, nil
		}
		bytes, err := loaded.bytesOf(chunk)
		if err != nil {
			return false, err
		}

		if b.bulk && len(bytes) > bulkBytesLeft {
			b.vectors = append(b.vectors, bytes[:bulkBytesLeft])
			return true, nil
		}
		b.vectors = append(b.vectors, bytes)
		bulkBytesLeft -= len(bytes)
	}
	return false, nil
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

// awaitSendSpace waits until the socket has space for more bytes.
func (c *Conn) awaitSendSpace() error {
	socket := c.socket()
	if socket == nil {
		return nil
	}
	return socket.Write(func(fd uintptr) bool {
		ready, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}, 0)
		return ready > 0 || err != nil // the write reports any error
	})
}

// sendSpace returns how many bytes of the socket's buffer are free, or 0 if that is unknown.
func (c *Conn) sendSpace() (n int) {
	socket := c.socket()
	if socket == nil {
		return 0
	}
	_ = socket.Control(func(fd uintptr) {
		size, sizeErr := unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_SNDBUF)
		used, usedErr := unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
		if sizeErr == nil && usedErr == nil {
			n = size - used
		}
	})
	return n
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

// deliveredBytes returns how many bytes the peer's system has acknowledged, or 0 if that is unknown. Once the peer's
// buffer is full, it grows only as the peer reads.
func (c *Conn) deliveredBytes() (n int64) {
	socket := c.socket()
	if socket == nil {
		return 0
	}
	_ = socket.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			n = int64(info.Bytes_acked)
		}
	})
	return n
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
