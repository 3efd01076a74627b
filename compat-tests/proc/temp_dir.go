package proc

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	// minFreePercent is how much of a disk must be free for kbroker status to call a broker healthy.
	minFreePercent = 10
	// testBytes is the room for what a package's tests write.
	testBytes = 1 << 30
	// sharedMemory is a file system that Linux has beside the disks, and that every user may write to.
	sharedMemory = "/dev/shm"
)

// noRoom is set by Main if the tests' brokers have to use a disk that is nearly full.
var noRoom bool

// findRoom moves the temporary directory into memory if its disk is nearly full, and reports whether it has room then.
// A broker on such a disk is unhealthy, however little it stores.
func findRoom() bool {
	dir := cmp.Or(os.Getenv("GOTMPDIR"), os.TempDir()) // as testing.T.TempDir chooses
	if hasRoom(dir) {
		return true
	}
	if !runsPrograms(sharedMemory) || !hasRoom(sharedMemory) {
		return false
	}
	fmt.Fprintf(os.Stderr, "The disk of %s is nearly full, so temporary files go to %s.\n", dir, sharedMemory)
	return os.Setenv("TMPDIR", sharedMemory) == nil && os.Unsetenv("GOTMPDIR") == nil
}

// hasRoom reports whether the tests can write to dir without making it nearly full. If the size is unknown, brokers
// don't complain either.
func hasRoom(dir string) bool {
	total, free := vfs.OS().Usage(dir)
	return total <= 0 || free-testBytes > total/100*minFreePercent
}

// runsPrograms reports whether a program can be written to dir and run there. Some systems mount it with noexec.
func runsPrograms(dir string) bool {
	probe, err := os.MkdirTemp(dir, "kbroker")
	if err != nil {
		return false
	}
	defer os.RemoveAll(probe) //nolint:errcheck // it is tiny
	program := filepath.Join(probe, "true")
	if err := os.WriteFile(program, []byte("#!/bin/sh\n"), 0o700); err != nil {
		return false
	}
	return exec.CommandContext(context.Background(), program).Run() == nil
}

// SkipWithoutRoom skips a test that expects kbroker status to succeed, if Main has found no place for healthy brokers.
func SkipWithoutRoom(t testing.TB) {
	t.Helper()
	if noRoom {
		testkit.MissingPrivilege(t, "the disk of %s is nearly full, which kbroker status reports; set TMPDIR to another disk",
			os.TempDir())
	}
}
