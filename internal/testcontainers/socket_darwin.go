package testcontainers

import "golang.org/x/sys/unix"

const peerLevel, peerOption = unix.SOL_LOCAL, unix.LOCAL_PEERPID
