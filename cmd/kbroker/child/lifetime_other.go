//go:build !linux && !freebsd && !windows

package child

import "os/exec"

// tieToParent does nothing, because this system can't signal a process when its parent is killed.
func tieToParent(*exec.Cmd) (release func()) { return func() {} }
