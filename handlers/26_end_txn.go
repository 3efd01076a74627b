package handlers

import (
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// EndTxn (key 26), versions 0 to 5.
//
//	v2  PRODUCER_FENCED   v3  flexible   v4  TRANSACTION_ABORTABLE
//	v5  transaction V2: each EndTxn bumps the epoch, and returns the new producer ID and epoch (KIP-890)
func (h *Handlers) endTxn(r *wire.Request) {
	req := r.Body.(*kmsg.EndTxnRequest)
	reply := func(p txncoord.Producer, code int16) {
		resp := req.ResponseKind().(*kmsg.EndTxnResponse)
		resp.ErrorCode = downgradeProducerFenced(h.retriableDuringPromotion(code), r.Version, 2)
		resp.ProducerID, resp.ProducerEpoch = p.ID, p.Epoch
		r.Reply(resp)
	}
	if !h.mayTransaction(r, kmsg.ACLOperationWrite, req.TransactionalID) {
		reply(txncoord.Producer{ID: -1, Epoch: -1}, kerr.TransactionalIDAuthorizationFailed.Code)
		return
	}
	h.Transactions.EndTxn(txncoord.EndTxn{
		ID: req.TransactionalID, Producer: txncoord.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch},
		Commit: req.Commit, V2: r.Version >= endTxnV2Since, Reply: reply,
	})
}
