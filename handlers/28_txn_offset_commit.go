package handlers

import (
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TxnOffsetCommit (key 28), versions 0 to 6, stores a group's offsets as part of a transaction. They take effect when
// the transaction commits.
//
//	v2  leader epoch   v3  flexible; generation and member are checked (KIP-447)   v4  TRANSACTION_ABORTABLE
//	v5  also adds the group's partition of __consumer_offsets to the transaction (KIP-890)   v6  topic IDs
func (h *Handlers) txnOffsetCommit(r *wire.Request) {
	req := r.Body.(*kmsg.TxnOffsetCommitRequest)
	reply := func(resp *kmsg.TxnOffsetCommitResponse) { r.Reply(resp) }
	if rejected := h.authorizeTxnOffsets(r, req.TransactionalID, req.Group); rejected != nil {
		rejectTxnOffsets(r, req, rejected.Code, reply)
		return
	}
	allowed, rejected := permitted(h, req.Topics, func(t *kmsg.TxnOffsetCommitRequestTopic) bool {
		return h.mayTopicOrID(r, kmsg.ACLOperationRead, t.Topic, t.TopicID)
	})
	req.Topics = allowed
	if len(rejected) > 0 {
		rows, response := txnOffsetErrors(rejected, kerr.TopicAuthorizationFailed.Code), reply
		reply = func(resp *kmsg.TxnOffsetCommitResponse) {
			resp.Topics = append(rows, resp.Topics...)
			response(resp)
		}
		if len(allowed) == 0 {
			rejectTxnOffsets(r, req, kerr.TopicAuthorizationFailed.Code, reply)
			return
		}
	}
	if h.hasLinks() {
		h.linkedTxnCommit(r, req, reply)
		return
	}
	h.commitTxnOffsets(r, req, reply)
}

// commitTxnOffsets commits the offsets that have passed authorization.
func (h *Handlers) commitTxnOffsets(r *wire.Request, req *kmsg.TxnOffsetCommitRequest,
	reply func(*kmsg.TxnOffsetCommitResponse)) {
	if req.Group == "" {
		rejectTxnOffsets(r, req, kerr.InvalidGroupID.Code, reply)
		return
	}
	tp := storage.TopicPartition{Topic: offsetsTopic, Partition: h.Groups.PartitionFor(req.Group)}
	p, err := h.Partitions.Partition(tp.Topic, tp.Partition)
	if err == nil {
		err = p.Serving() // only the leader has the producer's current state
	}
	if err != nil {
		rejectTxnOffsets(r, req, kerr.NotCoordinator.Code, reply)
		return
	}
	rules := txncoord.OffsetRules{Version: r.Version, Verify: h.verificationEnabled()}
	verification := rules.Verification()
	var admit func()
	admit = func() {
		if !verification.Decide(p.TxnPoint(req.ProducerID, req.ProducerEpoch, batch.NoSequence)) {
			h.Groups.TxnOffsetCommit(req, verification.Point(), reply)
			return
		}
		h.addOrVerify(req.TransactionalID, txncoord.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch},
			[]storage.TopicPartition{tp}, rules.Adds(), func(codes []int16) {
				code := rules.ErrorCode(codes[0])
				if h.retriableDuringPromotion(codes[0]) != codes[0] {
					code = kerr.CoordinatorLoadInProgress.Code
				}
				if code != 0 {
					rejectTxnOffsets(r, req, code, reply)
					return
				}
				admit()
			})
	}
	admit()
}

// rejectTxnOffsets responds with the same error code for every partition.
func rejectTxnOffsets(r *wire.Request, req *kmsg.TxnOffsetCommitRequest, code int16,
	reply func(*kmsg.TxnOffsetCommitResponse)) {
	resp := req.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
	resp.Topics = txnOffsetErrors(req.Topics, code)
	reply(resp)
}

func txnOffsetErrors(topics []kmsg.TxnOffsetCommitRequestTopic, code int16) []kmsg.TxnOffsetCommitResponseTopic {
	rows := make([]kmsg.TxnOffsetCommitResponseTopic, len(topics))
	for i, t := range topics {
		rows[i].Topic, rows[i].TopicID = t.Topic, t.TopicID
		for _, p := range t.Partitions {
			rows[i].Partitions = append(rows[i].Partitions,
				kmsg.TxnOffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: code})
		}
	}
	return rows
}
