package reassign

import (
	"context"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/reassign/balance"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestSnapshot_does_not_count_tiered_records_as_bytes_to_copy(t *testing.T) {
	// Each partition has 1,000 local bytes and the local offsets 100 to 199.
	lastTiered := []int64{174, -1, 99, 199, 174}
	const failing = 4
	f := newFakeCluster(4, len(lastTiered))
	r := f.run()
	r.Send = func(ctx context.Context, broker int32, request kmsg.Request) (kmsg.Response, error) {
		response, err := f.send(ctx, broker, request)
		switch resp := response.(type) {
		case *kmsg.DescribeLogDirsResponse:
			topic := kmsg.DescribeLogDirsResponseDirTopic{Topic: "t"}
			for n := range int32(len(lastTiered)) {
				topic.Partitions = append(topic.Partitions,
					kmsg.DescribeLogDirsResponseDirTopicPartition{Partition: n, Size: 1000})
			}
			resp.Dirs[0].Topics = append(resp.Dirs[0].Topics, topic)
		case *kmsg.ListOffsetsResponse:
			topic := kmsg.ListOffsetsResponseTopic{Topic: "t"}
			for _, p := range request.(*kmsg.ListOffsetsRequest).Topics[0].Partitions {
				row := kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition,
					Offset: map[int64]int64{-1: 200, -4: 100, -5: lastTiered[p.Partition]}[p.Timestamp]}
				if p.Partition == failing {
					row.ErrorCode = kerr.NotLeaderForPartition.Code
				}
				topic.Partitions = append(topic.Partitions, row)
			}
			resp.Topics = append(resp.Topics, topic)
		}
		return response, err
	}
	for enabled, want := range map[string][]int64{
		"true": {250, 1000, 1000, 0, 1000}, "false": {1000, 1000, 1000, 1000, 1000},
	} {
		f.configs[configKey(kmsg.ConfigResourceTypeTopic, "t", "remote.storage.enable")] = enabled
		var got []int64
		for _, p := range testkit.Must(r.snapshot(t.Context())).partitions {
			got = append(got, balance.Move{Partition: p, To: []int32{4, 2, 3}}.BytesToCopy())
		}
		if !slices.Equal(got, want) {
			t.Errorf("remote.storage.enable=%s: got %v bytes to copy, want %v", enabled, got, want)
		}
	}
}
