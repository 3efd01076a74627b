package handlers

import (
	"github.com/kbroker/kbroker/internal/share"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ShareAcknowledge (key 79), versions 1 and 2: a member of a share group acknowledges records (KIP-932).
//
//	v2  lock renewal (KIP-1222)
func (h *Handlers) shareAcknowledge(r *wire.Request) {
	req := r.Body.(*kmsg.ShareAcknowledgeRequest)
	resp := req.ResponseKind().(*kmsg.ShareAcknowledgeResponse)
	rejected := h.checkShareRequest(r, req.GroupID, req.MemberID)
	if rejected == nil {
		rejected = h.SharePartitions.ContinueForAcknowledge(*req.GroupID, *req.MemberID, req.ShareSessionEpoch)
	}
	if rejected != nil {
		resp.ErrorCode = rejected.Code
		r.Reply(resp)
		return
	}
	a := newShareAcks(*req.GroupID, *req.MemberID, r.Version, req.IsRenewAck)
	for i := range req.Topics {
		t := &req.Topics[i]
		for j := range t.Partitions {
			p := shareAckPartition{Key: share.Key{Topic: t.TopicID, Partition: t.Partitions[j].Partition}}
			for _, b := range t.Partitions[j].AcknowledgementBatches {
				p.acks = append(p.acks, share.Acknowledgement{First: b.FirstOffset, Last: b.LastOffset,
					Types: b.AcknowledgeTypes})
			}
			a.partitions = append(a.partitions, p)
		}
	}
	final := req.ShareSessionEpoch == share.FinalEpoch
	h.acknowledgeShares(r, a, func() {
		if final {
			h.SharePartitions.CloseSession(a.group, a.member)
		}
		h.respondShareAcknowledge(r, resp, a)
	})
}

func (h *Handlers) respondShareAcknowledge(r *wire.Request, resp *kmsg.ShareAcknowledgeResponse, a *shareAcks) {
	leaders := shareLeaders{img: h.Metadata.ApplyingImage()}
	resp.AcquisitionLockTimeoutMillis = int32(h.SharePartitions.Settings(a.group).LockDuration.Milliseconds())
	for i := range a.partitions {
		p := &a.partitions[i]
		if p.omitted {
			continue
		}
		row := kmsg.NewShareAcknowledgeResponseTopicPartition()
		row.Partition, row.ErrorCode, row.ErrorMessage = p.Partition, p.code, p.message()
		row.CurrentLeader.LeaderID, row.CurrentLeader.LeaderEpoch = leaders.of(h, p.code, p.Key)
		if n := len(resp.Topics); n == 0 || resp.Topics[n-1].TopicID != p.Topic {
			resp.Topics = append(resp.Topics, kmsg.ShareAcknowledgeResponseTopic{TopicID: p.Topic})
		}
		t := &resp.Topics[len(resp.Topics)-1]
		t.Partitions = append(t.Partitions, row)
	}
	for _, id := range leaders.ids {
		if host, port, ok := h.endpointIn(leaders.img, r, id); ok {
			resp.NodeEndpoints = append(resp.NodeEndpoints, kmsg.ShareAcknowledgeResponseNodeEndpoint{
				NodeID: id, Host: host, Port: port, Rack: leaders.img.Broker(id).Rack})
		}
	}
	r.Reply(resp)
}
