package handlers

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// markersFirst is a coordinator that adds partitions to a transaction once the previous transaction's markers are
// written. Its first queries wait for those markers.
type markersFirst struct {
	Admission
	b *dataBroker
	// waits is how many queries wait for markers.
	waits   int
	queries int
}

func (m *markersFirst) AddPartitions(r *txncoord.AddPartitions) {
	m.queries++
	if m.queries <= m.waits {
		for _, p := range r.Partitions {
			m.b.append(p.Topic, p.Partition, storage.OriginCoordinator,
				batch.EndTxnMarker(now(), r.Producer.ID, r.Producer.Epoch, batch.ControlCommit, 0))
		}
	}
	r.Reply(0)
}

// movedCases lists the outcomes of a transaction's first write if markers arrive during the verification.
var movedCases = []struct {
	name           string
	waits, queries int
	want           *kerr.Error
}{
	{"no marker comes", 0, 1, nil},
	{"the last transaction's marker comes", 1, 2, nil},
	{"a marker comes each time", 9, 2, kerr.NotEnoughReplicas}, // the transaction may have ended again (TXN-20)
}

func TestProduce_TXN_20_verification_is_repeated_once_if_a_marker_arrives_during_it(t *testing.T) {
	for _, c := range movedCases {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(t *testing.T, b *dataBroker) {
				b.create("t", 2)
				record := func(epoch int16) []byte {
					return batch.NewBuilder().SetProducer(7, epoch, 0).SetTransactional().Append(now(), nil, []byte("v")).Build()
				}
				b.append("t", 0, storage.OriginClient, record(0))
				coordinator := &markersFirst{b: b, waits: c.waits}
				b.h.Admission = coordinator
				req := produceRequestTo("t", [16]byte{}, record(1), record(1))
				req.TransactionID = new("tx")

				for _, row := range do[*kmsg.ProduceResponse](b.client, 12, req).Topics[0].Partitions {
					expect.ErrorCode(t, fmt.Sprintf("Produce to partition %d", row.Partition), row.ErrorCode, c.want)
					p, err := b.node.Partition("t", row.Partition)
					testkit.Check(t, err)
					_, ongoing := p.TxnPoint(7, 1, batch.NoSequence)
					expect.Equal(t, fmt.Sprintf("the next transaction is open in partition %d", row.Partition), ongoing, c.want == nil)
				}
				expect.Equal(t, "requests to the coordinator", coordinator.queries, c.queries)
			})
		})
	}
}

func TestProduce_TXN_39_transactional_batches_of_two_producers_are_rejected(t *testing.T) {
	for name, second := range map[string]txncoord.Producer{"ID": {ID: 8, Epoch: 1}, "epoch": {ID: 7, Epoch: 0}} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, b *dataBroker) {
				b.create("t", 2)
				record := func(p txncoord.Producer) []byte {
					return batch.NewBuilder().SetProducer(p.ID, p.Epoch, 0).SetTransactional().Append(now(), nil, nil).Build()
				}
				b.h.Admission = &markersFirst{b: b}
				req := produceRequestTo("t", [16]byte{}, record(txncoord.Producer{ID: 7, Epoch: 1}), record(second))
				req.TransactionID = new("tx")
				for _, row := range do[*kmsg.ProduceResponse](b.client, 12, req).Topics[0].Partitions {
					expect.ErrorCode(t, fmt.Sprintf("Produce to partition %d", row.Partition), row.ErrorCode,
						kerr.InvalidProducerIDMapping)
					p, err := b.node.Partition("t", row.Partition)
					testkit.Check(t, err)
					_, highWatermark, _ := p.Offsets()
					expect.Equal(t, fmt.Sprintf("high watermark of partition %d", row.Partition), highWatermark, 0)
				}
			})
		})
	}
}

// offsetsLog is the groups' coordinator, reduced to appending a record for each TxnOffsetCommit.
type offsetsLog struct {
	Groups
	b *dataBroker
}

func (offsetsLog) PartitionFor(string) int32 { return 0 }

func (o offsetsLog) TxnOffsetCommit(r *kmsg.TxnOffsetCommitRequest, verified *storage.TxnPoint,
	done func(*kmsg.TxnOffsetCommitResponse)) {
	p, err := o.b.node.Partition(offsetsTopic, 0)
	if err == nil {
		_, err = p.Append(replica.AppendRequest{Acks: 1, Origin: storage.OriginCoordinator, Verified: verified,
			Batch: batchtest.Parse(batch.NewBuilder().SetProducer(r.ProducerID, r.ProducerEpoch, batch.NoSequence).
				SetTransactional().Append(now(), []byte("k"), nil).Build())})
	}
	row := kmsg.NewTxnOffsetCommitResponseTopicPartition()
	row.ErrorCode = o.b.h.code(err)
	resp := r.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
	resp.Topics = []kmsg.TxnOffsetCommitResponseTopic{{Topic: r.Topics[0].Topic,
		Partitions: []kmsg.TxnOffsetCommitResponseTopicPartition{row}}}
	done(resp)
}

func TestTxnOffsetCommit_TXN_20_verification_is_repeated_once_if_a_marker_arrives_during_it(t *testing.T) {
	for _, c := range movedCases {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(t *testing.T, b *dataBroker) {
				if _, err := b.h.ensureInternalTopic(t.Context(), offsetsTopic); err != nil {
					t.Fatal(err)
				}
				coordinator := &markersFirst{b: b, waits: c.waits}
				b.h.Admission, b.h.Groups = coordinator, offsetsLog{b: b}
				req := kmsg.NewPtrTxnOffsetCommitRequest()
				req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch = "tx", "g", 7, 1
				req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t",
					Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{kmsg.NewTxnOffsetCommitRequestTopicPartition()}}}

				row := do[*kmsg.TxnOffsetCommitResponse](b.client, 5, req).Topics[0].Partitions[0]
				expect.ErrorCode(t, "TxnOffsetCommit", row.ErrorCode, c.want)
				expect.Equal(t, "requests to the coordinator", coordinator.queries, c.queries)
			})
		})
	}
}
