package handlers

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const produceMin, produceMax = 3, 13

// wantErrorRow checks the code of an error entry, and that its offsets and timestamps are -1 (PROD-16). The exception
// is the log start offset, which must equal logStart.
func wantErrorRow(t testing.TB, what string, row kmsg.ProduceResponseTopicPartition, code *kerr.Error, logStart int64) {
	t.Helper()
	expect.ErrorCode(t, what, row.ErrorCode, code)
	expect.Equal(t, what+": base offset", row.BaseOffset, -1)
	expect.Equal(t, what+": log append time", row.LogAppendTime, -1)
	expect.Equal(t, what+": log start offset", row.LogStartOffset, logStart)
}

// wantRecordErrors checks which records of a batch an entry reports as rejected, and that each has a message.
func wantRecordErrors(t testing.TB, what string, row kmsg.ProduceResponseTopicPartition, indexes ...int32) {
	t.Helper()
	var got []int32
	for _, e := range row.ErrorRecords {
		got = append(got, e.RelativeOffset)
		expect.Equal(t, fmt.Sprintf("%s: record %d has an error message", what, e.RelativeOffset), e.ErrorMessage != nil,
			true)
	}
	expect.RequireEqual(t, what+": indexes of the rejected records", got, indexes)
}

// failing is a partition whose appends and reads fail.
type failing struct {
	Partition
	err error
}

func (f failing) AppendBatches(_ []replica.AppendRequest, done []storage.Appended) {
	for i := range done {
		done[i].Err = f.err
	}
}
func (f failing) Read(replica.ReadRequest) (replica.ReadResult, error) {
	return replica.ReadResult{}, f.err
}

func (b *dataBroker) fails(topic string, partition int32, err error) {
	b.faults.wrap(topic, partition, func(p Partition) (Partition, error) { return failing{p, err}, nil })
}

func TestProduce_PROD_34_each_error_of_the_log_has_its_code(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		for _, c := range []struct {
			err  error
			code *kerr.Error
		}{
			{fmt.Errorf("append: %w", storage.ErrStorage), kerr.KafkaStorageError},
			{storage.ErrMemoryBudget, kerr.KafkaStorageError},
			{storage.ErrInvalidProducerEpoch, kerr.InvalidProducerEpoch},
			{replica.ErrShuttingDown, kerr.NotLeaderForPartition},
			{errors.New("never heard of"), kerr.UnknownServerError},
		} {
			b.fails("t", 0, c.err)
			row := b.client.produced(9, "t", values([]byte("v")))
			wantErrorRow(t, fmt.Sprintf("Produce whose append fails with %q", c.err), row, c.code, -1)
		}
	})
}

func TestProduce_PROD_17_18_20_21_rejected_records_are_listed(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("c", 1, "cleanup.policy", "compact")
		b.create("t", 1, "message.timestamp.before.max.ms", "60000")
		null := batch.NewBuilder().Append(now(), []byte("k"), nil).Append(now(), nil, nil).Build()
		for _, v := range []int16{7, 8, 12} {
			row := b.client.produced(v, "c", slices.Clone(null))
			what := fmt.Sprintf("Produce v%d of a null key", v)
			wantErrorRow(t, what, row, kerr.InvalidRecord, 0)
			expect.Equal(t, what+" has an error message", row.ErrorMessage != nil, v >= 8)
			if v < 8 {
				wantRecordErrors(t, what, row)
			} else {
				wantRecordErrors(t, what, row, 1)
			}
		}

		late := batch.NewBuilder().Append(now()-61_000, nil, nil).Append(now(), nil, nil).Append(now()+7_200_000, nil,
			nil).Build()
		row := b.client.produced(9, "t", late)
		const what = "Produce of records that are too old and too new"
		wantErrorRow(t, what, row, kerr.InvalidTimestamp, 0)
		wantRecordErrors(t, what, row, 0, 2)
		if message := shownText(row.ErrorRecords[1].ErrorMessage); !strings.Contains(message, "out of range") {
			t.Errorf(`error message of record 2: got %q, want "out of range" in it`, message)
		}

		// Kafka 4.4.0 accepts this timestamp type if the records' timestamps are valid.
		stamped := batch.NewBuilder().SetLogAppendTime(now()).Append(now(), nil, nil).Build()
		expect.ErrorCode(t, "LogAppendTime in a CreateTime topic", b.client.produced(9, "t", stamped).ErrorCode, nil)
	})
}

