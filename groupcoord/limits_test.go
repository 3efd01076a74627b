package groupcoord

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/coord"
)

func wantErrorCode(t *testing.T, what string, code int16, want error) {
	t.Helper()
	if got := kerr.ErrorForCode(code); !errors.Is(got, want) {
		t.Errorf("%s: got the error %v, want %v", what, got, want)
	}
}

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
			want   error
		}{
			"the shortest session": {session(6000), nil}, "a shorter session": {session(5999), kerr.InvalidSessionTimeout},
			"the longest session": {session(1800000), nil}, "a longer session": {session(1800001), kerr.InvalidSessionTimeout},
			"the most protocols": {protocols("a"), nil}, "more protocols": {protocols("a", "b"), kerr.InvalidRequest},
			"the most bytes": {moreBytes(1000), nil}, "more bytes": {moreBytes(1001), kerr.InvalidRequest},
		} {
			r := joinRequest(name, "", 3)
			c.change(r)
			wantErrorCode(t, name, call(w.JoinGroup, r).ErrorCode, c.want)
		}
	})
}

func TestJoinGroup_ChecksTheGroupSizeOnJoinAndOnLoad(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		w.cfg.Limits.MembersPerGroup = 1
		w.restart()
		j := w.singleMemberGroup(t, "g")
		wantErrorCode(t, "a second member", call(w.JoinGroup, joinRequest("g", "", 3)).ErrorCode, kerr.GroupMaxSizeReached)
		w.cfg.MaxSize = 1
		w.restart()
		wantErrorCode(t, "a full group after a load", w.heartbeatOf("g", j), nil)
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
			"no member ID":        func(r *request) { r.MemberID = "" },
			"a blank member ID":   func(r *request) { r.MemberID = " " },
			"a long member ID":    func(r *request) { r.MemberID = strings.Repeat("m", 37) },
			"19 surrogate pairs":  func(r *request) { r.MemberID = strings.Repeat("\U00010000", 19) },
			"a blank group ID":    func(r *request) { r.GroupID = " " },
			"a blank rack":        func(r *request) { r.RackID = new(" ") },
			"a join without more": func(r *request) { r.MemberEpoch = 0 },
			"a low epoch":         func(r *request) { r.MemberEpoch = -2 },
		} {
			r := &request{GroupID: "absent", MemberID: strings.Repeat("m", 36), MemberEpoch: -1}
			wantErrorCode(t, "a valid request", call(w.ShareGroupHeartbeat, r).ErrorCode, kerr.GroupIDNotFound)
			change(r)
			wantErrorCode(t, name, call(w.ShareGroupHeartbeat, r).ErrorCode, kerr.InvalidRequest)
		}
		for _, group := range []string{"stable", "pending"} {
			r := &request{GroupID: group, MemberID: "m", SubscribedTopicNames: []string{"absent"}}
			wantErrorCode(t, group, call(w.ShareGroupHeartbeat, r).ErrorCode, kerr.GroupIDNotFound)
		}
	})
}

func TestConsumerGroupHeartbeat_NeedsAMemberIDFromVersion1(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		for version, want := range []error{nil, kerr.InvalidRequest} {
			r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
			r.Version, r.Group, r.RebalanceTimeoutMillis = int16(version), "g", 1000
			r.SubscribedTopicNames, r.Topics = []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			wantErrorCode(t, fmt.Sprint("version ", version), call(w.ConsumerGroupHeartbeat, r).ErrorCode, want)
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
			wantErrorCode(t, r.Group, call(w.OffsetCommit, r).Topics[0].Partitions[0].ErrorCode, nil)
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
		if want := []string{"7/-1", "7/-1", "-1/-1", "-1/-1", "-1/-1", "7/-1", "7/3", "7/3"}; !slices.Equal(got, want) {
			t.Errorf("the offsets and epochs by version are %v, want %v", got, want)
		}
	})
}

