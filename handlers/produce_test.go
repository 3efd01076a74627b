package handlers

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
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
				if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 2 {
					t.Fatalf("v%d: %+v", v, resp)
				}
				if rt := resp.Topics[0]; v < 13 && rt.Topic != c.topic || v >= 13 && rt.TopicID != c.id {
					t.Errorf("v%d: the topic is %q, %x", v, rt.Topic, rt.TopicID)
				}
				for i, offset := range []int64{next, int64(v - 3)} {
					row := resp.Topics[0].Partitions[i]
					start := int64(1 - i)
					if v < 5 {
						start = -1
					}
					if row.Partition != int32(i) || row.ErrorCode != 0 || row.BaseOffset != offset ||
						row.LogAppendTime != c.appendTime || row.LogStartOffset != start || row.ErrorMessage != nil ||
						len(row.ErrorRecords) != 0 {
						t.Errorf("v%d %s-%d: %+v, want offset %d, time %d, log start %d", v, c.topic, i, row, offset, c.appendTime, start)
					}
				}
			}
		}
	})
}

func TestProduce_PROD_14_19_FETCH_33_what_is_stored_is_what_was_sent_but_for_offset_and_epoch(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		b.create("stamped", 1, "message.timestamp.type", "LogAppendTime")
		b.info("t", 0, func(p *metadata.PartitionInfo) { p.LeaderEpoch = 3 })
		w := batch.NewBuilder().SetCodec(batch.Gzip, batch.DefaultLevel)
		w.Append(now(), []byte("k"), bytes.Repeat([]byte("v"), 200),
			batch.RecordHeader{Key: "h", Value: []byte("x")}).Append(now()+1, nil, nil)
		sent := w.Build()
		for range 2 {
			wantCode(t, "produce", b.client.produced(9, "t", bytes.Clone(sent)).ErrorCode, 0)
		}
		got := b.stored("t", 0)
		if len(got) != 2*len(sent) {
			t.Fatalf("%d bytes are stored, want %d", len(got), 2*len(sent))
		}
		second := got[len(sent):]
		h, err := batch.ParseHeader(second)
		if err != nil || h.BaseOffset != 2 || h.LeaderEpoch != 3 {
			t.Fatalf("%+v, %v", h, err)
		}
		if !bytes.Equal(second[16:], sent[16:]) {
			t.Error("a byte from the magic on was changed")
		}

		old := batch.NewBuilder().Append(now()-5000, nil, []byte("v")).Build()
		wantCode(t, "produce", b.client.produced(9, "stamped", old).ErrorCode, 0)
		h, err = batch.ParseHeader(b.stored("stamped", 0))
		if err != nil || h.MaxTimestamp != now() || h.TimestampType() != batch.LogAppendTime ||
			!batch.ValidCRC(b.stored("stamped", 0)) {
			t.Errorf("LogAppendTime: %+v, %v", h, err)
		}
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
				wantCode(t, "acks", rows[0].ErrorCode, kerr.InvalidRequiredAcks.Code)
				wantCode(t, "acks, unknown partition", rows[1].ErrorCode, kerr.UnknownTopicOrPartition.Code)
			}
		}
		if end := b.logEnd("t", 0); end != 0 {
			t.Errorf("%d records were appended", end)
		}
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
			if end := b.logEnd("t", 0); end != int64(v-2) {
				t.Fatalf("v%d: the log ends at %d", v, end)
			}
		}
		before := b.logEnd("t", 0)
		for name, req := range map[string]*kmsg.ProduceRequest{
			"an unknown partition": produceRequestTo("t", id, values([]byte("v")), values([]byte("v"))),
			"a bad batch":          produceRequestTo("t", id, nil),
		} {
			c := b.dial()
			req.Acks = 0
			send[*kmsg.ProduceResponse](c, 12, req)
			t.Log(name)
			c.closed()
		}
		if end := b.logEnd("t", 0); end != before+1 {
			t.Errorf("the log ends at %d: what was right beside the error is appended, nothing else", end)
		}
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
		wantErrorRow(t, fmt.Sprintf("v%d", v), row, c.code.Code, start)
		switch told := v >= 8 && c.record >= 0; {
		case !told && len(row.ErrorRecords) != 0:
			t.Errorf("v%d: records %+v", v, row.ErrorRecords)
		case told && (len(row.ErrorRecords) != 1 || row.ErrorRecords[0].RelativeOffset != int32(c.record) ||
			row.ErrorRecords[0].ErrorMessage == nil):
			t.Errorf("v%d: records %+v, want record %d", v, row.ErrorRecords, c.record)
		case told && (row.ErrorMessage == nil || !strings.HasPrefix(*row.ErrorMessage, c.message)):
			t.Errorf("v%d: message %v", v, row.ErrorMessage)
		}
	}
	if end := b.logEnd(c.topic, 0); end != 0 {
		t.Errorf("the log ends at %d", end)
	}
}

