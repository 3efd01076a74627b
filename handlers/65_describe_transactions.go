package handlers

import (
	"slices"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeTransactions (key 65), version 0 (KIP-664). The response omits topics that the client isn't authorized to
// describe.
func (h *Handlers) describeTransactions(r *wire.Request) {
	req := r.Body.(*kmsg.DescribeTransactionsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeTransactionsResponse)
	for _, id := range req.TransactionalIDs {
		row := kmsg.NewDescribeTransactionsResponseTransactionState()
		row.TransactionalID = id
		resp.TransactionStates = append(resp.TransactionStates, h.describeTransaction(r, id, row))
	}
	r.Reply(resp)
}

func (h *Handlers) describeTransaction(r *wire.Request, id string,
	row kmsg.DescribeTransactionsResponseTransactionState) kmsg.DescribeTransactionsResponseTransactionState {
	if !h.mayTransaction(r, kmsg.ACLOperationDescribe, id) {
		row.ErrorCode = kerr.TransactionalIDAuthorizationFailed.Code
		return row
	}
	if id == "" {
		row.ErrorCode = kerr.InvalidRequest.Code
		return row
	}
	d, found, err := h.Transactions.Describe(id)
	switch {
	case err != nil:
		row.ErrorCode = coord.ResponseCode(err)
		return row
	case !found:
		row.ErrorCode = kerr.TransactionalIDNotFound.Code
		return row
	}
	row.State, row.TimeoutMillis, row.StartTimestamp = d.State.String(), d.TimeoutMillis, d.StartMillis
	row.ProducerID, row.ProducerEpoch = d.Producer.ID, d.Producer.Epoch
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
		return !h.mayTopic(r, kmsg.ACLOperationDescribe, t.Topic)
	})
	return row
}
