package groupcoord

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestJoinGroup_AcceptsValuesAtTheLimitsAndRejectsThoseBeyond(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		oneProtocol := protocolsSize(protocolsOf(joinRequest("g", "", 3)))
		w.cfg.Limits.ProtocolsPerMember, w.cfg.Limits.MemberBytes = 2, oneProtocol+1000
		w.cfg.Limits.GroupBytes = w.cfg.Limits.MemberBytes
		w.restart()
		session := func(millis int32) func(*kmsg.JoinGroupRequest) {
			return func(r *kmsg.JoinGroupRequest) { r.SessionTimeoutMillis = millis }
		}
		protocols := func(names ...string) func(*kmsg.JoinGroupRequest) {
			return func(r *kmsg.JoinGroupRequest) {
				for _, name := range names {
					r.Protocols = append(r.Protocols, kmsg.JoinGroupRequestProtocol{Name: name})
				}
			}
		}
		moreBytes := func(n int) func(*kmsg.JoinGroupRequest) {
			return func(r *kmsg.JoinGroupRequest) { r.Protocols[0].Metadata = make([]byte, 1+n) }
		}
		for name, c := range map[string]struct {
			change func(*kmsg.JoinGroupRequest)
			want   *kerr.Error
		}{
			"the shortest session": {session(6000), nil}, "a shorter session": {session(5999), kerr.InvalidSessionTimeout},
			"the longest session": {session(1800000), nil}, "a longer session": {session(1800001), kerr.InvalidSessionTimeout},
			"the most protocols": {protocols("a"), nil}, "more protocols": {protocols("a", "b"), kerr.InvalidRequest},
			"the most bytes": {moreBytes(1000), nil}, "more bytes": {moreBytes(1001), kerr.InvalidRequest},
		} {
			r := joinRequest(name, "", 3)
			c.change(r)
			expect.ErrorCode(t, "JoinGroup with "+name, call(w.JoinGroup, r).ErrorCode, c.want)
		}
	})
}

func TestJoinGroup_ChecksTheGroupSizeOnJoinAndOnLoad(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		w.cfg.Limits.MembersPerGroup = 1
		w.restart()
		j := w.singleMemberGroup(t, "g")
		expect.ErrorCode(t, "JoinGroup of a second member", call(w.JoinGroup, joinRequest("g", "", 3)).ErrorCode,
			kerr.GroupMaxSizeReached)
		w.cfg.MaxSize = 1
		w.restart()
		expect.ErrorCode(t, "a heartbeat in a full group after a load", w.heartbeatOf("g", j), nil)
	})
}

func (w *world) heartbeatOf(group string, j *kmsg.JoinGroupResponse) int16 {
	return call(w.Heartbeat, &kmsg.HeartbeatRequest{Group: group, MemberID: j.MemberID,
		Generation: j.Generation}).ErrorCode
}

func TestShareGroupHeartbeat_RejectsInvalidRequestsAndClassicGroups(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		w.singleMemberGroup(t, "stable")
		call(w.JoinGroup, joinRequest("pending", "", 9))
		type request = kmsg.ShareGroupHeartbeatRequest
		for name, change := range map[string]func(*request){
			"no member ID":          func(r *request) { r.MemberID = "" },
			"a blank member ID":     func(r *request) { r.MemberID = " " },
			"a long member ID":      func(r *request) { r.MemberID = strings.Repeat("m", 37) },
			"19 surrogate pairs":    func(r *request) { r.MemberID = strings.Repeat("\U00010000", 19) },
			"a blank group ID":      func(r *request) { r.GroupID = " " },
			"a blank rack":          func(r *request) { r.RackID = new(" ") },
			"a join without topics": func(r *request) { r.MemberEpoch = 0 },
			"a low epoch":           func(r *request) { r.MemberEpoch = -2 },
		} {
			r := &request{GroupID: "absent", MemberID: strings.Repeat("m", 36), MemberEpoch: -1}
			expect.ErrorCode(t, "a valid heartbeat for an unknown group", call(w.ShareGroupHeartbeat, r).ErrorCode,
				kerr.GroupIDNotFound)
			change(r)
			expect.ErrorCode(t, "a heartbeat with "+name, call(w.ShareGroupHeartbeat, r).ErrorCode, kerr.InvalidRequest)
		}
		for _, group := range []string{"stable", "pending"} {
			r := &request{GroupID: group, MemberID: "m", SubscribedTopicNames: []string{"absent"}}
			expect.ErrorCode(t, "joining the classic group "+group, call(w.ShareGroupHeartbeat, r).ErrorCode,
				kerr.GroupIDNotFound)
		}
	})
}

