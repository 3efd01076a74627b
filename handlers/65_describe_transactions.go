package handlers

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeTransactions (key 65), version 0 (KIP-664). The response omits topics that the client isn't authorized to
// describe.
func (h *Handlers) describeTransactions(r *wire.Request) {
	req := r.Body.(*kmsg.DescribeTransactionsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeTransactionsResponse)
	resp.TransactionStates = make([]kmsg.DescribeTransactionsResponseTransactionState, len(req.TransactionalIDs))
	all := newCountdown(len(req.TransactionalIDs), func() { r.Reply(resp) })
	for i, id := range req.TransactionalIDs {
		row := &resp.TransactionStates[i]
		row.Default()
		row.TransactionalID = id
		respond := func(d txncoord.Description, code int16) {
			row.ErrorCode = code
			if code == 0 {
				h.fillTransactionState(r, row, d)
			}
			all.done()
		}

		switch {
		case !h.mayTransaction(r, kmsg.ACLOperationDescribe, id):
			respond(txncoord.Description{}, kerr.TransactionalIDAuthorizationFailed.Code)
		case id == "":
			respond(txncoord.Description{}, kerr.InvalidRequest.Code)
		default:
			h.Transactions.DescribeTransaction(id, respond)
		}
	}
	all.done()
}

func (h *Handlers) fillTransactionState(r *wire.Request, row *kmsg.DescribeTransactionsResponseTransactionState,
	d txncoord.Description) {
	row.State, row.TimeoutMillis, row.StartTimestamp = d.State.String(), d.TimeoutMillis, d.StartMillis
	row.ProducerID, row.ProducerEpoch = d.Producer.ID, d.Producer.Epoch
	if r.Internal() {
		interbroker.SetTxnVersion(row, d.Version)
	}
	for i, p := range d.Partitions {
		if i == 0 || p.Topic != d.Partitions[i-1].Topic {
			t := kmsg.NewDescribeTransactionsResponseTransactionStateTopic()
			t.Topic = p.Topic
			row.Topics = append(row.Topics, t)
		}
		t := &row.Topics[len(row.Topics)-1]
		t.Partitions = append(t.Partitions, p.Partition)
	}
	row.Topics = slices.DeleteFunc(row.Topics, func(t kmsg.DescribeTransactionsResponseTransactionStateTopic) bool {
		return !h.seesTopic(r, t.Topic)
	})
}
