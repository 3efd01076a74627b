package handlers

import (
	"context"
	"time"

	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// InitProducerId (key 22), versions 0 to 5. Without a transactional ID, any broker allocates a new producer ID with
// epoch 0 (rule IDEM-01 in kafka-rules.md). With a transactional ID, the transaction coordinator handles the request.
//
//	v2  flexible           v3  the producer's previous ID and epoch (KIP-360)
//	v4  PRODUCER_FENCED    v5  TRANSACTION_ABORTABLE
func (h *Handlers) initProducerID(r *wire.Request) {
	req := r.Body.(*kmsg.InitProducerIDRequest)
	resp := kmsg.NewPtrInitProducerIDResponse()
	resp.ProducerID, resp.ProducerEpoch = -1, -1
	rejected := h.authorizeInitProducerID(r, req)
	switch {
	case rejected != nil:
		resp.ErrorCode = rejected.Code
	case req.TransactionalID != nil && *req.TransactionalID == "":
		resp.ErrorCode = kerr.InvalidRequest.Code
	// The request must have both a producer ID and an epoch, or neither (TXN-38).
	case r.Version >= 3 && (req.ProducerID == -1) != (req.ProducerEpoch == -1):
		resp.ErrorCode = kerr.InvalidRequest.Code
	case req.TransactionalID != nil &&
		(req.TransactionTimeoutMillis <= 0 ||
			int64(req.TransactionTimeoutMillis) > h.settings.transactionMaxTimeoutMillis):
		resp.ErrorCode = kerr.InvalidTransactionTimeout.Code
	case req.TransactionalID != nil:
		h.Transactions.InitProducerID(txncoord.InitProducerID{
			ID: *req.TransactionalID, TimeoutMillis: req.TransactionTimeoutMillis,
			Expected: txncoord.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch},
			Reply: func(p txncoord.Producer, code int16) {
				resp.ProducerID, resp.ProducerEpoch, resp.ErrorCode = p.ID, p.Epoch, downgradeProducerFenced(code, r.Version, 4)
				r.Reply(resp)
			},
		})
		return
	default:
		id, err := h.nextProducerID()
		if err != nil {
			resp.ErrorCode = h.code(err)
			break
		}
		resp.ProducerID, resp.ProducerEpoch = id, 0
	}
	r.Reply(resp)
}

// authorizeInitProducerID returns an error if the client isn't authorized to get a producer ID. For an idempotent
// producer, the Write permission on any topic is sufficient (KIP-679).
func (h *Handlers) authorizeInitProducerID(r *wire.Request, req *kmsg.InitProducerIDRequest) *kerr.Error {
	if id := req.TransactionalID; id != nil {
		if !h.mayTransaction(r, kmsg.ACLOperationWrite, *id) {
			return kerr.TransactionalIDAuthorizationFailed
		}
		return nil
	}
	if !h.hasClusterPermission(r, kmsg.ACLOperationIdempotentWrite) &&
		!h.Authorizer.AllowedOnAny(r.Conn.Session(), kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic) {
		h.logDenial(r, kmsg.ACLOperationIdempotentWrite, kmsg.ACLResourceTypeCluster, clusterResource)
		return kerr.ClusterAuthorizationFailed
	}
	return nil
}

// producerIDTimeout is how long to wait for the controller when this broker needs a new block of producer IDs.
const producerIDTimeout = 3 * time.Second

// nextProducerID returns a new producer ID. If no controller is reachable, it fails after producerIDTimeout, and the
// client retries.
func (h *Handlers) nextProducerID() (int64, error) {
	ctx, cancel := context.WithTimeout(h.Context, producerIDTimeout)
	defer cancel()
	return h.ProducerIDs.NextProducerID(ctx)
}
