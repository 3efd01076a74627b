package handlers

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/offsetspec"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const listOffsetsMin, listOffsetsMax = 1, 11

// offsetQuery is one entry of a request.
type offsetQuery struct {
	topic     string
	partition int32
	epoch     int32
	timestamp int64
}

func listOf(isolation int8, asks ...offsetQuery) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID, req.IsolationLevel, req.TimeoutMillis = -1, isolation, 1000
	for _, a := range asks {
		t, p := kmsg.NewListOffsetsRequestTopic(), kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.CurrentLeaderEpoch, p.Timestamp = a.partition, a.epoch, a.timestamp
		t.Topic, t.Partitions = a.topic, append(t.Partitions, p)
		req.Topics = append(req.Topics, t)
	}
	return req
}

// listed requests one offset, and returns its response entry.
func (c *client) listed(version int16, req *kmsg.ListOffsetsRequest) kmsg.ListOffsetsResponseTopicPartition {
	c.t.Helper()
	resp := do[*kmsg.ListOffsetsResponse](c, version, req)
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		c.t.Fatalf("ListOffsets v%d: got the topics %+v, want one partition", version, resp.Topics)
	}
	return resp.Topics[0].Partitions[0]
}

// at returns a batch whose records have these timestamps.
func at(codec batch.Codec, times ...int64) []byte {
	w := batch.NewBuilder().SetCodec(codec, batch.DefaultLevel)
	for _, t := range times {
		w.Append(t, nil, []byte("v"))
	}
	return w.Build()
}

// wantOffset checks an entry, except for fields that its version doesn't have.
func wantOffset(c *client, v int16, what string, row kmsg.ListOffsetsResponseTopicPartition, code *kerr.Error,
	offset, timestamp int64, epoch int32) {
	c.t.Helper()
	if v < 4 {
		epoch = -1
	}
	what = fmt.Sprintf("ListOffsets v%d, %s", v, what)
	expect.ErrorCode(c.t, what, row.ErrorCode, code)
	expect.Equal(c.t, what+": offset", row.Offset, offset)
	expect.Equal(c.t, what+": timestamp", row.Timestamp, timestamp)
	expect.Equal(c.t, what+": leader epoch", row.LeaderEpoch, epoch)
}

func TestListOffsets_LOFF_01_02_03_04_05_06_07_10_every_version_resolves_the_timestamps_that_it_knows(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		b.create("empty", 1)
		t0 := now() - 100_000
		b.append("t", 0, storage.OriginClient, at(batch.None, t0, t0)) // 0, 1
		// 2, 3, 4: timestamps out of order, in a compressed batch
		b.append("t", 0, storage.OriginClient, at(batch.Gzip, t0+10, t0+50, t0+20))
		b.info("t", 0, func(p *metadata.PartitionInfo) { p.LeaderEpoch = 4 })
		b.append("t", 0, storage.OriginClient, at(batch.None, t0+30, t0+50, t0+100)) // 5, 6, 7
		b.append("t", 0, storage.OriginClient, at(batch.None, t0+60))                // 8
		b.deleteRecords("t", 0, 1)

		for v := int16(listOffsetsMin); v <= listOffsetsMax; v++ {
			for _, c := range []struct {
				name      string
				topic     string
				timestamp int64
				since     int16
				offset    int64
				time      int64
				epoch     int32
			}{
				{"LOFF_01 earliest", "t", -2, 1, 1, -1, 0},
				{"LOFF_01 earliest of an empty log", "empty", -2, 1, 0, -1, 0},
				{"LOFF_02 latest", "t", -1, 1, 9, -1, 4},
				{"LOFF_02 latest of an empty log", "empty", -1, 1, 0, -1, 0},
				{"LOFF_03 from the beginning of time", "t", 0, 1, 1, t0, 0},
				{"LOFF_03 exactly", "t", t0 + 10, 1, 2, t0 + 10, 0},
				{"LOFF_03 between", "t", t0 + 11, 1, 3, t0 + 50, 0},
				{"LOFF_03 the first one at or after, though later ones are earlier", "t", t0 + 20, 1, 3, t0 + 50, 0},
				{"LOFF_03 in the next epoch", "t", t0 + 51, 1, 7, t0 + 100, 4},
				{"LOFF_04 nothing that late", "t", t0 + 101, 1, -1, -1, -1},
				{"LOFF_04 an empty log", "empty", 0, 1, -1, -1, -1},
				{"LOFF_05 the largest time", "t", -3, 7, 7, t0 + 100, 4},
				{"LOFF_05 the largest time of an empty log", "empty", -3, 7, -1, -1, -1},
				{"LOFF_06 earliest local", "t", -4, 8, 1, -1, 0},
				{"LOFF_06 latest tiered", "t", -5, 9, -1, -1, -1},
				{"LOFF_06 earliest pending upload", "t", -6, 11, -1, -1, -1},
				{"LOFF_07 an unknown special timestamp", "t", -7, 99, -1, -1, -1},
				{"LOFF_07 the lowest timestamp", "t", -1 << 63, 99, -1, -1, -1},
			} {
				row := b.client.listed(v, listOf(0, offsetQuery{c.topic, 0, -1, c.timestamp}))
				if v < c.since { // LOFF_07
					wantOffset(b.client, v, c.name, row, kerr.UnsupportedVersion, -1, -1, -1)
					continue
				}
				wantOffset(b.client, v, c.name, row, nil, c.offset, c.time, c.epoch)
			}
		}
	})
}

