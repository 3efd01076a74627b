//go:build !unix

package broker

// maxOpenFiles returns how many files the process may have open. known is false: the system has no such limit.
func maxOpenFiles() (n int, known bool) { return 0, false }
