//go:build !linux && !darwin && !freebsd

package vfs

func countInodes(string) (counts inodeCounts, found bool) { return inodeCounts{}, false }