func TestListOffsets_LOFF_02_04_05_returns_only_offsets_that_the_isolation_level_may_read(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		b.create("held", 1)
		t0 := now() - 1000
		b.append("t", 0, storage.OriginClient, at(batch.None, t0)) // 0
		b.append("t", 0, storage.OriginClient, batch.NewBuilder().SetProducer(7, 0, 0).SetTransactional().Append(t0+10, nil,
			[]byte("v")).Build())
		b.append("t", 0, storage.OriginClient, at(batch.None, t0+5)) // 2
		b.append("held", 0, storage.OriginClient, at(batch.None, t0))
		b.hold("held", 0)
		b.append("held", 0, storage.OriginClient, at(batch.None, t0+10))

		for v := int16(listOffsetsMin); v <= listOffsetsMax; v++ {
			stable := int64(1)
			found := [2]int64{-1, -1}
			if v < 2 { // these versions have no isolation level
				stable, found = 3, [2]int64{1, t0 + 10}
			}
			epoch := func(offset int64) int32 {
				if offset < 0 {
					return -1
				}
				return 0
			}
			for _, c := range []struct {
				name      string
				isolation int8
				ask       offsetQuery
				offset    int64
				time      int64
			}{
				{"LOFF_02 latest committed", 1, offsetQuery{"t", 0, -1, -1}, stable, -1},
				{"LOFF_02 latest", 0, offsetQuery{"t", 0, -1, -1}, 3, -1},
				{"LOFF_02 latest is the high watermark", 0, offsetQuery{"held", 0, -1, -1}, 1, -1},
				{"LOFF_04 beyond what is stable", 1, offsetQuery{"t", 0, -1, t0 + 1}, found[0], found[1]},
				{"LOFF_04 the same uncommitted", 0, offsetQuery{"t", 0, -1, t0 + 1}, 1, t0 + 10},
				{"LOFF_04 beyond the high watermark", 0, offsetQuery{"held", 0, -1, t0 + 1}, -1, -1},
				{"LOFF_03 what is stable", 1, offsetQuery{"t", 0, -1, t0}, 0, t0},
			} {
				row := b.client.listed(v, listOf(c.isolation, c.ask))
				wantOffset(b.client, v, c.name, row, nil, c.offset, c.time, epoch(c.offset))
			}
			if v >= 7 {
				wantOffset(b.client, v, "LOFF_05 uncommitted", b.client.listed(v, listOf(0, offsetQuery{"t", 0, -1, -3})), nil, 1,
					t0+10, 0)
				wantOffset(b.client, v, "LOFF_05 beyond what is stable", b.client.listed(v, listOf(1, offsetQuery{"t", 0, -1, -3})),
					nil, -1, -1, -1)
				wantOffset(b.client, v, "LOFF_05 beyond the high watermark",
					b.client.listed(v, listOf(0, offsetQuery{"held", 0, -1, -3})), nil, -1, -1, -1)
			}
			if v >= 2 {
				wantOffset(b.client, v, "an unknown isolation level", b.client.listed(v, listOf(7, offsetQuery{"t", 0, -1, -1})),
					kerr.InvalidRequest, -1, -1, -1)
			}
		}
	})
}

func TestListOffsets_LOFF_08_a_partition_that_is_listed_twice_has_one_entry(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 2)
		for v := int16(listOffsetsMin); v <= listOffsetsMax; v++ {
			req := listOf(0, offsetQuery{"t", 0, -1, -1}, offsetQuery{"missing", 0, -1, -1}, offsetQuery{"t", 1, -1, -1},
				offsetQuery{"t", 0, -1, -2})
			req.Topics = append(req.Topics, kmsg.NewListOffsetsRequestTopic())
			got := ""
			for _, rt := range do[*kmsg.ListOffsetsResponse](b.client, v, req).Topics {
				for _, row := range rt.Partitions {
					got += fmt.Sprintf("%s/%d:%d ", rt.Topic, row.Partition, row.ErrorCode)
				}
				got += "| "
			}
			expect.Equal(t, fmt.Sprintf("ListOffsets v%d: partitions and error codes", v), got, "t/0:42 t/1:0 | missing/0:3 | ")
		}
	})
}

