//go:build !unix

package object

// mapMemory returns nil: on this system, all buffers are on the Go heap.
func mapMemory(int) []byte { return nil }

func unmapMemory([]byte) {}
