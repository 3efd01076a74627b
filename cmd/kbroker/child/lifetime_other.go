//go:build !linux && !freebsd && !windows

package child

import "syscall"

// tieToParent does nothing, because this system can't signal a process when its parent is killed.
func tieToParent() (attributes *syscall.SysProcAttr, release func()) { return nil, func() {} }