func TestProduce_PROD_12_13_what_every_codec_carries_is_read_and_kept(t *testing.T) {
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
				if row.ErrorCode != 0 || row.BaseOffset != offset {
					t.Fatalf("codec %d, v%d: %+v, want offset %d", codec, v, row, offset)
				}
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
			wantCode(t, topic, b.client.produced(9, topic, sent).ErrorCode, 0)
			got := b.stored(topic, 0)
			if h, err := batch.ParseHeader(got); err != nil || h.Codec() != want || !batch.ValidCRC(got) {
				t.Errorf("%s is stored with codec %v, %v", topic, h.Codec(), err)
			}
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
				produceTopicOf("t", 2, values([]byte("v"))), produceTopicOf("t", -1, values([]byte("v"))), produceTopicOf("t", 0,
					[]byte("rubbish")),
				produceTopicOf("broken", 0, values([]byte("v"))), produceTopicOf("t", 1, values([]byte("v"))))
			got := map[string]int16{}
			for _, rt := range do[*kmsg.ProduceResponse](b.client, v, req).Topics {
				for _, row := range rt.Partitions {
					got[fmt.Sprintf("%s/%d", rt.Topic, row.Partition)] = row.ErrorCode
				}
			}
			// PROD_34
			want := map[string]int16{"missing/0": 3, "t/2": 3, "t/-1": 3, "t/0": kerr.InvalidRecord.Code,
				"broken/0": kerr.KafkaStorageError.Code, "t/1": 0}
			if fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("v%d: %v, want %v", v, got, want)
			}
			if end := b.logEnd("t", 1); end != before+1 {
				t.Errorf("v%d: the log ends at %d", v, end)
			}
		}
		if b.node.Image().Topic("missing") != nil {
			t.Error("the topic was created")
		}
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
			wantCode(t, "produce", row.ErrorCode, kerr.NotLeaderForPartition.Code)
			if v < 10 {
				if len(resp.Brokers) != 0 || row.CurrentLeader.LeaderID != -1 {
					t.Errorf("v%d: %+v", v, resp)
				}
				continue
			}
			if row.CurrentLeader.LeaderID != 2 || row.CurrentLeader.LeaderEpoch != 1 {
				t.Errorf("v%d: leader %+v", v, row.CurrentLeader)
			}
			if len(resp.Brokers) != 1 || resp.Brokers[0].NodeID != 2 || resp.Brokers[0].Host != "host-of-PLAINTEXT" ||
				resp.Brokers[0].Port != 9002 || *resp.Brokers[0].Rack != "r2" {
				t.Errorf("v%d: brokers %+v", v, resp.Brokers)
			}
		}
	})
}

func TestProduce_PROD_28_META_14_an_unknown_id_is_never_another_topic(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		old := b.create("t", 1)
		b.delete("t")
		b.create("t", 1)
		for name, id := range map[string]metadata.TopicID{"an id of a topic that was deleted": old, "no id": {},
			"some id": {1: 2}} {
			resp := producedTo(b.client, 13, "t", id, values([]byte("v")))
			wantCode(t, name, resp.Topics[0].Partitions[0].ErrorCode, kerr.UnknownTopicID.Code)
			if resp.Topics[0].TopicID != id {
				t.Errorf("%s: answered for %x", name, resp.Topics[0].TopicID)
			}
		}
		if end := b.logEnd("t", 0); end != 0 {
			t.Errorf("the log ends at %d", end)
		}
	})
}

