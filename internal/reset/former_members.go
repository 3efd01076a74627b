package reset

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/groupcoord/streams"
	"github.com/kbroker/kbroker/handlers"
)

// formerMembers responds to members of groups that a reset has removed, or that an advance of the clock has expired.
// Kafka responds to a heartbeat for an unknown group with GROUP_ID_NOT_FOUND, which is fatal for clients. formerMembers
// returns UNKNOWN_MEMBER_ID instead, which makes them rejoin.
type formerMembers struct {
	*groupcoord.Service
	applies func() bool
}

// AskFormerMembersToRejoin replaces the group coordinator in h with a formerMembers. While applies returns false, the
// responses stay those of Kafka.
func AskFormerMembersToRejoin(h *handlers.Handlers, groups *groupcoord.Service, applies func() bool) {
	members := formerMembers{groups, applies}
	h.Groups, h.ConsumerGroups, h.ShareGroups, h.StreamsGroups = members, members, members, members
}

// askToRejoin replaces GROUP_ID_NOT_FOUND with UNKNOWN_MEMBER_ID if member is set, which means that the sender had
// already joined the group. In a heartbeat, only a joining member has epoch 0.
func (f formerMembers) askToRejoin(code *int16, member bool) {
	if member && *code == kerr.GroupIDNotFound.Code && f.applies() {
		*code = kerr.UnknownMemberID.Code
	}
}

// ConsumerGroupHeartbeat implements handlers.ConsumerGroups.
func (f formerMembers) ConsumerGroupHeartbeat(c groupcoord.Caller, r *kmsg.ConsumerGroupHeartbeatRequest,
	done func(*kmsg.ConsumerGroupHeartbeatResponse)) {
	member := r.MemberEpoch != 0
	f.Service.ConsumerGroupHeartbeat(c, r, func(resp *kmsg.ConsumerGroupHeartbeatResponse) {
		f.askToRejoin(&resp.ErrorCode, member)
		done(resp)
	})
}

// ShareGroupHeartbeat implements handlers.ShareGroups.
func (f formerMembers) ShareGroupHeartbeat(c groupcoord.Caller, r *kmsg.ShareGroupHeartbeatRequest,
	done func(*kmsg.ShareGroupHeartbeatResponse)) {
	member := r.MemberEpoch != 0
	f.Service.ShareGroupHeartbeat(c, r, func(resp *kmsg.ShareGroupHeartbeatResponse) {
		f.askToRejoin(&resp.ErrorCode, member)
		done(resp)
	})
}

// OffsetCommit implements handlers.Groups.
func (f formerMembers) OffsetCommit(c groupcoord.Caller, r *kmsg.OffsetCommitRequest,
	done func(*kmsg.OffsetCommitResponse)) {
	member := r.Generation >= 0
	f.Service.OffsetCommit(c, r, func(resp *kmsg.OffsetCommitResponse) {
		for i := range resp.Topics {
			for j := range resp.Topics[i].Partitions {
				f.askToRejoin(&resp.Topics[i].Partitions[j].ErrorCode, member)
			}
		}
		done(resp)
	})
}

// StreamsGroupHeartbeat implements handlers.StreamsGroups.
func (f formerMembers) StreamsGroupHeartbeat(c groupcoord.Caller, r *kmsg.StreamsGroupHeartbeatRequest,
	done streams.HeartbeatCallback) {
	member := r.MemberEpoch != 0
	f.Service.StreamsGroupHeartbeat(c, r,
		func(resp *kmsg.StreamsGroupHeartbeatResponse, missing []metadata.NewTopic) {
			f.askToRejoin(&resp.ErrorCode, member)
			done(resp, missing)
		})
}
