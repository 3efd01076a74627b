package handlers

import (
	"testing"

	"github.com/kbroker/kbroker/internal/base/yield"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestFetch_only_many_old_records_from_memory_are_bulk(t *testing.T) {
	memory := vfs.Chunk{Bytes: make([]byte, yield.EveryBytes)}
	for name, c := range map[string]struct {
		chunk      vfs.Chunk
		partitions int
		old, want  bool
	}{
		"from tiered storage": {chunk: memory, partitions: 2, old: true, want: true},
		"few":                 {chunk: memory, partitions: 1, old: true},
		"recent":              {chunk: memory, partitions: 2},
		"from a file":         {chunk: vfs.Chunk{N: 1 << 20}, partitions: 2, old: true},
	} {
		rows := make([]fetchRow, c.partitions)
		for i := range rows {
			rows[i].read.OlderSegment = c.old
			rows[i].read.Records.Chunks = []vfs.Chunk{c.chunk}
		}
		expect.Equal(t, "isBulk of records ("+name+")", isBulk(rows), c.want)
	}
}
