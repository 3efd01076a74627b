package kbrokertest_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// Kafka Streams can crash if a commit and a heartbeat both tell it that it was removed.
func TestReset_a_streams_member_is_fenced_by_its_heartbeat_only(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := kbrokertest.Start(t, kbrokertest.NoPort(), kbrokertest.Topic("words", 1))
		cl := testkit.ClientOf(t, b.Addr(), kgo.Dialer(b.Dial))
		heartbeat := func(epoch int32) *kmsg.StreamsGroupHeartbeatResponse {
			req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
			req.Group, req.MemberID, req.MemberEpoch = "app", "member", epoch
			if epoch == 0 {
				req.RebalanceTimeoutMillis, req.ProcessID = 30_000, &req.MemberID
				req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
				req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
					Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
						{SubtopologyID: "0", SourceTopics: []string{"words"}}}}
			}
			return ask[*kmsg.StreamsGroupHeartbeatResponse](t, cl, req)
		}
		testkit.Must(kadm.NewClient(cl).FetchOffsets(t.Context(), "app")) // waits for the coordinator
		epoch := heartbeat(0).MemberEpoch
		id := testkit.Must(kadm.NewClient(cl).ListTopics(t.Context()))["words"].ID
		expectCommit := func(member string, want error) {
			t.Helper()
			req := kmsg.NewPtrOffsetCommitRequest()
			req.Group, req.MemberID, req.Generation = "app", member, epoch
			req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "words", TopicID: id,
				Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 7, LeaderEpoch: -1}}}}
			code := ask[*kmsg.OffsetCommitResponse](t, cl, req).Topics[0].Partitions[0].ErrorCode
			if got := kerr.ErrorForCode(code); !errors.Is(got, want) {
				t.Errorf("commit of %s: got %v, want %v", member, got, want)
			}
		}

		b.Reset(t)
		expectCommit("member", nil)
		expectCommit("stranger", kerr.UnknownMemberID)
		if code := heartbeat(epoch).ErrorCode; code != kerr.UnknownMemberID.Code {
			t.Errorf("heartbeat: got %v, want UNKNOWN_MEMBER_ID", kerr.ErrorForCode(code))
		}
		expectCommit("member", nil)
		time.Sleep(2 * time.Second) // from now on it may have received new records
		expectCommit("member", kerr.UnknownMemberID)
		offsets := testkit.Must(kadm.NewClient(cl).FetchOffsets(t.Context(), "app"))
		if o, ok := offsets.Lookup("words", 0); ok {
			t.Errorf("an offset from before the reset was stored: %d", o.At)
		}
	})
}

// A member of a streams group can repeat its request for minutes, instead of asking for the new leader epoch.
func TestReset_ListOffsets_accepts_an_old_leader_epoch_from_an_old_client(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := kbrokertest.Start(t, kbrokertest.NoPort(), kbrokertest.Topic("words", 1))
		connect := func() *kgo.Broker { return testkit.ClientOf(t, b.Addr(), kgo.Dialer(b.Dial)).SeedBrokers()[0] }
		list := func(broker *kgo.Broker) int16 {
			req := kmsg.NewPtrListOffsetsRequest()
			req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "words",
				Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: 0, Timestamp: -2}}}}
			return testkit.Must(req.RequestWith(t.Context(), broker)).Topics[0].Partitions[0].ErrorCode
		}
		old := connect()
		expect.Equal(t, "the error code before the reset", list(old), 0)
		b.Reset(t)
		expect.Equal(t, "the error code for the old client", list(old), 0)
		expect.ErrorCode(t, "ListOffsets of a new client", list(connect()), kerr.FencedLeaderEpoch)
	})
}

// Kafka Streams stops if a reset comes between its assignment and its request for the offsets, and that request fails.
func TestReset_a_removed_streams_member_can_fetch_offsets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startWithPrices(t, 1)
		streamsSubscriber(t, c)
		coordinator := billingCoordinator(t, c)
		fetch := func(member string) int16 {
			req := kmsg.NewPtrOffsetFetchRequest()
			req.Groups = []kmsg.OffsetFetchRequestGroup{{Group: "billing", MemberID: &member, MemberEpoch: 2}}
			return testkit.Must(req.RequestWith(t.Context(), coordinator)).Groups[0].ErrorCode
		}
		c.Baseline(t)
		c.Reset(t)
		expect.Equal(t, "the error code for the member", fetch("member"), 0)
		heartbeat := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		heartbeat.Group, heartbeat.MemberID, heartbeat.MemberEpoch = "billing", "member", 2
		fenced := testkit.Must(heartbeat.RequestWith(t.Context(), coordinator))
		expect.ErrorCode(t, "its heartbeat", fenced.ErrorCode, kerr.UnknownMemberID)
		expect.Equal(t, "the error codes of two late requests", []int16{fetch("member"), fetch("member")}, []int16{0, 0})
		expect.ErrorCode(t, "OffsetFetch of a stranger", fetch("stranger"), kerr.UnknownMemberID)
	})
}
