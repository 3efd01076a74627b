//go:build !linux && !darwin && !freebsd && !windows

package vfs

import (
	"errors"
	"os"
)

func syncData(f *os.File) error { return f.Sync() }

// lockFile always fails: it is better to reject a data directory than to let two brokers open it.
func lockFile(*os.File) error { return errors.ErrUnsupported }

func probeLock(*os.File) error { return errors.ErrUnsupported }

func usage(string) (total, free int64) { return -1, -1 }
