//go:build linux || darwin || freebsd

package vfs

import "golang.org/x/sys/unix"

func countInodes(name string) (counts inodeCounts, found bool) {
	var st unix.Statfs_t
	if err := unix.Statfs(name, &st); err != nil {
		return inodeCounts{}, false
	}
	free := uint64(max(st.Ffree, 0)) //nolint:unconvert // it is signed on FreeBSD
	return inodeCounts{total: st.Files, free: free, hasFreeBytes: st.Bavail > 0}, true
}
