package handlers

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage/vfs"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// downloaded is a partition whose records are in buffers of the given size, as those from tiered storage are.
type downloaded struct {
	Partition
	bufferBytes int64
}

func (d downloaded) Read(req replica.ReadRequest) (replica.ReadResult, error) {
	read, err := d.Partition.Read(req)
	for i := range read.Records.Chunks {
		read.Records.Chunks[i].Buffer = &vfs.SharedBuffer{Size: d.bufferBytes}
	}
	return read, err
}

func TestFetch_returns_fewer_partitions_if_their_records_would_hold_too_much_memory(t *testing.T) {
	for name, c := range map[string]struct {
		bufferBytes int64
		want        string
	}{
		"small buffers": {bufferBytes: 4 << 20, want: "0:[0] 1:[0] 2:[0] "},
		"large buffers": {bufferBytes: wire.DefaultLimits().ResponseMemory / 2, want: "0:[0] 1:[] 2:[] "},
	} {
		bubble(t, func(t *testing.T, b *dataBroker) {
			b.create("t", 3)
			for partition := range int32(3) {
				b.fill("t", partition, 10)
				b.faults.wrap("t", partition, func(p Partition) (Partition, error) { return downloaded{p, c.bufferBytes}, nil })
			}
			resp := do[*kmsg.FetchResponse](b.client, 12, fetchOf(0, fetchTopicOf("t", 0, 0, 1, 0, 2, 0)))
			expect.Equal(t, "base offsets by partition with "+name, offsets(t, resp), c.want)
		})
	}
}