func TestOffsetCommit_ChecksTheGenerationAndTheMetadatasLength(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		r := commitRequest("g", "t", 0, 1)
		commit := func() int16 { return call(w.OffsetCommit, r).Topics[0].Partitions[0].ErrorCode }
		r.Generation = 0
		wantErrorCode(t, "generation 0 of an unknown group", commit(), kerr.IllegalGeneration)
		r.Generation = -1
		for text, want := range map[string]error{
			strings.Repeat("a", 4096): nil, strings.Repeat("é", 4096): nil, strings.Repeat("😀", 2048): nil,
			strings.Repeat("a", 4097): kerr.OffsetMetadataTooLarge, strings.Repeat("😀", 2049): kerr.OffsetMetadataTooLarge,
		} {
			r.Topics[0].Partitions[0].Metadata = &text
			wantErrorCode(t, fmt.Sprintf("%d bytes of %.1s", len(text), text), commit(), want)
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
			if len(responses) > 0 || len(resp.Topics[0].Partitions) != 1 {
				t.Errorf("there is more than one response: %+v", resp)
			}
			return resp.Topics[0].Partitions[0].ErrorCode
		}
		end := func() (results []error) {
			w.EndTransaction(0, coord.Marker{Commit: true}, func(err error) { results = append(results, err) })
			synctest.Wait()
			return results
		}
		wantErrorCode(t, "an unknown name", commit(5, -1, "absent"), kerr.UnknownTopicOrPartition)
		wantErrorCode(t, "an unknown ID", commit(6, -1, "absent"), kerr.UnknownTopicID)
		wantErrorCode(t, "generation 0 in version 5", commit(5, 0, "t"), kerr.IllegalGeneration)
		wantErrorCode(t, "generation 0 in version 6", commit(6, 0, "t"), kerr.GroupIDNotFound)
		epochs := map[int16]int32{1: -1, 2: 3, 6: 3}
		for version := range epochs {
			wantErrorCode(t, "a commit", commit(version, -1, "t"), nil)
		}
		wantErrorCode(t, "a fetch of stable offsets", w.fetchOffset("2", true).ErrorCode, kerr.UnstableOffsetCommit)
		if p := w.fetchOffset("2", false); p.Offset != -1 || p.ErrorCode != 0 {
			t.Errorf("before the marker, the offset is %+v", p)
		}
		if results := end(); len(results) != 1 || results[0] != nil {
			t.Errorf("the marker's results are %v", results)
		}
		for version, epoch := range epochs {
			if p := w.fetchOffset(fmt.Sprint(version), true); p.Offset != 7 || p.LeaderEpoch != epoch {
				t.Errorf("version %d has committed %+v", version, p)
			}
		}
		w.Runtime().Unload(0)
		wantErrorCode(t, "on another broker", commit(5, -1, "t"), kerr.NotCoordinator)
		if results := end(); len(results) != 1 || !errors.Is(results[0], coord.ErrNotCoordinator) {
			t.Errorf("on another broker, the marker's results are %v", results)
		}
	})
}

func TestRequests_UseFiltersAndNullListsFromTheirFirstVersion(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, w *world) {
		w.commit(t, "g", "t", 0, 1)
		for version, want := range map[int16]int{1: 0, 2: 1} {
			if got := call(w.OffsetFetch, &kmsg.OffsetFetchRequest{Version: version, Group: "g"}).Topics; len(got) != want {
				t.Errorf("OffsetFetch v%d without topics returns %+v", version, got)
			}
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
			if got := call(w.ListGroups, &c.request).Groups; len(got) != c.want {
				t.Errorf("%+v returns %+v", c.request, got)
			}
		}
		for partition, want := range map[int32]error{2: nil, 3: kerr.UnknownTopicOrPartition} {
			resp := call(w.OffsetDelete, &kmsg.OffsetDeleteRequest{Group: "g", Topics: []kmsg.OffsetDeleteRequestTopic{
				{Topic: "t", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: partition}}}, {Topic: "u"}}})
			if len(resp.Topics) != 1 {
				t.Fatalf("OffsetDelete returns %+v", resp)
			}
			wantErrorCode(t, "OffsetDelete", resp.Topics[0].Partitions[0].ErrorCode, want)
		}
	})
}

func TestAddSubscription_RejectsEveryTruncation(t *testing.T) {
	for _, names := range [][]string{{}, {""}, {"orders", "a"}} {
		whole := (&kmsg.ConsumerMemberMetadata{Topics: names, UserData: []byte("x")}).AppendTo(nil)
		for n := range len(whole) + 1 {
			topics, want := map[string]struct{}{}, n == len(whole)
			if got := addSubscription(topics, whole[:n:n]); got != want || want && len(topics) != len(names) {
				t.Errorf("%d of %d bytes of %q: %t, %v", n, len(whole), names, got, topics)
			}
		}
	}
}
