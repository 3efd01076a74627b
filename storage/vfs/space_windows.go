package vfs

import (
	"syscall"

	"golang.org/x/sys/windows"
)

// noSpaceCodes are the errors of a full volume and of an exhausted quota. Windows never returns ENOSPC or EDQUOT, but
// tests inject them.
var noSpaceCodes = [...]syscall.Errno{syscall.ENOSPC, syscall.EDQUOT, windows.ERROR_DISK_FULL,
	windows.ERROR_HANDLE_DISK_FULL, windows.ERROR_DISK_QUOTA_EXCEEDED}

// noDirSyncCodes are the errors of file systems that can't flush directories. Tests use EINVAL and ENOTSUP.
var noDirSyncCodes = [...]syscall.Errno{syscall.EINVAL, syscall.ENOTSUP, windows.ERROR_ACCESS_DENIED,
	windows.ERROR_INVALID_FUNCTION, windows.ERROR_NOT_SUPPORTED, windows.ERROR_INVALID_PARAMETER}
