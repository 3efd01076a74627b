//go:build !windows

package vfs

import "syscall"

// noSpaceCodes are the errors of a full file system and of an exhausted quota.
var noSpaceCodes = [...]syscall.Errno{syscall.ENOSPC, syscall.EDQUOT}

// noDirSyncCodes are the errors of fsync for a directory that can't be synced.
var noDirSyncCodes = [...]syscall.Errno{syscall.EINVAL, syscall.ENOTSUP, syscall.EOPNOTSUPP, syscall.ENOSYS}
