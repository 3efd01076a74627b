//go:build !windows

package vfs

import "testing"

func canReplaceOpenFiles(*testing.T, FS, string) bool { return true }
