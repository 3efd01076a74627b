package testcontainers

import "golang.org/x/sys/unix"

// The value of this socket option begins with the peer's process ID.
const peerLevel, peerOption = unix.SOL_SOCKET, unix.SO_PEERCRED
