package vfs

import (
	"syscall"

	"golang.org/x/sys/windows"
)

// unreadableCodes are the errors of a bad sector. Windows never returns EIO, but tests inject it.
var unreadableCodes = [...]syscall.Errno{syscall.EIO, windows.ERROR_CRC, windows.ERROR_SECTOR_NOT_FOUND,
	windows.ERROR_READ_FAULT, windows.ERROR_IO_DEVICE}