func TestConsumerGroupHeartbeat_NeedsAMemberIDFromVersion1(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		for version, want := range []*kerr.Error{nil, kerr.InvalidRequest} {
			r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
			r.Version, r.Group, r.RebalanceTimeoutMillis = int16(version), "g", 1000
			r.SubscribedTopicNames, r.Topics = []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			expect.ErrorCode(t, fmt.Sprint("a heartbeat without a member ID in version ", version),
				call(w.ConsumerGroupHeartbeat, r).ErrorCode, want)
		}
	})
}

func (w *world) fetchOffset(group string, stable bool) kmsg.OffsetFetchResponseTopicPartition {
	return call(w.OffsetFetch, &kmsg.OffsetFetchRequest{Version: 7, Group: group, RequireStable: stable,
		Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}}).Topics[0].Partitions[0]
}

func TestOffsetCommit_UsesTheFieldsOfItsVersion(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		const versions = 8
		for version := range int16(versions) {
			r := commitRequest(fmt.Sprint(version), "t", 0, 7)
			r.Version, r.RetentionTimeMillis = version, w.cfg.OffsetsRetentionCheckMillis
			r.Topics[0].Partitions[0].LeaderEpoch = 3
			expect.ErrorCode(t, "OffsetCommit v"+r.Group, call(w.OffsetCommit, r).Topics[0].Partitions[0].ErrorCode, nil)
		}

		w.restart()
		time.Sleep(time.Duration(w.cfg.OffsetsRetentionCheckMillis) * time.Millisecond)
		synctest.Wait()
		var got []string
		for version := range versions {
			p := w.fetchOffset(fmt.Sprint(version), false)
			got = append(got, fmt.Sprint(p.Offset, "/", p.LeaderEpoch))
		}
		// Versions 2 to 4 have a retention time, and those from 6 on a leader epoch.
		expect.Equal(t, "offset/leader epoch by version", got,
			[]string{"7/-1", "7/-1", "-1/-1", "-1/-1", "-1/-1", "7/-1", "7/3", "7/3"})
	})
}

func TestOffsetCommit_ChecksTheGenerationAndTheMetadatasLength(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		r := commitRequest("g", "t", 0, 1)
		commit := func() int16 { return call(w.OffsetCommit, r).Topics[0].Partitions[0].ErrorCode }
		r.Generation = 0
		expect.ErrorCode(t, "generation 0 of an unknown group", commit(), kerr.IllegalGeneration)

		r.Generation = -1
		for text, want := range map[string]*kerr.Error{
			strings.Repeat("a", 4096): nil, strings.Repeat("é", 4096): nil, strings.Repeat("😀", 2048): nil,
			strings.Repeat("a", 4097): kerr.OffsetMetadataTooLarge, strings.Repeat("😀", 2049): kerr.OffsetMetadataTooLarge,
		} {
			r.Topics[0].Partitions[0].Metadata = &text
			expect.ErrorCode(t, fmt.Sprintf("metadata with %d bytes of %.1s", len(text), text), commit(), want)
		}
	})
}