// A topic or partition that is listed more than once has one entry in the response, and a partition's last records
// apply. This was observed with Kafka 4.4.0.
func TestProduce_a_topic_or_partition_that_is_listed_twice_has_one_entry(t *testing.T) {
	for name, extra := range map[string]int{"few partitions": 0, "many partitions": 2 * maxLinearSearch} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, b *dataBroker) {
				b.create("a", int32(3+extra))
				b.create("b", 1)
				req := kmsg.NewPtrProduceRequest()
				req.Acks, req.TimeoutMillis = -1, 1000
				empty := produceTopicOf("b", 0, nil)
				empty.Partitions = nil
				req.Topics = append(req.Topics, empty, produceTopicOf("a", 0, values([]byte("lost"))),
					produceTopicOf("b", 0, values([]byte("b"))),
					produceTopicOf("a", 1, values([]byte("a1"))), produceTopicOf("a", 0, values([]byte("y"), []byte("z"))))
				for i := range extra {
					req.Topics = append(req.Topics, produceTopicOf("a", int32(3+i), values(nil)))
				}
				resp := do[*kmsg.ProduceResponse](b.client, 9, req)
				expect.RequireEqual(t, "topics", len(resp.Topics), 2)
				expect.RequireEqual(t, "partitions of topic a", len(resp.Topics[0].Partitions), 2+extra)
				expect.RequireEqual(t, "partitions of topic b", len(resp.Topics[1].Partitions), 1)
				expect.Equal(t, "log end offset of a-0, with only its last records", b.logEnd("a", 0), 2)

				req.Topics = []kmsg.ProduceRequestTopic{empty}
				resp = do[*kmsg.ProduceResponse](b.client, 9, req)
				expect.Equal(t, "entries for a topic without partitions", resp.Topics, nil, cmpopts.EquateEmpty())
			})
		})
	}
}

func TestProduce_IDEM_03_04_05_06_07_09_sequences_and_epochs_are_validated(t *testing.T) {
	type step struct {
		epoch    int16
		sequence int32
		records  int
		code     *kerr.Error // nil: no error
		offset   int64
	}
	for name, steps := range map[string][]step{
		"IDEM-03 a duplicate of the last five has its own offset": {{0, 0, 2, nil, 0}, {0, 2, 1, nil, 2}, {0, 3, 1, nil, 3},
			{0, 0, 2, nil, 0}, {0, 3, 1, nil, 3}, {0, 4, 1, nil, 4}},
		"IDEM-04 a gap": {{0, 0, 1, nil, 0}, {0, 2, 1, kerr.OutOfOrderSequenceNumber, -1},
			{0, 1, 1, nil, 1}},
		"IDEM-04 wraps":                 {{0, 1<<31 - 2, 3, nil, 0}, {0, 1, 1, nil, 3}},
		"IDEM-04 same begin, other end": {{0, 0, 1, nil, 0}, {0, 0, 2, kerr.OutOfOrderSequenceNumber, -1}},
		"IDEM-05 older than the window": {{0, 0, 1, nil, 0}, {0, 1, 1, nil, 1}, {0, 2, 1, nil, 2}, {0, 3, 1, nil, 3},
			{0, 4, 1, nil, 4}, {0, 5, 1, nil, 5}, {0, 0, 1, kerr.OutOfOrderSequenceNumber, -1}, {0, 1, 1, nil, 1}},
		"IDEM-06 a higher epoch begins at 0": {{0, 0, 1, nil, 0}, {1, 1, 1, kerr.OutOfOrderSequenceNumber, -1},
			{1, 0, 1, nil, 1}},
		"IDEM-07 an unknown producer starts anywhere": {{3, 77, 1, nil, 0}, {3, 78, 1, nil, 1}},
		"IDEM-09 a lower epoch": {{2, 0, 1, nil, 0}, {1, 0, 1, kerr.InvalidProducerEpoch, -1},
			{2, 1, 1, nil, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, b *dataBroker) {
				b.create("t", 1)
				for i, s := range steps {
					row := b.client.produced(9, "t", sequenced(4711, s.epoch, s.sequence, s.records))
					what := fmt.Sprintf("step %d, epoch %d, sequence %d", i, s.epoch, s.sequence)
					expect.ErrorCode(t, what, row.ErrorCode, s.code)
					expect.Equal(t, what+": base offset", row.BaseOffset, s.offset)
				}
			})
		})
	}
}

