package groupcoord

import (
	"github.com/kbroker/kbroker/groupcoord/consumer"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// consumerGroup returns the consumer group with the given ID, or nil if there is none.
func (s *Shard) consumerGroup(id string) *consumer.Group {
	g, _ := s.modernGroup(id).(*consumer.Group)
	return g
}

// joinModern handles a JoinGroup request whose group ID belongs to a consumer, share or streams group. It returns false
// if there is no such group, or if the group is empty and a classic group may replace it (rule MIGR-01 in
// kafka-rules.md). The caller then handles the request as a join of a classic group.
func (s *Shard) joinModern(out *coord.Output, id string, j *joinContext) bool {
	g := s.modernGroup(id)
	switch {
	case g == nil:
		return false
	case g.NumMembers() > 0 && g.Type() == modern.Consumer:
		s.joinConsumerGroup(out, g.(*consumer.Group), j)
	case g.NumMembers() > 0, g.Type() == modern.Share:
		j.response.fail(out, "", kerr.InconsistentGroupProtocol)
	case j.memberID == "":
		out.Write(coord.Write{Records: g.Tombstones()})
		return false
	default:
		j.response.fail(out, j.memberID, kerr.UnknownMemberID)
	}
	return true
}

func (s *Shard) joinConsumerGroup(out *coord.Output, g *consumer.Group, j *joinContext) {
	join := &consumer.ClassicJoin{
		MemberID: j.memberID, InstanceID: j.instanceID, RebalanceTimeoutMillis: j.rebalanceTimeoutMillis,
		ProtocolType: j.protocolType, RequiresKnownID: j.response.version >= 4,
		ClassicMember: consumer.ClassicMember{SessionTimeoutMillis: j.sessionTimeoutMillis},
	}
	for _, p := range j.protocols {
		join.Protocols = append(join.Protocols, consumer.ClassicProtocol{Name: p.name, Metadata: p.metadata})
	}
	g.JoinClassic(out, j.caller, join, func(out *coord.Output, place consumer.ClassicJoinResult, code int16) {
		resp := joinResponse(place.MemberID)
		resp.ErrorCode = code
		if code == 0 {
			resp.Generation, resp.Protocol, resp.ProtocolType = place.Epoch, &place.Protocol, new(protocolTypeConsumer)
		}
		j.response.reply(out, resp)
	})
}

func (s *Shard) syncConsumerGroup(out *coord.Output, g *consumer.Group, r *kmsg.SyncGroupRequest,
	delayed *delayedSync) {
	g.SyncClassic(out, r, func(out *coord.Output, assignment []byte, code int16) {
		resp := kmsg.NewPtrSyncGroupResponse()
		resp.ErrorCode = code
		if code == 0 {
			resp.ProtocolType, resp.Protocol, resp.MemberAssignment = r.ProtocolType, r.Protocol, assignment
		}
		delayed.reply(out, resp)
	})
}
