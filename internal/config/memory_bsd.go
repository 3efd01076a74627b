//go:build darwin || freebsd

package config

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// systemMemory returns the machine's memory in bytes, or 0 if it is unknown.
func systemMemory() (limit int64, contained bool) {
	name := "hw.physmem"
	if runtime.GOOS == "darwin" {
		name = "hw.memsize" // hw.physmem has only 32 bits on macOS
	}
	bytes, err := unix.SysctlUint64(name)
	if err != nil {
		return 0, false
	}
	return int64(bytes), false
}