func TestProduce_PROD_30_internal_topics_are_only_for_the_admin_client(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		if _, err := b.h.ensureInternalTopic(t.Context(), "__consumer_offsets"); err != nil {
			t.Fatal(err)
		}
		record := func() []byte { return batch.NewBuilder().Append(now(), []byte("k"), []byte("v")).Build() }
		wantCode(t, "a client", b.client.produced(9, "__consumer_offsets", record()).ErrorCode,
			kerr.InvalidTopicException.Code)
		wantCode(t, "__cluster_metadata", b.client.produced(9, "__cluster_metadata", record()).ErrorCode,
			kerr.UnknownTopicOrPartition.Code)
		admin := b.dial()
		admin.id = "__admin_client"
		wantCode(t, "the admin client", admin.produced(9, "__consumer_offsets", record()).ErrorCode, 0)
		if end := b.logEnd("__consumer_offsets", 0); end != 1 {
			t.Errorf("the log ends at %d", end)
		}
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
			if row := resp.Topics[0].Partitions[0]; row.ErrorCode != 0 || row.BaseOffset != int64(i) {
				t.Fatalf("answer %d: %+v", i, row)
			}
		}
		records := b.stored("t", 0)
		for i := range requests {
			h, err := batch.ParseHeader(records)
			testkit.Check(t, err)
			if err := batch.EachRecord(records[:h.Size()], 1<<20, func(_ int, r batch.Record) error {
				if string(r.Value) != fmt.Sprint(i) {
					t.Errorf("record %d is %s", i, r.Value)
				}
				return nil
			}); err != nil {
				t.Fatal(err)
			}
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
				if len(resp.Topics) != 2 || resp.Topics[0].Topic != "t" || resp.Topics[1].Topic != "u" ||
					len(resp.Topics[1].Partitions) != 1 {
					t.Fatalf("%+v", resp.Topics)
				}
				if row := resp.Topics[0].Partitions[0]; row.Partition != 0 || row.ErrorCode != 0 || row.BaseOffset != 0 {
					t.Errorf("%+v", row)
				}
				if end := b.logEnd("t", 0); end != 2 {
					t.Errorf("the log ends at %d", end)
				}
				if end := b.logEnd("t", 1); end > 1 || name == "many" && end != 1 {
					t.Errorf("the other log ends at %d", end)
				}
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
			wantCode(t, "without an id", row.ErrorCode, kerr.TransactionalIDAuthorizationFailed.Code)
		}
		req := produceRequestTo("t", metadata.TopicID{}, values([]byte("v")), transactional())
		id := "tx"
		req.TransactionID = &id
		rows = do[*kmsg.ProduceResponse](b.client, 9, req).Topics[0].Partitions
		wantCode(t, "a plain batch with an id", rows[0].ErrorCode, 0)
		wantCode(t, "no coordinator", rows[1].ErrorCode, kerr.NotEnoughReplicas.Code) // TXN_17: clients retry
		if b.logEnd("t", 0) != 1 || b.logEnd("t", 1) != 0 {
			t.Errorf("the logs end at %d, %d", b.logEnd("t", 0), b.logEnd("t", 1))
		}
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
			wantCode(t, "a partition that was another broker's", rows[1].ErrorCode, kerr.NotLeaderForPartition.Code)
		}
		if end := b.logEnd("t", 1); end != 0 {
			t.Errorf("the log ends at %d", end)
		}
	})
}

func TestProduce_PROD_22_24_too_few_in_sync_reject_acks_all_before_the_append(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1, "min.insync.replicas", "2")
		wantCode(t, "as many as there are replicas", b.client.produced(9, "t", values([]byte("v"))).ErrorCode, 0)
		b.info("t", 0, func(p *metadata.PartitionInfo) { p.Replicas = []int32{1, 2} })
		row := b.client.produced(9, "t", values([]byte("v")))
		wantCode(t, "acks all", row.ErrorCode, kerr.NotEnoughReplicas.Code)
		if row.BaseOffset != -1 || row.LogStartOffset != 0 || b.logEnd("t", 0) != 1 {
			t.Errorf("%+v, the log ends at %d", row, b.logEnd("t", 0))
		}
		req := produceOf("t", values([]byte("v")))
		req.Acks = 1
		wantCode(t, "acks 1", do[*kmsg.ProduceResponse](b.client, 9, req).Topics[0].Partitions[0].ErrorCode, 0)
	})
}
