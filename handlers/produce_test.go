package handlers

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

func TestProduce_PROD_14_15_every_version_returns_the_offset(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		plain := b.create("plain", 2)
		stamped := b.create("stamped", 2, "message.timestamp.type", "LogAppendTime")
		b.fill("plain", 0, 1, 1)
		b.fill("stamped", 0, 1, 1)
		b.deleteRecords("plain", 0, 1)
		b.deleteRecords("stamped", 0, 1)

		for v := int16(3); v <= 13; v++ {
			next := b.logEnd("plain", 0)
			for _, c := range []struct {
				topic      string
				id         metadata.TopicID
				appendTime int64
			}{{"plain", plain, -1}, {"stamped", stamped, now()}} {
				resp := producedTo(b.client, v, c.topic, c.id, values([]byte("a"), []byte("b"), []byte("c")), values([]byte("d")))

				what := fmt.Sprintf("Produce v%d to %s", v, c.topic)
				expect.RequireEqual(t, what+": topics", len(resp.Topics), 1)
				expect.RequireEqual(t, what+": partitions", len(resp.Topics[0].Partitions), 2)
				wantTopic(t, what, v, resp.Topics[0].Topic, resp.Topics[0].TopicID, c.topic, c.id)
				for i, offset := range []int64{next, int64(v - 3)} {
					want := kmsg.NewProduceResponseTopicPartition()
					want.Partition, want.BaseOffset, want.LogAppendTime = int32(i), offset, c.appendTime
					if v >= 5 {
						want.LogStartOffset = int64(1 - i)
					}
					expect.Equal(t, fmt.Sprintf("%s: partition %d", what, i), resp.Topics[0].Partitions[i], want,
						cmpopts.EquateEmpty())
				}
			}
		}
	})
}

func TestProduce_PROD_14_19_FETCH_33_a_batch_is_stored_unchanged_except_for_its_offset_and_epoch(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		b.create("stamped", 1, "message.timestamp.type", "LogAppendTime")
		b.info("t", 0, func(p *metadata.PartitionInfo) { p.LeaderEpoch = 3 })
		w := batch.NewBuilder().SetCodec(batch.Gzip, batch.DefaultLevel)
		w.Append(now(), []byte("k"), bytes.Repeat([]byte("v"), 200),
			batch.RecordHeader{Key: "h", Value: []byte("x")}).Append(now()+1, nil, nil)
		sent := w.Build()
		for range 2 {
			expect.ErrorCode(t, "Produce of a compressed batch", b.client.produced(9, "t", bytes.Clone(sent)).ErrorCode, nil)
		}

		got := b.stored("t", 0)
		expect.RequireEqual(t, "stored bytes", len(got), 2*len(sent))
		second := got[len(sent):]
		h := firstBatch(t, "the second batch", second)
		expect.RequireEqual(t, "base offset of the second batch", h.BaseOffset, 2)
		expect.RequireEqual(t, "leader epoch of the second batch", h.LeaderEpoch, 3)
		expect.Equal(t, "second batch from its magic byte on", second[16:], sent[16:])

		old := batch.NewBuilder().Append(now()-5000, nil, []byte("v")).Build()
		expect.ErrorCode(t, "Produce to a topic with LogAppendTime", b.client.produced(9, "stamped", old).ErrorCode, nil)
		h = firstBatch(t, "the batch with LogAppendTime", b.stored("stamped", 0))
		expect.Equal(t, "its max timestamp", h.MaxTimestamp, now())
		expect.Equal(t, "its timestamp type", h.TimestampType(), batch.LogAppendTime)
		expect.Equal(t, "stored bytes of its topic", len(b.stored("stamped", 0)), h.Size())
	})
}

func TestProduce_PROD_01_other_acks_are_rejected(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		for _, acks := range []int16{2, -2, 32767} {
			for _, v := range []int16{3, 8, 9, 12} {
				req := produceRequestTo("t", metadata.TopicID{}, values([]byte("v")), values([]byte("v")))
				req.Acks = acks
				rows := do[*kmsg.ProduceResponse](b.client, v, req).Topics[0].Partitions
				what := fmt.Sprintf("Produce v%d with acks=%d", v, acks)
				expect.ErrorCode(t, what, rows[0].ErrorCode, kerr.InvalidRequiredAcks)
				expect.ErrorCode(t, what+" to an unknown partition", rows[1].ErrorCode, kerr.UnknownTopicOrPartition)
			}
		}
		expect.Equal(t, "log end offset", b.logEnd("t", 0), 0)
	})
}

