package handlers

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// epochQuery is one entry of a request, with its expected response.
type epochQuery struct {
	partition, current, epoch int32
	code                      *kerr.Error
	wantEpoch                 int32
	wantEnd                   int64
}

func TestOffsetForLeaderEpoch_LOFF_13_14_15_every_version_returns_the_end_offset_of_an_epoch(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 3)
		b.fill("t", 0, 1, 1) // epoch 0: 0, 1
		b.info("t", 0, func(p *metadata.PartitionInfo) { p.LeaderEpoch = 3 })
		b.fill("t", 0, 1) // epoch 3: 2
		b.info("t", 0, func(p *metadata.PartitionInfo) { p.LeaderEpoch = 5 })
		b.fill("t", 0, 1, 1) // epoch 5: 3, 4
		requested := []epochQuery{
			{0, -1, 0, nil, 0, 2}, {0, -1, 1, nil, 0, 2}, {0, -1, 2, nil, 0, 2}, // the largest epoch up to the requested one
			{0, -1, 3, nil, 3, 3}, {0, -1, 4, nil, 3, 3},
			{0, -1, 5, nil, 5, 5},                             // the latest epoch ends at the log end offset
			{0, -1, 6, nil, -1, -1}, {0, -1, -1, nil, -1, -1}, // LOFF-14
			// before the first epoch there were no records
			{0, -1, -7, nil, -7, 0},
			// LOFF_10
			{0, 5, 3, nil, 3, 3}, {0, 4, 3, kerr.FencedLeaderEpoch, -1, -1}, {0, 6, 3, kerr.UnknownLeaderEpoch, -1, -1},
			{1, -1, 0, nil, 0, 0}, // an empty log
			{9, -1, 0, kerr.UnknownTopicOrPartition, -1, -1}, {-1, -1, 0, kerr.UnknownTopicOrPartition, -1, -1},
		}
		for v := int16(2); v <= 4; v++ {
			for _, a := range requested {
				req := kmsg.NewPtrOffsetForLeaderEpochRequest()
				for _, topic := range []string{"t", "missing"} {
					rt, rp := kmsg.NewOffsetForLeaderEpochRequestTopic(), kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
					rp.Partition, rp.CurrentLeaderEpoch, rp.LeaderEpoch = a.partition, a.current, a.epoch
					rt.Topic, rt.Partitions = topic, append(rt.Partitions, rp)
					req.Topics = append(req.Topics, rt)
				}
				resp := do[*kmsg.OffsetForLeaderEpochResponse](b.client, v, req)

				what := fmt.Sprintf("v%d, epoch %d of partition %d with current epoch %d", v, a.epoch, a.partition, a.current)
				expect.RequireEqual(t, what+": topics", len(resp.Topics), 2)
				expect.RequireEqual(t, what+": first topic", resp.Topics[0].Topic, "t")
				expect.RequireEqual(t, what+": second topic", resp.Topics[1].Topic, "missing")
				row := resp.Topics[0].Partitions[0]
				expect.ErrorCode(t, what, row.ErrorCode, a.code)
				expect.Equal(t, what+": partition index", row.Partition, a.partition)
				expect.Equal(t, what+": leader epoch", row.LeaderEpoch, a.wantEpoch)
				expect.Equal(t, what+": end offset", row.EndOffset, a.wantEnd)

				missing := resp.Topics[1].Partitions[0]
				expect.ErrorCode(t, what+": the missing topic", missing.ErrorCode, kerr.UnknownTopicOrPartition)
				expect.Equal(t, what+": leader epoch of the missing topic", missing.LeaderEpoch, -1)
				expect.Equal(t, what+": end offset of the missing topic", missing.EndOffset, -1)
			}
		}
	})
}

func TestOffsetForLeaderEpoch_LOFF_09_a_follower_returns_NOT_LEADER_OR_FOLLOWER(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		b.join()
		b.leadElsewhere("t", 0)
		req := kmsg.NewPtrOffsetForLeaderEpochRequest()
		rt, rp := kmsg.NewOffsetForLeaderEpochRequestTopic(), kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
		rt.Topic, rt.Partitions = "t", append(rt.Partitions, rp)
		req.Topics = append(req.Topics, rt)
		row := do[*kmsg.OffsetForLeaderEpochResponse](b.client, 3, req).Topics[0].Partitions[0]
		expect.ErrorCode(t, "OffsetForLeaderEpoch on a follower", row.ErrorCode, kerr.NotLeaderForPartition)
	})
}
