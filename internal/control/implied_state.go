package control

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/txncoord"
)

// applyImpliedState makes the coordinators' state match an error that a fault is about to inject. Otherwise a client
// that believes the error would wait for the broker: after UNKNOWN_MEMBER_ID, for example, it joins as a new member,
// and the group waits until the old member's session has timed out.
func (c *Control) applyImpliedState(req kmsg.Request, code int16) {
	group, memberID := memberOf(req)
	switch code {
	case kerr.UnknownMemberID.Code, kerr.IllegalGeneration.Code, kerr.FencedMemberEpoch.Code:
		if memberID != "" {
			clusterAccess{c}.Evict(group, memberID)
		}
	case kerr.RebalanceInProgress.Code, kerr.StaleMemberEpoch.Code:
		if memberID != "" {
			clusterAccess{c}.Rebalance(group)
		}
	case kerr.ProducerFenced.Code:
		c.fenceProducer(transactionalIDOf(req))
	}
}

// memberOf returns the group member that has sent a request. The member ID is empty if the request has none.
func memberOf(req kmsg.Request) (group, memberID string) {
	switch req := req.(type) {
	case *kmsg.JoinGroupRequest:
		return req.Group, req.MemberID
	case *kmsg.SyncGroupRequest:
		return req.Group, req.MemberID
	case *kmsg.HeartbeatRequest:
		return req.Group, req.MemberID
	case *kmsg.OffsetCommitRequest:
		return req.Group, req.MemberID
	case *kmsg.TxnOffsetCommitRequest:
		return req.Group, req.MemberID
	case *kmsg.ConsumerGroupHeartbeatRequest:
		return req.Group, req.MemberID
	case *kmsg.StreamsGroupHeartbeatRequest:
		return req.Group, req.MemberID
	case *kmsg.ShareGroupHeartbeatRequest:
		return req.GroupID, req.MemberID
	case *kmsg.LeaveGroupRequest:
		if len(req.Members) == 1 {
			return req.Group, req.Members[0].MemberID
		}
		return req.Group, req.MemberID
	case *kmsg.OffsetFetchRequest:
		if len(req.Groups) == 1 && req.Groups[0].MemberID != nil {
			return req.Groups[0].Group, *req.Groups[0].MemberID
		}
	}
	return "", ""
}

// transactionalIDOf returns the transactional ID of a request that is part of a transaction, or "".
func transactionalIDOf(req kmsg.Request) string {
	switch req := req.(type) {
	case *kmsg.ProduceRequest:
		if req.TransactionID != nil {
			return *req.TransactionID
		}
	case *kmsg.AddPartitionsToTxnRequest:
		return req.TransactionalID
	case *kmsg.AddOffsetsToTxnRequest:
		return req.TransactionalID
	case *kmsg.TxnOffsetCommitRequest:
		return req.TransactionalID
	case *kmsg.EndTxnRequest:
		return req.TransactionalID
	}
	return ""
}

// fenceProducer does what a second producer with the same transactional ID would do: it aborts the open transaction,
// and bumps the epoch. It doesn't wait for the result.
func (c *Control) fenceProducer(id string) {
	for _, b := range c.cfg.Brokers() {
		// Use the coordinator's copy of the ID, because the memory of a Produce request is reused.
		if d, found, _ := b.Transactions().Describe(id); found {
			b.Transactions().InitProducerID(txncoord.InitProducerID{
				ID:            d.ID,
				TimeoutMillis: d.TimeoutMillis,
				Expected:      txncoord.Producer{ID: -1, Epoch: -1},
				Reply:         func(txncoord.Producer, int16) {},
			})
		}
	}
}
