package handlers

import (
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AddOffsetsToTxn (key 25), versions 0 to 4, adds the group's partition of __consumer_offsets to the transaction. A
// producer looks up the group's coordinator only afterwards, so this request may have to create that topic.
//
//	v2  PRODUCER_FENCED   v3  flexible   v4  TRANSACTION_ABORTABLE
func (h *Handlers) addOffsetsToTxn(r *wire.Request) {
	req := r.Body.(*kmsg.AddOffsetsToTxnRequest)
	resp := req.ResponseKind().(*kmsg.AddOffsetsToTxnResponse)
	rejected := h.authorizeTxnOffsets(r, req.TransactionalID, req.Group)
	if rejected == nil && h.coordinatorTopic(r, offsetsTopic) == nil {
		rejected = kerr.CoordinatorNotAvailable
	}
	if rejected != nil {
		resp.ErrorCode = rejected.Code
		r.Reply(resp)
		return
	}

	tp := storage.TopicPartition{Topic: offsetsTopic, Partition: h.Groups.PartitionFor(req.Group)}
	h.Transactions.AddPartitions(&txncoord.AddPartitions{
		ID: req.TransactionalID, Producer: txncoord.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch},
		Partitions: []storage.TopicPartition{tp},
		Reply: func(code int16) {
			resp.ErrorCode = downgradeProducerFenced(h.retriableDuringPromotion(code), r.Version, 2)
			r.Reply(resp)
		},
	})
}
