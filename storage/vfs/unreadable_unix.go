//go:build !windows

package vfs

import "syscall"

// unreadableCodes are the errors of a bad sector, and of a wrong checksum in the file system.
var unreadableCodes = [...]syscall.Errno{syscall.EIO, syscall.EBADMSG}
