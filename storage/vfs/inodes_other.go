//go:build !linux && !darwin && !freebsd

package vfs

func countInodes(string) (total, free uint64) { return 0, 0 }
