//go:build linux || darwin

package testcontainers

import (
	"io/fs"
	"net"
	"os"
	"syscall"
)

// peerOf returns the ID of the process that has connected to a Unix socket, or 0 if it is unknown.
func peerOf(conn net.Conn) (pid int) {
	if raw, err := conn.(*net.UnixConn).SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { pid, _ = syscall.GetsockoptInt(int(fd), peerLevel, peerOption) })
	}
	return pid
}

// hasExited reports whether a process is known to have exited.
func hasExited(pid int) bool { return pid > 0 && syscall.Kill(pid, 0) == syscall.ESRCH }

// isOwn reports whether a file is known to belong to this user.
func isOwn(entry fs.DirEntry) bool {
	info, err := entry.Info()
	return err == nil && int(info.Sys().(*syscall.Stat_t).Uid) == os.Geteuid()
}
