package groupcoord

import (
	"cmp"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/coord/coordtest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Each of these requests is valid if another coordinator has changed the group "g", or has created the group "new".
func TestService_sends_a_fatal_error_only_as_confirmed_coordinator(t *testing.T) {
	var c Caller
	for name, test := range map[string]struct {
		want *kerr.Error
		send func(w *world, done func(int16))
	}{
		"JoinGroup": {kerr.UnknownMemberID, func(w *world, done func(int16)) {
			w.JoinGroup(c, joinRequest("g", "m", 5), func(r *kmsg.JoinGroupResponse) { done(r.ErrorCode) })
		}},
		"SyncGroup": {kerr.UnknownMemberID, func(w *world, done func(int16)) {
			w.SyncGroup(c, &kmsg.SyncGroupRequest{Group: "g", MemberID: "m"},
				func(r *kmsg.SyncGroupResponse) { done(r.ErrorCode) })
		}},
		"Heartbeat": {kerr.UnknownMemberID, func(w *world, done func(int16)) {
			w.Heartbeat(c, &kmsg.HeartbeatRequest{Group: "g", MemberID: "m"},
				func(r *kmsg.HeartbeatResponse) { done(r.ErrorCode) })
		}},
		"LeaveGroup": {kerr.UnknownMemberID, func(w *world, done func(int16)) {
			req := &kmsg.LeaveGroupRequest{Version: 3, Group: "g", Members: []kmsg.LeaveGroupRequestMember{{MemberID: "m"}}}
			w.LeaveGroup(c, req, func(r *kmsg.LeaveGroupResponse) {
				if r.ErrorCode != 0 {
					done(r.ErrorCode)
					return
				}
				done(r.Members[0].ErrorCode)
			})
		}},
		"OffsetCommit": {kerr.UnknownMemberID, func(w *world, done func(int16)) {
			req := commitRequest("g", "t", 0, 1)
			req.MemberID, req.Generation = "m", 2
			w.OffsetCommit(c, req, func(r *kmsg.OffsetCommitResponse) { done(r.Topics[0].Partitions[0].ErrorCode) })
		}},
		"TxnOffsetCommit": {kerr.UnknownMemberID, func(w *world, done func(int16)) {
			req := &kmsg.TxnOffsetCommitRequest{Version: 3, Group: "g", MemberID: "m", Generation: 2,
				Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t",
					Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{}}}}}
			w.TxnOffsetCommit(req, nil, func(r *kmsg.TxnOffsetCommitResponse) { done(r.Topics[0].Partitions[0].ErrorCode) })
		}},
		"OffsetDelete": {kerr.GroupIDNotFound, func(w *world, done func(int16)) {
			w.OffsetDelete(c, &kmsg.OffsetDeleteRequest{Group: "new"},
				func(r *kmsg.OffsetDeleteResponse) { done(r.ErrorCode) })
		}},
		"DeleteGroups": {kerr.NonEmptyGroup, func(w *world, done func(int16)) {
			w.DeleteGroups(c, &kmsg.DeleteGroupsRequest{Groups: []string{"g"}},
				func(r *kmsg.DeleteGroupsResponse) { done(r.Groups[0].ErrorCode) })
		}},
		"DescribeGroups": {kerr.GroupIDNotFound, func(w *world, done func(int16)) {
			w.DescribeGroups(c, &kmsg.DescribeGroupsRequest{Version: 6, Groups: []string{"g", "new"}},
				func(r *kmsg.DescribeGroupsResponse) { done(cmp.Or(r.Groups[0].ErrorCode, r.Groups[1].ErrorCode)) })
		}},
		"ConsumerGroupHeartbeat": {kerr.GroupIDNotFound, func(w *world, done func(int16)) {
			w.ConsumerGroupHeartbeat(c, &kmsg.ConsumerGroupHeartbeatRequest{Group: "new", MemberID: "m", MemberEpoch: 1},
				func(r *kmsg.ConsumerGroupHeartbeatResponse) { done(r.ErrorCode) })
		}},
		"ConsumerGroupDescribe": {kerr.GroupIDNotFound, func(w *world, done func(int16)) {
			w.ConsumerGroupDescribe(c, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{"new"}},
				func(r *kmsg.ConsumerGroupDescribeResponse) { done(r.Groups[0].ErrorCode) })
		}},
		"StreamsGroupHeartbeat": {kerr.GroupIDNotFound, func(w *world, done func(int16)) {
			w.StreamsGroupHeartbeat(c, &kmsg.StreamsGroupHeartbeatRequest{Group: "new", MemberID: "m", MemberEpoch: 1},
				func(r *kmsg.StreamsGroupHeartbeatResponse, _ []metadata.NewTopic) { done(r.ErrorCode) })
		}},
		"StreamsGroupDescribe": {kerr.GroupIDNotFound, func(w *world, done func(int16)) {
			w.StreamsGroupDescribe(c, &kmsg.StreamsGroupDescribeRequest{Groups: []string{"new"}},
				func(r *kmsg.StreamsGroupDescribeResponse) { done(r.Groups[0].ErrorCode) })
		}},
		"ShareGroupHeartbeat": {kerr.GroupIDNotFound, func(w *world, done func(int16)) {
			w.ShareGroupHeartbeat(c, &kmsg.ShareGroupHeartbeatRequest{GroupID: "new", MemberID: "m", MemberEpoch: 1},
				func(r *kmsg.ShareGroupHeartbeatResponse) { done(r.ErrorCode) })
		}},
		"ShareGroupDescribe": {kerr.GroupIDNotFound, func(w *world, done func(int16)) {
			w.ShareGroupDescribe(c, &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{"new"}},
				func(r *kmsg.ShareGroupDescribeResponse) { done(r.Groups[0].ErrorCode) })
		}},
		"AlterShareGroupOffsets": {kerr.GroupIDNotFound, func(w *world, done func(int16)) {
			w.AlterShareGroupOffsets(&kmsg.AlterShareGroupOffsetsRequest{GroupID: "g"},
				func(r *kmsg.AlterShareGroupOffsetsResponse) { done(r.ErrorCode) })
		}},
		"DeleteShareGroupOffsets": {kerr.GroupIDNotFound, func(w *world, done func(int16)) {
			w.DeleteShareGroupOffsets(&kmsg.DeleteShareGroupOffsetsRequest{GroupID: "new"},
				func(r *kmsg.DeleteShareGroupOffsetsResponse) { done(r.ErrorCode) })
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 1, func(t *testing.T, w *world) {
				w.singleMemberGroup(t, "g")
				coordtest.CheckRejection(t, w.logs[0], test.want, func(done func(int16)) { test.send(w, done) })
			})
		})
	}
}

func TestService_a_rebalance_and_a_commit_do_not_wait_for_metadata(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		w.logs[0].DelayMetadata()
		w.commit(t, "g", "t", 0, 5)
		first := w.singleMemberGroup(t, "g")

		second := call(w.JoinGroup, joinRequest("g", "", 5))
		expect.ErrorCode(t, "the first JoinGroup of a second member", second.ErrorCode, kerr.MemberIDRequired)
		w.JoinGroup(Caller{}, joinRequest("g", second.MemberID, 5), func(*kmsg.JoinGroupResponse) {})
		beat := call(w.Heartbeat, &kmsg.HeartbeatRequest{Group: "g", MemberID: first.MemberID, Generation: first.Generation})
		expect.ErrorCode(t, "the heartbeat of the first member", beat.ErrorCode, kerr.RebalanceInProgress)
		expect.Equal(t, "requests for the latest metadata", w.logs[0].DeliverMetadata(nil), 0)
	})
}
