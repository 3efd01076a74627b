//go:build linux || darwin || freebsd

package vfs

import "golang.org/x/sys/unix"

func countInodes(name string) (total, free uint64) {
	var st unix.Statfs_t
	if err := unix.Statfs(name, &st); err != nil {
		return 0, 0
	}
	return st.Files, uint64(max(st.Ffree, 0)) //nolint:unconvert // it is signed on FreeBSD
}
