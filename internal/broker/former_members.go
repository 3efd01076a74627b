package broker

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/groupcoord/streams"
)

// formerMembers answers members of groups that a reset has removed. Kafka's answer to a heartbeat in a group that
// doesn't exist is GROUP_ID_NOT_FOUND, with which clients give up for good. With UNKNOWN_MEMBER_ID they join the group
// anew.
type formerMembers struct{ *groupcoord.Service }

// joinAnew replaces the code for a member. Members that join have epoch 0, those that leave a negative one.
func joinAnew(code *int16, member bool) {
	if member && *code == kerr.GroupIDNotFound.Code {
		*code = kerr.UnknownMemberID.Code
	}
}

// ConsumerGroupHeartbeat is part of handlers.ConsumerGroups.
func (f formerMembers) ConsumerGroupHeartbeat(c groupcoord.Caller, r *kmsg.ConsumerGroupHeartbeatRequest,
	done func(*kmsg.ConsumerGroupHeartbeatResponse)) {
	member := r.MemberEpoch != 0
	f.Service.ConsumerGroupHeartbeat(c, r, func(resp *kmsg.ConsumerGroupHeartbeatResponse) {
		joinAnew(&resp.ErrorCode, member)
		done(resp)
	})
}

// ShareGroupHeartbeat is part of handlers.ShareGroups.
func (f formerMembers) ShareGroupHeartbeat(c groupcoord.Caller, r *kmsg.ShareGroupHeartbeatRequest,
	done func(*kmsg.ShareGroupHeartbeatResponse)) {
	member := r.MemberEpoch != 0
	f.Service.ShareGroupHeartbeat(c, r, func(resp *kmsg.ShareGroupHeartbeatResponse) {
		joinAnew(&resp.ErrorCode, member)
		done(resp)
	})
}

// OffsetCommit is part of handlers.Groups.
func (f formerMembers) OffsetCommit(c groupcoord.Caller, r *kmsg.OffsetCommitRequest,
	done func(*kmsg.OffsetCommitResponse)) {
	member := r.Generation >= 0
	f.Service.OffsetCommit(c, r, func(resp *kmsg.OffsetCommitResponse) {
		for i := range resp.Topics {
			for j := range resp.Topics[i].Partitions {
				joinAnew(&resp.Topics[i].Partitions[j].ErrorCode, member)
			}
		}
		done(resp)
	})
}

// StreamsGroupHeartbeat is part of handlers.StreamsGroups.
func (f formerMembers) StreamsGroupHeartbeat(c groupcoord.Caller, r *kmsg.StreamsGroupHeartbeatRequest,
	done streams.Answer) {
	member := r.MemberEpoch != 0
	f.Service.StreamsGroupHeartbeat(c, r,
		func(resp *kmsg.StreamsGroupHeartbeatResponse, missing []metadata.NewTopic) {
			joinAnew(&resp.ErrorCode, member)
			done(resp, missing)
		})
}
