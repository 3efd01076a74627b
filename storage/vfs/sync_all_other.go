//go:build !linux || portable

package vfs

import "io"

func syncFileSystem(io.Closer) bool { return false }
