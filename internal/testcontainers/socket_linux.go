package testcontainers

import (
	"context"
	"net"
	"time"

	"golang.org/x/sys/unix"

	"github.com/kbroker/kbroker/internal/base/wake"
)

// The value of this socket option begins with the peer's process ID.
const peerLevel, peerOption = unix.SOL_SOCKET, unix.SO_PEERCRED

// readTimeout limits awaitRead, for a client that doesn't read before it writes.
const readTimeout = 5 * time.Second

// awaitRead waits until the peer of a Unix socket has read all that was sent.
func awaitRead(ctx context.Context, conn net.Conn) {
	raw, err := conn.(*net.UnixConn).SyscallConn()
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	for {
		unread := 0 // also after an error, which means that the connection is closed
		_ = raw.Control(func(fd uintptr) { unread, _ = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ) })
		if unread == 0 || !wake.Sleep(ctx, time.Millisecond) {
			return
		}
	}
}