// acceptAllAdmission reports that every partition belongs to every transaction.
type acceptAllAdmission struct{ Admission }

func (acceptAllAdmission) AddPartitions(r *txncoord.AddPartitions) { r.Reply(0) }

func (acceptAllAdmission) VerifyPartitions(r *txncoord.VerifyPartitions) {
	r.Reply(make([]int16, len(r.Partitions)))
}

func TestProduce_IDEM_07_a_transaction_with_its_own_epoch_starts_at_0(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		b.h.Admission = acceptAllAdmission{}
		send := func(version int16, producer int64, sequence int32) int16 {
			req := produceOf("t", batch.NewBuilder().SetProducer(producer, 0, sequence).SetTransactional().Append(now(), nil,
				[]byte("v")).Build())
			req.TransactionID = new("tx")
			return do[*kmsg.ProduceResponse](b.client, version, req).Topics[0].Partitions[0].ErrorCode
		}
		expect.ErrorCode(t, "Produce v11 that starts at sequence 7", send(11, 1, 7), nil)
		expect.ErrorCode(t, "Produce v12 that starts at sequence 7", send(12, 2, 7), kerr.OutOfOrderSequenceNumber)
		expect.ErrorCode(t, "Produce v12 that starts at sequence 0", send(12, 2, 0), nil)
		expect.ErrorCode(t, "Produce v12 that continues at sequence 1", send(12, 2, 1), nil)
	})
}

func TestProduce_IDEM_13_idempotence_does_not_need_acks_all(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		for i, acks := range []int16{1, 0, -1} {
			req := produceOf("t", sequenced(4711, 0, int32(i), 1))
			req.Acks = acks
			w := send[*kmsg.ProduceResponse](b.client, 9, req)
			if acks == 0 {
				continue
			}
			resp, _ := w.get()
			row := resp.Topics[0].Partitions[0]
			expect.ErrorCode(t, fmt.Sprintf("Produce with acks=%d", acks), row.ErrorCode, nil)
			expect.Equal(t, fmt.Sprintf("base offset with acks=%d", acks), row.BaseOffset, int64(i))
		}
	})
}

func TestProduce_plain_responses_are_encoded_as_kmsg_does(t *testing.T) {
	topics := []produceTopic{
		{name: "some-topic", id: metadata.TopicID{1, 2, 3}, rows: []produceRow{
			{partition: 0, info: storage.AppendInfo{FirstOffset: 1 << 40, LogAppendTimeMillis: -1, LogStartOffset: 7}},
			{partition: 300, code: 19, info: storage.AppendInfo{FirstOffset: -1, LogAppendTimeMillis: 12345678901,
				LogStartOffset: -1}},
		}},
		{name: strings.Repeat("n", 249), id: metadata.TopicID{9}, rows: []produceRow{{partition: 1}}},
	}
	for _, list := range [][]produceTopic{topics, topics[:1], nil} {
		for v := int16(produceMin); v <= produceMax; v++ {
			want := kmsg.NewPtrProduceResponse()
			want.SetVersion(v)
			for _, topic := range list {
				rt := kmsg.NewProduceResponseTopic()
				rt.Topic, rt.TopicID = topic.name, topic.id
				for _, row := range topic.rows {
					rp := kmsg.NewProduceResponseTopicPartition()
					rp.Partition, rp.ErrorCode, rp.BaseOffset, rp.LogAppendTime, rp.LogStartOffset = row.partition, row.code,
						row.info.FirstOffset, row.info.LogAppendTimeMillis, row.info.LogStartOffset
					rt.Partitions = append(rt.Partitions, rp)
				}
				want.Topics = append(want.Topics, rt)
			}

			var got []byte
			for _, chunk := range plainProduceBody(v, list).Chunks {
				got = append(got, chunk.Bytes...)
			}
			expect.Equal(t, fmt.Sprintf("bytes of the Produce v%d response with %d topics", v, len(list)), got,
				want.AppendTo(nil))
		}
	}
}
