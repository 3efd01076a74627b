//go:build !unix

package listen

// MaxOpenFiles returns the process's limit on open files. known is always false, because this system has no such limit.
func MaxOpenFiles() (n int, known bool) { return 0, false }
