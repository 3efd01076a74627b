package handlers

import (
	"regexp"
	"slices"

	"github.com/kbroker/kbroker/internal/txncoord"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxPatternBytes is the maximum length of a regular expression that a client may send.
const maxPatternBytes = 1024

// ListTransactions (key 66, KIP-664), versions 0 to 2, lists the transactional IDs that this broker coordinates and
// that the client is authorized to describe.
//
//	v1  filter by transaction duration (KIP-994)
//	v2  filter by a pattern that must match the whole transactional ID (KIP-1152)
func (h *Handlers) listTransactions(r *wire.Request) {
	req := r.Body.(*kmsg.ListTransactionsRequest)
	resp := req.ResponseKind().(*kmsg.ListTransactionsResponse)
	resp.UnknownStateFilters, resp.TransactionStates = []string{}, []kmsg.ListTransactionsResponseTransactionState{}
	var pattern *regexp.Regexp
	if p := req.TransactionalIDPattern; p != nil && *p != "" {
		var err error
		if len(*p) <= maxPatternBytes {
			pattern, err = regexp.Compile("^(?:" + *p + ")$")
		}
		if pattern == nil || err != nil {
			resp.ErrorCode = kerr.InvalidRegularExpression.Code
			r.Reply(resp)
			return
		}
	}
	var states []string
	for _, s := range req.StateFilters {
		if txncoord.KnownState(s) {
			states = append(states, s)
		} else {
			resp.UnknownStateFilters = append(resp.UnknownStateFilters, s)
		}
	}
	list, loading := h.Transactions.List()
	if loading {
		resp.ErrorCode = kerr.CoordinatorLoadInProgress.Code
		list = nil
	}
	now := h.WallMillis()
	for _, d := range list {
		switch {
		case len(req.StateFilters) > 0 && !slices.Contains(states, d.State.String()):
			continue
		case len(req.ProducerIDFilters) > 0 && !slices.Contains(req.ProducerIDFilters, d.Producer.ID):
			continue
		case r.Version >= 1 && req.DurationFilterMillis >= 0 && now-d.StartMillis <= req.DurationFilterMillis:
			// As in Kafka, an ID that has never had a transaction has start time -1, so it passes every duration filter.
			continue
		case pattern != nil && !pattern.MatchString(d.ID):
			continue
		case !h.hasPermission(r, kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTransactionalId, d.ID):
			continue
		}
		row := kmsg.NewListTransactionsResponseTransactionState()
		row.TransactionalID, row.ProducerID, row.TransactionState = d.ID, d.Producer.ID, d.State.String()
		resp.TransactionStates = append(resp.TransactionStates, row)
	}
	r.Reply(resp)
}