func TestTxnOffsetCommit_TakesEffectWithItsMarker(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		commit := func(version int16, generation int32, topic string) int16 {
			r := &kmsg.TxnOffsetCommitRequest{Version: version, Group: fmt.Sprint(version), Generation: generation,
				Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic,
					Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 7, LeaderEpoch: 3}}}}}
			if version >= 6 {
				r.Topics[0].Topic, r.Topics[0].TopicID = "", w.topics.id(topic)
			}
			responses := make(chan *kmsg.TxnOffsetCommitResponse, 2)
			w.TxnOffsetCommit(r, nil, func(resp *kmsg.TxnOffsetCommitResponse) { responses <- resp })
			resp := <-responses
			expect.Equal(t, "further responses to one TxnOffsetCommit", len(responses), 0)
			expect.Equal(t, "partitions in the TxnOffsetCommit response", len(resp.Topics[0].Partitions), 1)
			return resp.Topics[0].Partitions[0].ErrorCode
		}
		checkMarker := func(what string, want error) {
			t.Helper()
			var results []error
			w.EndTransaction(0, coord.Marker{Commit: true}, func(err error) { results = append(results, err) })
			synctest.Wait()
			if expect.Equal(t, "results of "+what, len(results), 1) {
				expect.ErrorIs(t, what, results[0], want)
			}
		}

		expect.ErrorCode(t, "a commit for an unknown topic name", commit(5, -1, "absent"), kerr.UnknownTopicOrPartition)
		expect.ErrorCode(t, "a commit for an unknown topic ID", commit(6, -1, "absent"), kerr.UnknownTopicID)
		expect.ErrorCode(t, "generation 0 in version 5", commit(5, 0, "t"), kerr.IllegalGeneration)
		expect.ErrorCode(t, "generation 0 in version 6", commit(6, 0, "t"), kerr.GroupIDNotFound)

		epochs := map[int16]int32{1: -1, 2: 3, 6: 3}
		for version := range epochs {
			expect.ErrorCode(t, fmt.Sprint("a commit in version ", version), commit(version, -1, "t"), nil)
		}

		expect.ErrorCode(t, "a fetch of stable offsets", w.fetchOffset("2", true).ErrorCode, kerr.UnstableOffsetCommit)
		pending := w.fetchOffset("2", false)
		expect.ErrorCode(t, "a fetch before the marker", pending.ErrorCode, nil)
		expect.Equal(t, "offset before the marker", pending.Offset, -1)

		checkMarker("the marker", nil)
		for version, epoch := range epochs {
			p := w.fetchOffset(fmt.Sprint(version), true)
			expect.Equal(t, fmt.Sprint("offset committed in version ", version), p.Offset, 7)
			expect.Equal(t, fmt.Sprint("leader epoch committed in version ", version), p.LeaderEpoch, epoch)
		}

		w.Runtime().Unload(0)
		expect.ErrorCode(t, "a commit on another broker", commit(5, -1, "t"), kerr.NotCoordinator)
		checkMarker("the marker on another broker", coord.ErrNotCoordinator)
	})
}

func TestRequests_UseFiltersAndNullListsFromTheirFirstVersion(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		w.commit(t, "g", "t", 0, 1)
		for version, want := range map[int16]int{1: 0, 2: 1} {
			got := call(w.OffsetFetch, &kmsg.OffsetFetchRequest{Version: version, Group: "g"}).Topics
			expect.Equal(t, fmt.Sprintf("topics returned by OffsetFetch v%d without topics", version), len(got), want)
		}

		for _, c := range []struct {
			request kmsg.ListGroupsRequest
			want    int
		}{
			{kmsg.ListGroupsRequest{Version: 3, StatesFilter: []string{"Stable"}}, 1},
			{kmsg.ListGroupsRequest{Version: 4, StatesFilter: []string{"Stable"}}, 0},
			{kmsg.ListGroupsRequest{Version: 4, TypesFilter: []string{"share"}}, 1},
			{kmsg.ListGroupsRequest{Version: 5, TypesFilter: []string{"share"}}, 0},
		} {
			r := &c.request
			what := fmt.Sprintf("groups in ListGroups v%d with the states %q and types %q", r.Version, r.StatesFilter,
				r.TypesFilter)
			expect.Equal(t, what, len(call(w.ListGroups, r).Groups), c.want)
		}

		for partition, want := range map[int32]*kerr.Error{2: nil, 3: kerr.UnknownTopicOrPartition} {
			resp := call(w.OffsetDelete, &kmsg.OffsetDeleteRequest{Group: "g", Topics: []kmsg.OffsetDeleteRequestTopic{
				{Topic: "t", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: partition}}}, {Topic: "u"}}})
			what := fmt.Sprint("OffsetDelete of partition ", partition)
			expect.RequireEqual(t, "topics in the response to "+what, len(resp.Topics), 1)
			expect.ErrorCode(t, what, resp.Topics[0].Partitions[0].ErrorCode, want)
		}
	})
}

func TestAddSubscription_RejectsEveryTruncation(t *testing.T) {
	for _, names := range [][]string{{}, {""}, {"orders", "a"}} {
		whole := (&kmsg.ConsumerMemberMetadata{Topics: names, UserData: []byte("x")}).AppendTo(nil)
		for n := range len(whole) + 1 {
			topics, complete := map[string]struct{}{}, n == len(whole)
			input := fmt.Sprintf("%d of the %d bytes for %q", n, len(whole), names)
			expect.Equal(t, "addSubscription accepts "+input, addSubscription(topics, whole[:n:n]), complete)
			if complete {
				expect.Equal(t, "topics in "+input, len(topics), len(names))
			}
		}
	}
}
