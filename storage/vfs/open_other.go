//go:build (!linux || portable) && !windows

package vfs

import "os"

func openFile(name string, flag int) (*os.File, error) { return os.OpenFile(name, flag, filePerm) }
