package handlers

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// txnPartitions holds the partitions of an AddPartitionsToTxn request and their error codes.
type txnPartitions struct {
	partitions []storage.TopicPartition
	codes      []int16
	rejected   bool
}

// add adds partitions of a topic. allowed is set if the client is authorized to write to the topic.
func (t *txnPartitions) add(img *metadata.Image, topic string, partitions []int32, allowed bool) {
	for _, n := range partitions {
		code := checkTxnPartition(img, topic, n, allowed)
		t.partitions, t.codes = append(t.partitions, storage.TopicPartition{Topic: topic, Partition: n}),
			append(t.codes, code)
		t.rejected = t.rejected || code != 0
	}
}

// markNotAttempted sets OPERATION_NOT_ATTEMPTED on the partitions without an error, because other partitions were
// rejected (rule TXN-09 in kafka-rules.md).
func (t *txnPartitions) markNotAttempted() {
	for i, code := range t.codes {
		if code == 0 {
			t.codes[i] = kerr.OperationNotAttempted.Code
		}
	}
}

func (t *txnPartitions) all(code int16) {
	for i := range t.codes {
		t.codes[i] = code
	}
}

// AddPartitionsToTxn (key 24), versions 0 to 5.
//
//	v2  PRODUCER_FENCED
//	v3  flexible
//	v4  multiple transactions and verify-only mode, both for brokers only (KIP-890)
//	v5  TRANSACTION_ABORTABLE
func (h *Handlers) addPartitionsToTxn(r *wire.Request) {
	req := r.Body.(*kmsg.AddPartitionsToTxnRequest)
	if r.Version >= 4 {
		h.addPartitionsBatched(r, req)
		return
	}
	resp := req.ResponseKind().(*kmsg.AddPartitionsToTxnResponse)
	var requested txnPartitions
	img := h.Metadata.Image()
	mayWrite := h.mayTransaction(r, kmsg.ACLOperationWrite, req.TransactionalID)
	for _, t := range req.Topics {
		// Only brokers may add partitions of internal topics to a transaction.
		requested.add(img, t.Topic, t.Partitions,
			mayWrite && !metadata.IsInternalTopic(t.Topic) && h.mayTopic(r, kmsg.ACLOperationWrite, t.Topic))
	}
	reply := func() {
		i := 0
		for _, t := range req.Topics {
			topic := kmsg.NewAddPartitionsToTxnResponseTopic()
			topic.Topic = t.Topic
			for _, n := range t.Partitions {
				row := kmsg.NewAddPartitionsToTxnResponseTopicPartition()
				row.Partition, row.ErrorCode = n, downgradeProducerFenced(requested.codes[i], r.Version, 2)
				topic.Partitions = append(topic.Partitions, row)
				i++
			}
			resp.Topics = append(resp.Topics, topic)
		}
		r.Reply(resp)
	}
	if !mayWrite {
		requested.all(kerr.TransactionalIDAuthorizationFailed.Code)
		reply()
		return
	}
	if requested.rejected {
		requested.markNotAttempted()
		reply()
		return
	}
	h.Transactions.AddPartitions(&txncoord.AddPartitions{
		ID: req.TransactionalID, Producer: txncoord.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch},
		Partitions: requested.partitions,
		Reply: func(code int16) {
			requested.all(h.retriableDuringPromotion(code))
			reply()
		},
	})
}

// addPartitionsBatched handles the batched form of the request, which brokers send.
func (h *Handlers) addPartitionsBatched(r *wire.Request, req *kmsg.AddPartitionsToTxnRequest) {
	resp := req.ResponseKind().(*kmsg.AddPartitionsToTxnResponse)
	if !h.mayCluster(r, kmsg.ACLOperationClusterAction) {
		resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		r.Reply(resp)
		return
	}
	img := h.Metadata.Image()
	requested := make([]txnPartitions, len(req.Transactions))
	all := newCountdown(len(req.Transactions), func() {
		for i, t := range req.Transactions {
			txn := kmsg.NewAddPartitionsToTxnResponseTransaction()
			txn.TransactionalID = t.TransactionalID
			at := 0
			for _, rt := range t.Topics {
				topic := kmsg.NewAddPartitionsToTxnResponseTransactionTopic()
				topic.Topic = rt.Topic
				for _, n := range rt.Partitions {
					row := kmsg.NewAddPartitionsToTxnResponseTransactionTopicPartition()
					row.Partition, row.ErrorCode = n, requested[i].codes[at]
					topic.Partitions = append(topic.Partitions, row)
					at++
				}
				txn.Topics = append(txn.Topics, topic)
			}
			resp.Transactions = append(resp.Transactions, txn)
		}
		r.Reply(resp)
	})
	for i, t := range req.Transactions {
		a := &requested[i]
		for _, rt := range t.Topics {
			a.add(img, rt.Topic, rt.Partitions, true)
		}
		producer := txncoord.Producer{ID: t.ProducerID, Epoch: t.ProducerEpoch}
		switch {
		case a.rejected:
			a.markNotAttempted()
			all.done()
		case t.VerifyOnly:
			h.Transactions.VerifyPartitions(&txncoord.VerifyPartitions{ID: t.TransactionalID, Producer: producer,
				Partitions: a.partitions, NoWait: true, Reply: func(codes []int16) {
					copy(a.codes, codes)
					all.done()
				}})
		default:
			h.Transactions.AddPartitions(&txncoord.AddPartitions{ID: t.TransactionalID, Producer: producer,
				Partitions: a.partitions, NoWait: true, Reply: func(code int16) {
					a.all(code)
					all.done()
				}})
		}
	}
	all.done()
}
