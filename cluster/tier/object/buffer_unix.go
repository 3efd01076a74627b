//go:build unix

package object

import "syscall"

// mapMemory returns zeroed memory outside the Go heap, or nil if the allocation fails.
func mapMemory(size int) []byte {
	memory, err := syscall.Mmap(-1, 0, size, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE)
	if err != nil {
		return nil
	}
	return memory
}

func unmapMemory(memory []byte) {
	_ = syscall.Munmap(memory) // nothing can be done about a failure
}