func TestProduce_PROD_02_CONN_17_without_acks_there_is_no_response_and_an_error_closes_the_connection(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.create("t", 1)
		for v := int16(3); v <= 13; v++ {
			req := produceRequestTo("t", id, values([]byte("v")))
			req.Acks = 0
			send[*kmsg.ProduceResponse](b.client, v, req)
			do[*kmsg.ApiVersionsResponse](b.client, 0, kmsg.NewPtrApiVersionsRequest()) // gets the next response
			expect.RequireEqual(t, fmt.Sprintf("log end offset after Produce v%d", v), b.logEnd("t", 0), int64(v-2))
		}

		before := b.logEnd("t", 0)
		for name, req := range map[string]*kmsg.ProduceRequest{
			"an unknown partition": produceRequestTo("t", id, values([]byte("v")), values([]byte("v"))),
			"a bad batch":          produceRequestTo("t", id, nil),
		} {
			c := b.dial()
			req.Acks = 0
			send[*kmsg.ProduceResponse](c, 12, req)
			c.wantClosed("a Produce with acks=0 and " + name)
		}
		expect.Equal(t, "log end offset, with the valid partition of a failed request", b.logEnd("t", 0), before+1)
	})
}

// badRecord is a fault in the records of a partition, and Kafka's response to it.
type badRecord struct {
	name     string
	topic    string // "" means "t"
	versions []int16
	records  func() []byte
	code     *kerr.Error
	start    int64 // log_start_offset: the real one if the log itself rejected the records, else -1
	record   int   // index of the rejected record, -1 for none
	message  string
}

func badRecords() []badRecord {
	put32 := func(at int, v uint32) func([]byte) { return func(b []byte) { binary.BigEndian.PutUint32(b[at:], v) } }
	one := func() []byte { return values([]byte("v")) }
	magic := func(m byte) func() []byte {
		return func() []byte { b := one(); b[16] = m; return b }
	}
	return []badRecord{
		{name: "PROD_03 null", records: func() []byte { return nil }, code: kerr.InvalidRecord, start: -1, record: -1},
		{name: "PROD_03 empty", records: func() []byte { return []byte{} }, code: kerr.InvalidRecord, start: -1, record: -1},
		{name: "PROD_03 magic 0", records: magic(0), code: kerr.InvalidRecord, start: -1, record: -1},
		{name: "PROD_03 magic 1", records: magic(1), code: kerr.InvalidRecord, start: -1, record: -1},
		{name: "PROD_03 magic 3", records: magic(3), code: kerr.CorruptMessage, start: -1, record: -1},
		{name: "PROD_03 magic -1", records: magic(255), code: kerr.CorruptMessage, start: -1, record: -1},
		{name: "PROD_03 two batches", records: func() []byte { return append(one(), one()...) }, code: kerr.InvalidRecord,
			start: -1, record: -1},
		{name: "PROD_03 too short for a batch", records: func() []byte { return one()[:40] }, code: kerr.InvalidRecord,
			start: -1, record: -1},
		{name: "PROD_03 cut off", records: func() []byte { b := one(); return b[:len(b)-1] }, code: kerr.InvalidRecord,
			start: -1, record: -1},
		{name: "PROD_04 checksum", records: func() []byte { b := one(); b[len(b)-1] ^= 1; return b },
			code: kerr.CorruptMessage, start: -1, record: -1},
		{name: "PROD_05 larger than max.message.bytes", topic: "small",
			records: func() []byte { return values(make([]byte, 2000)) }, code: kerr.MessageTooLarge, start: -1, record: -1},
		{name: "PROD_07 no records", records: func() []byte { return changed(one(), put32(57, 0)) },
			code: kerr.InvalidRecord, record: -1},
		{name: "PROD_07 a negative count", records: func() []byte { return changed(one(), put32(57, 0xffffffff)) },
			code: kerr.InvalidRecord, record: -1},
		{name: "PROD_07 a count that the offsets deny", records: func() []byte { return changed(one(), put32(57, 2)) },
			code: kerr.InvalidRecord, record: -1},
		{name: "PROD_08 a control batch", records: func() []byte {
			return batch.NewBuilder().SetControl().Append(now(), []byte{0, 0, 0, 1}, nil).Build()
		}, code: kerr.InvalidRecord, record: -1},
		{name: "PROD_09 a producer without a sequence", records: func() []byte { return sequenced(7, 0, -1, 1) },
			code: kerr.InvalidRecord, record: -1},
		{name: "PROD_10 a base offset", records: func() []byte { b := one(); batch.SetBaseOffset(b, 7); return b },
			code: kerr.InvalidRecord, record: -1},
		{name: "PROD_11 zstd before v7", versions: []int16{3, 4, 5, 6}, records: func() []byte {
			return batch.NewBuilder().SetCodec(batch.Zstd, batch.DefaultLevel).Append(now(), nil, []byte("v")).Build()
		}, code: kerr.UnsupportedCompressionType, start: -1, record: -1},
		{name: "PROD_12 not gzip as declared", records: func() []byte {
			return changed(one(), func(b []byte) { b[22] = byte(batch.Gzip) })
		}, code: kerr.CorruptMessage, record: -1, start: 0},
		{name: "PROD_17 LogAppendTime from a client", records: func() []byte {
			return batch.NewBuilder().SetLogAppendTime(-1).Append(now(), nil, []byte("v")).Build()
		}, code: kerr.InvalidTimestamp, record: 0},
		{name: "PROD_18_21 a time too far ahead", records: func() []byte {
			return batch.NewBuilder().Append(now(), nil, []byte("v")).Append(now()+3_600_001, nil, []byte("v")).Build()
		}, code: kerr.InvalidTimestamp, record: 1,
			message: "One or more records have been rejected due to invalid timestamp"},
		{name: "PROD_20_21 no key where the topic is compacted", topic: "compacted", records: func() []byte {
			return batch.NewBuilder().Append(now(), []byte("k"), []byte("v")).Append(now(), nil, []byte("v")).Build()
		}, code: kerr.InvalidRecord, record: 1, message: "One or more records have been rejected"},
	}
}

