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
func (s *Shard) joinModern(out *coord.Output, id string, j *joinContext) (handled bool) {
	g := s.modernGroup(id)
	if g == nil {
		return false
	}

	hasMembers := g.NumMembers() > 0
	switch {
	case hasMembers && g.Type() == modern.Consumer:
		s.joinConsumerGroup(out, g.(*consumer.Group), j)
	case hasMembers, g.Type() == modern.Share:
		j.response.fail(out, "", kerr.InconsistentGroupProtocol)
	case j.memberID != "":
		j.response.fail(out, j.memberID, kerr.UnknownMemberID)
	default: // delete the empty group, so that the caller can create a classic one
		out.Write(coord.Write{Records: g.Tombstones()})
		return false
	}
	return true
}

// joinConsumerGroup handles the JoinGroup request of a classic client whose group is a consumer group (MIGR-04).
func (s *Shard) joinConsumerGroup(out *coord.Output, g *consumer.Group, j *joinContext) {
	join := &consumer.ClassicJoin{
		MemberID:               j.memberID,
		InstanceID:             j.instanceID,
		RebalanceTimeoutMillis: j.rebalanceTimeoutMillis,
		ProtocolType:           j.protocolType,
		RequiresKnownID:        j.response.version >= joinWithKnownID,
		ClassicMember:          consumer.ClassicMember{SessionTimeoutMillis: j.sessionTimeoutMillis},
	}
	for _, p := range j.protocols {
		join.Protocols = append(join.Protocols, consumer.ClassicProtocol{Name: p.name, Metadata: p.metadata})
	}

	g.JoinClassic(out, j.caller, join, func(out *coord.Output, joined consumer.ClassicJoinResult, code int16) {
		resp := joinResponse(joined.MemberID)
		resp.ErrorCode = code
		if code == 0 {
			resp.Generation = joined.Epoch
			resp.ProtocolType = new(protocolTypeConsumer)
			resp.Protocol = &joined.Protocol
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
