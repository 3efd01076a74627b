//go:build !linux && !darwin

package testcontainers

import (
	"io/fs"
	"net"
)

// Nothing is known about other processes here, so what they leave behind stays.

func peerOf(net.Conn) int    { return 0 }
func hasExited(int) bool     { return false }
func isOwn(fs.DirEntry) bool { return false }