func TestProduce_PROD_16_invalid_records_are_reported_and_nothing_is_appended(t *testing.T) {
	for _, c := range badRecords() {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(t *testing.T, b *dataBroker) { wantRejected(b, c) })
		})
	}
}

func wantRejected(b *dataBroker, c badRecord) {
	t := b.t
	if c.topic == "" {
		c.topic = "t"
	}
	if c.versions == nil {
		c.versions = []int16{3, 4, 5, 7, 8, 9, 12, 13}
	}
	id := b.create(c.topic, 1,
		map[string][]string{"small": {"max.message.bytes", "1000"}, "compacted": {"cleanup.policy", "compact"}}[c.topic]...)
	for _, v := range c.versions {
		row := producedTo(b.client, v, c.topic, id, c.records()).Topics[0].Partitions[0]
		start := c.start
		if v < 5 {
			start = -1
		}
		what := fmt.Sprintf("Produce v%d", v)
		wantErrorRow(t, what, row, c.code, start)
		if v < 8 || c.record < 0 {
			wantRecordErrors(t, what, row)
			continue
		}
		wantRecordErrors(t, what, row, int32(c.record))
		if row.ErrorMessage == nil || !strings.HasPrefix(*row.ErrorMessage, c.message) {
			t.Errorf("%s: error message: got %q, want one that starts with %q", what, shownText(row.ErrorMessage), c.message)
		}
	}
	expect.Equal(t, "log end offset", b.logEnd(c.topic, 0), 0)
}

func TestProduce_PROD_12_13_batches_of_every_codec_are_accepted(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.create("t", 1)
		offset := int64(0)
		for _, codec := range []batch.Codec{batch.None, batch.Gzip, batch.Snappy, batch.LZ4, batch.Zstd} {
			for v := int16(3); v <= 13; v++ {
				if codec == batch.Zstd && v < produceZstdSince {
					continue
				}
				sent := batch.NewBuilder().SetCodec(codec, batch.DefaultLevel).Append(now(), nil,
					bytes.Repeat([]byte("v"), 100)).Build()
				row := producedTo(b.client, v, "t", id, sent).Topics[0].Partitions[0]
				what := fmt.Sprintf("Produce v%d with codec %v", v, codec)
				if !expect.ErrorCode(t, what, row.ErrorCode, nil) {
					t.FailNow()
				}
				expect.RequireEqual(t, what+": base offset", row.BaseOffset, offset)
				offset++
			}
		}
	})
}

