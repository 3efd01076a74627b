//go:build unix

package vfs

import (
	"errors"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

const sharesFlush = runtime.GOOS == "darwin"

// syncTogether calls fsync for each file, and then os.File.Sync for one file of each device. On macOS the latter is
// F_FULLFSYNC, and fcntl(2) guarantees that it persists all data that was fsynced on the same device before.
func syncTogether(names []string) error {
	onDevice := map[uint64]string{}
	for _, name := range names {
		device, err := writeToDrive(name)
		if err != nil {
			return syncFailed(name, err)
		}
		if onDevice[device] == "" {
			onDevice[device] = name
		}
	}
	for _, name := range onDevice {
		if err := syncDir(name); err != nil { // it works for files too
			return syncFailed(name, err)
		}
	}
	return nil
}

// writeToDrive calls fsync for a file or directory, and returns the ID of its device.
func writeToDrive(name string) (device uint64, err error) {
	f, err := os.Open(name)
	if err != nil {
		return 0, err
	}
	defer func() { _ = f.Close() }()
	var stat unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &stat); err != nil {
		return 0, err
	}
	for err = unix.EINTR; errors.Is(err, unix.EINTR); {
		err = unix.Fsync(int(f.Fd()))
	}
	if stat.Mode&unix.S_IFMT == unix.S_IFDIR {
		err = ignoreUnsupportedDirSync(err)
	}
	return uint64(stat.Dev), err //nolint:unconvert // its type differs from system to system
}