func TestListOffsets_LOFF_09_10_only_the_current_leader_responds_except_to_debugging_consumers(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		t0 := now()
		b.append("t", 0, storage.OriginClient, at(batch.None, t0))
		b.info("t", 0, func(p *metadata.PartitionInfo) { p.LeaderEpoch = 5 })
		b.hold("t", 0)
		b.fill("t", 0, 1)

		for v := int16(listOffsetsMin); v <= listOffsetsMax; v++ {
			for epoch, code := range map[int32]*kerr.Error{-1: nil, 5: nil, 4: kerr.FencedLeaderEpoch,
				-2: kerr.FencedLeaderEpoch, 6: kerr.UnknownLeaderEpoch} {
				row := b.client.listed(v, listOf(0, offsetQuery{"t", 0, epoch, -1}))
				if v < 4 || code == nil {
					wantOffset(b.client, v, fmt.Sprint("epoch ", epoch), row, nil, 1, -1, 5)
				} else {
					wantOffset(b.client, v, fmt.Sprint("epoch ", epoch), row, code, -1, -1, -1)
				}
			}
			debug := listOf(0, offsetQuery{"t", 0, -1, -1})
			debug.ReplicaID = -2
			wantOffset(b.client, v, "a debugging consumer sees the log's end", b.client.listed(v, debug), nil, 2, -1, 5)
		}

		b.join()
		b.leadElsewhere("t", 0)
		for v := int16(listOffsetsMin); v <= listOffsetsMax; v++ {
			for _, timestamp := range []int64{-1, -2, 0} {
				wantOffset(b.client, v, fmt.Sprint("led elsewhere, time ", timestamp),
					b.client.listed(v, listOf(0, offsetQuery{"t", 0, -1, timestamp})), kerr.NotLeaderForPartition, -1, -1, -1)
			}
			debug := listOf(0, offsetQuery{"t", 0, -1, -1})
			debug.ReplicaID = -2
			wantOffset(b.client, v, "a debugging consumer of a follower", b.client.listed(v, debug), nil, 2, -1, 6)
			debug.Topics[0].Partitions[0].Timestamp = t0
			wantOffset(b.client, v, "a debugging consumer of a follower, by time", b.client.listed(v, debug), nil, 0, t0, 0)
			if v >= 7 {
				debug.Topics[0].Partitions[0].Timestamp = -3
				wantOffset(b.client, v, "a debugging consumer of a follower, the largest time", b.client.listed(v, debug), nil, 0,
					t0, 0)
			}
			wantOffset(b.client, v, "no such partition", b.client.listed(v, listOf(0, offsetQuery{"t", 7, -1, -1})),
				kerr.UnknownTopicOrPartition, -1, -1, -1)
		}
	})
}

// append appends a batch without a request, and returns its first offset.
func (b *dataBroker) append(topic string, partition int32, origin storage.Origin, records []byte) int64 {
	b.t.Helper()
	p, err := b.node.Partition(topic, partition)
	testkit.Check(b.t, err)
	info, err := p.Append(replica.AppendRequest{Batch: batchtest.Parse(records), Acks: 1, Origin: origin})
	testkit.Check(b.t, err)
	return info.FirstOffset
}

func TestListOffsets_PROD_34_a_log_that_cant_be_opened_has_no_offsets(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		b.faults.wrap("t", 0, func(p Partition) (Partition, error) {
			return notServing{p, fmt.Errorf("%w: gone", storage.ErrStorage)}, nil
		})
		for _, timestamp := range []int64{-1, -2, -3, 0} {
			wantOffset(b.client, 7, fmt.Sprint("time ", timestamp),
				b.client.listed(7, listOf(0, offsetQuery{"t", 0, -1, timestamp})), kerr.KafkaStorageError, -1, -1, -1)
		}
	})
}

// notServing is a partition that this broker can't serve.
type notServing struct {
	Partition
	err error
}

func (p notServing) Serving() error { return p.err }

// The timeout applies only to lookups in tiered storage. There are none here, so any timeout is long enough.
func TestListOffsets_LOFF_12_local_lookups_succeed_with_any_timeout(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		b.fill("t", 0, 1, 1)
		for v := int16(10); v <= 11; v++ {
			for _, millis := range []int32{-1, 0, 1, 30_000} {
				for timestamp, want := range map[int64]int64{
					offsetspec.Latest: 2, offsetspec.Earliest: 0, offsetspec.LatestTiered: -1, 0: 0,
				} {
					req := listOf(0, offsetQuery{"t", 0, -1, timestamp})
					req.TimeoutMillis = millis
					row := b.client.listed(v, req)
					what := fmt.Sprintf("ListOffsets v%d of timestamp %d with a timeout of %d ms", v, timestamp, millis)
					expect.ErrorCode(t, what, row.ErrorCode, nil)
					expect.Equal(t, what+": offset", row.Offset, want)
				}
			}
		}
	})
}