func TestProduce_PROD_32_a_topic_with_a_codec_of_its_own_recompresses(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		for topic, want := range map[string]batch.Codec{"gzip": batch.Gzip, "uncompressed": batch.None,
			"producer": batch.LZ4} {
			b.create(topic, 1, "compression.type", topic)
			sent := batch.NewBuilder().SetCodec(batch.LZ4, batch.DefaultLevel).Append(now(), nil,
				bytes.Repeat([]byte("v"), 100)).Build()
			what := "topic with compression.type " + topic
			expect.ErrorCode(t, "Produce to a "+what, b.client.produced(9, topic, sent).ErrorCode, nil)
			stored := b.stored(topic, 0)
			h := firstBatch(t, what, stored)
			expect.Equal(t, what+": codec", h.Codec(), want)
			expect.Equal(t, what+": stored bytes", len(stored), h.Size())
		}
	})
}

func TestProduce_PROD_26_29_partitions_fail_independently_and_nothing_is_created(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 2)
		b.create("broken", 1)
		b.faults.broken("broken", 0, fmt.Errorf("%w: gone", storage.ErrStorage))
		for v := int16(3); v <= 12; v++ {
			before := b.logEnd("t", 1)
			req := produceRequestTo("missing", metadata.TopicID{}, values([]byte("v")))
			req.Topics = append(req.Topics,
				produceTopicOf("t", 2, values([]byte("v"))),
				produceTopicOf("t", -1, values([]byte("v"))),
				produceTopicOf("t", 0, []byte("rubbish")),
				produceTopicOf("broken", 0, values([]byte("v"))),
				produceTopicOf("t", 1, values([]byte("v"))))
			got := map[string]int16{}
			for _, rt := range do[*kmsg.ProduceResponse](b.client, v, req).Topics {
				for _, row := range rt.Partitions {
					got[fmt.Sprintf("%s/%d", rt.Topic, row.Partition)] = row.ErrorCode
				}
			}

			// PROD_34
			want := map[string]int16{"missing/0": 3, "t/2": 3, "t/-1": 3, "t/0": kerr.InvalidRecord.Code,
				"broken/0": kerr.KafkaStorageError.Code, "t/1": 0}
			expect.Equal(t, fmt.Sprintf("Produce v%d: error codes by partition", v), got, want)
			expect.Equal(t, fmt.Sprintf("Produce v%d: log end offset of t-1", v), b.logEnd("t", 1), before+1)
		}
		expect.Equal(t, "the missing topic exists", b.node.Image().Topic("missing") != nil, false)
	}, "auto.create.topics.enable", "true")
}

func TestProduce_PROD_27_the_current_leader_is_returned_from_v10_on(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		id := b.create("t", 1)
		b.join()
		b.leadElsewhere("t", 0)
		for v := int16(3); v <= 13; v++ {
			resp := producedTo(b.client, v, "t", id, values([]byte("v")))
			row := resp.Topics[0].Partitions[0]

			what := fmt.Sprintf("Produce v%d to a follower", v)
			expect.ErrorCode(t, what, row.ErrorCode, kerr.NotLeaderForPartition)
			if v < 10 {
				expect.Equal(t, what+": current leader", row.CurrentLeader.LeaderID, -1)
				expect.Equal(t, what+": node endpoints", resp.Brokers, nil, cmpopts.EquateEmpty())
				continue
			}
			expect.Equal(t, what+": current leader", row.CurrentLeader.LeaderID, 2)
			expect.Equal(t, what+": current leader epoch", row.CurrentLeader.LeaderEpoch, 1)
			expect.Equal(t, what+": node endpoints", resp.Brokers,
				[]kmsg.ProduceResponseBroker{{NodeID: 2, Host: "host-of-PLAINTEXT", Port: 9002, Rack: new("r2")}})
		}
	})
}

