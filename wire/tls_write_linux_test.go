//go:build !portable

package wire

import (
	"testing"

	"golang.org/x/sys/unix"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestTLS_a_paused_peer_holds_no_large_write_and_gets_its_response(t *testing.T) {
	b := serveBacklog(t, 32<<20) // more than the buffers of both sockets
	c := b.server.dialTLS()
	id := c.send(4, metadata())
	eventually(t, "the socket takes no more bytes", func() bool {
		conn := b.conn.Load()
		return conn != nil && !isWritable(t, conn)
	})
	awaitCount(t, "large writes while the peer doesn't read", b.server.largeWrites.Load, 0)
	b.wantRecords(c, id)
}

// isWritable reports whether awaitSendSpace would return. A socket can have room for a large write although it doesn't,
// because the system wakes a writer only once a third of the buffer is free.
func isWritable(t *testing.T, c *Conn) (writable bool) {
	testkit.Check(t, c.socket().Control(func(fd uintptr) {
		ready, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}, 0)
		writable = ready > 0 || err != nil
	}))
	return writable
}
