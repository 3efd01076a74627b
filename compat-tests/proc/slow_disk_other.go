//go:build !linux

package proc

import (
	"errors"
	"os/exec"
)

func (*slowDisk) start(*exec.Cmd, <-chan struct{}) error { return errors.ErrUnsupported }