func TestProduce_PROD_28_META_14_an_unknown_id_is_never_another_topic(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		old := b.create("t", 1)
		b.delete("t")
		b.create("t", 1)
		for name, id := range map[string]metadata.TopicID{"a deleted topic ID": old, "no ID": {}, "an unknown ID": {1: 2}} {
			resp := producedTo(b.client, 13, "t", id, values([]byte("v")))
			expect.ErrorCode(t, "Produce with "+name, resp.Topics[0].Partitions[0].ErrorCode, kerr.UnknownTopicID)
			expect.Equal(t, "topic ID in the response to "+name, resp.Topics[0].TopicID, id)
		}
		expect.Equal(t, "log end offset of the recreated topic", b.logEnd("t", 0), 0)
	})
}

func TestProduce_PROD_30_internal_topics_are_only_for_the_admin_client(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		if _, err := b.h.ensureInternalTopic(t.Context(), "__consumer_offsets"); err != nil {
			t.Fatal(err)
		}
		record := func() []byte { return batch.NewBuilder().Append(now(), []byte("k"), []byte("v")).Build() }

		expect.ErrorCode(t, "Produce of an ordinary client", b.client.produced(9, "__consumer_offsets", record()).ErrorCode,
			kerr.InvalidTopicException)
		expect.ErrorCode(t, "Produce to __cluster_metadata", b.client.produced(9, "__cluster_metadata", record()).ErrorCode,
			kerr.UnknownTopicOrPartition)

		admin := b.dial()
		admin.id = "__admin_client"
		expect.ErrorCode(t, "Produce of the admin client", admin.produced(9, "__consumer_offsets", record()).ErrorCode, nil)
		expect.Equal(t, "log end offset", b.logEnd("__consumer_offsets", 0), 1)
	}, "offsets.topic.replication.factor", "1")
}

func TestProduce_PROD_31_pipelined_batches_keep_their_order(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		const requests = 200
		go func() {
			for i := range requests {
				send[*kmsg.ProduceResponse](b.client, 9, produceOf("t", values(fmt.Append(nil, i))))
			}
		}()
		for i := range requests {
			resp := kmsg.NewPtrProduceResponse()
			resp.Version = 9
			testkit.Check(t, resp.ReadFrom(b.client.frame()[5:]))
			row := resp.Topics[0].Partitions[0]
			if !expect.ErrorCode(t, fmt.Sprintf("response %d", i), row.ErrorCode, nil) {
				t.FailNow()
			}
			expect.RequireEqual(t, fmt.Sprintf("base offset in response %d", i), row.BaseOffset, int64(i))
		}

		records := b.stored("t", 0)
		for i := range requests {
			h, err := batch.ParseHeader(records)
			testkit.Check(b.t, err)
			err = batch.EachRecord(records[:h.Size()], 1<<20, func(_ int, r batch.Record) error {
				expect.Equal(t, fmt.Sprintf("value at offset %d", i), string(r.Value), fmt.Sprint(i))
				return nil
			})
			expect.RequireNoError(t, fmt.Sprintf("reading batch %d", i), err)
			records = records[h.Size():]
		}
	})
}

func TestProduce_a_partition_named_twice_is_appended_once_with_the_last_records(t *testing.T) {
	many := func(req *kmsg.ProduceRequest) { // too many for a linear search
		for range maxLinearSearch {
			req.Topics = append(req.Topics, produceTopicOf("t", 1, values([]byte("many"))))
		}
	}
	for name, more := range map[string]func(*kmsg.ProduceRequest){"few": func(*kmsg.ProduceRequest) {}, "many": many} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, b *dataBroker) {
				b.create("t", 2)
				b.create("u", 1)
				req := produceOf("t", values([]byte("first")))
				req.Topics = append(req.Topics, kmsg.NewProduceRequestTopic(), produceTopicOf("u", 0, values([]byte("u"))),
					produceTopicOf("t", 0, values([]byte("last"), []byte("one"))))
				more(req)
				resp := do[*kmsg.ProduceResponse](b.client, 9, req)

				expect.RequireEqual(t, "topics", len(resp.Topics), 2)
				expect.RequireEqual(t, "first topic", resp.Topics[0].Topic, "t")
				expect.RequireEqual(t, "second topic", resp.Topics[1].Topic, "u")
				expect.RequireEqual(t, "partitions of topic u", len(resp.Topics[1].Partitions), 1)
				row := resp.Topics[0].Partitions[0]
				expect.Equal(t, "first partition of topic t", row.Partition, 0)
				expect.ErrorCode(t, "Produce to t-0", row.ErrorCode, nil)
				expect.Equal(t, "base offset of t-0", row.BaseOffset, 0)

				expect.Equal(t, "log end offset of t-0", b.logEnd("t", 0), 2)
				wantEnd := int64(0)
				if name == "many" {
					wantEnd = 1
				}
				expect.Equal(t, "log end offset of t-1", b.logEnd("t", 1), wantEnd)
			})
		})
	}
}

