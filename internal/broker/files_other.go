//go:build !unix

package broker

// maxOpenFiles returns the process's limit on open files. known is always false, because this system has no such limit.
func maxOpenFiles() (n int, known bool) { return 0, false }
