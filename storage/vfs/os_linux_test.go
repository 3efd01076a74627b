package vfs

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestUsageOf_counts_blocks_of_the_fragment_size(t *testing.T) {
	for name, st := range map[string]unix.Statfs_t{
		"ext4":             {Blocks: 10, Bavail: 3, Bsize: 4096, Frsize: 4096},
		"Docker Desktop":   {Blocks: 10, Bavail: 3, Bsize: 1 << 20, Frsize: 4096},
		"no fragment size": {Blocks: 10, Bavail: 3, Bsize: 4096},
	} {
		if total, free := usageOf(&st); total != 10*4096 || free != 3*4096 {
			t.Errorf("usage on %s: got %d of %d bytes free, want %d of %d", name, free, total, 3*4096, 10*4096)
		}
	}
}