func TestProduce_TXN_18_transactional_batches_need_an_id_and_a_coordinator(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 2)
		transactional := func() []byte {
			return batch.NewBuilder().SetProducer(7, 0, 0).SetTransactional().Append(now(), nil, []byte("v")).Build()
		}
		rows := producedTo(b.client, 9, "t", metadata.TopicID{}, values([]byte("v")), transactional()).Topics[0].Partitions
		for _, row := range rows {
			expect.ErrorCode(t, fmt.Sprintf("partition %d without a transactional ID", row.Partition), row.ErrorCode,
				kerr.TransactionalIDAuthorizationFailed)
		}

		req := produceRequestTo("t", metadata.TopicID{}, values([]byte("v")), transactional())
		id := "tx"
		req.TransactionID = &id
		rows = do[*kmsg.ProduceResponse](b.client, 9, req).Topics[0].Partitions
		expect.ErrorCode(t, "a plain batch with a transactional ID", rows[0].ErrorCode, nil)
		// TXN_17: clients retry
		expect.ErrorCode(t, "a transactional batch without a coordinator", rows[1].ErrorCode, kerr.NotEnoughReplicas)
		expect.Equal(t, "log end offset of the plain batch's partition", b.logEnd("t", 0), 1)
		expect.Equal(t, "log end offset of the transactional batch's partition", b.logEnd("t", 1), 0)
	})
}

// late is a partition that this broker starts to lead after the first call of Serving.
type late struct {
	Partition
	looked *bool
}

func (l late) Serving() error {
	if !*l.looked {
		*l.looked = true
		return replica.ErrNotLeader
	}
	return l.Partition.Serving()
}

// A broker may become the leader of a partition while a produce request waits for the transaction coordinator. That
// partition wasn't verified, so the record would never get a marker and must be rejected.
func TestProduce_TXN_15_16_unverified_records_are_not_appended(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 2)
		looked := false
		b.faults.wrap("t", 1, func(p Partition) (Partition, error) { return late{p, &looked}, nil })
		transactional := batch.NewBuilder().SetProducer(7, 0, 0).SetTransactional().Append(now(), nil, []byte("v")).Build()
		for _, version := range []int16{9, 12} {
			looked = false
			req := produceRequestTo("t", metadata.TopicID{}, values([]byte("v")), bytes.Clone(transactional))
			id := "tx"
			req.TransactionID = &id
			rows := do[*kmsg.ProduceResponse](b.client, version, req).Topics[0].Partitions
			expect.ErrorCode(t, fmt.Sprintf("Produce v%d to the unverified partition", version), rows[1].ErrorCode,
				kerr.NotLeaderForPartition)
		}
		expect.Equal(t, "log end offset of the unverified partition", b.logEnd("t", 1), 0)
	})
}

func TestProduce_PROD_22_24_too_few_in_sync_reject_acks_all_before_the_append(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1, "min.insync.replicas", "2")
		row := b.client.produced(9, "t", values([]byte("v")))
		expect.ErrorCode(t, "Produce with min.insync.replicas above the number of replicas", row.ErrorCode, nil)

		b.info("t", 0, func(p *metadata.PartitionInfo) { p.Replicas = []int32{1, 2} })
		row = b.client.produced(9, "t", values([]byte("v")))
		expect.ErrorCode(t, "Produce with acks=all and too few in-sync replicas", row.ErrorCode, kerr.NotEnoughReplicas)
		expect.Equal(t, "base offset", row.BaseOffset, -1)
		expect.Equal(t, "log start offset", row.LogStartOffset, 0)
		expect.Equal(t, "log end offset", b.logEnd("t", 0), 1)

		req := produceOf("t", values([]byte("v")))
		req.Acks = 1
		row = do[*kmsg.ProduceResponse](b.client, 9, req).Topics[0].Partitions[0]
		expect.ErrorCode(t, "Produce with acks=1 and too few in-sync replicas", row.ErrorCode, nil)
	})
}
