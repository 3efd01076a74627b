package handlers

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const memberUUID = "11111111-1111-1111-1111-111111111111"

func TestAuthorization_ACL_06_members_name_only_topics_that_they_may_describe(t *testing.T) {
	guarded(t, func(t *testing.T, b *dataBroker, w *accepting, _, _ [16]byte) {
		consumer := func(topics ...string) func() kmsg.Request {
			return func() kmsg.Request {
				r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
				r.Group, r.MemberID, r.SubscribedTopicNames = "g", memberUUID, topics
				return r
			}
		}
		share := func(id string, topics ...string) func() kmsg.Request {
			return func() kmsg.Request {
				r := kmsg.NewPtrShareGroupHeartbeatRequest()
				r.GroupID, r.MemberID, r.SubscribedTopicNames = "g", id, topics
				return r
			}
		}
		some := []string{"read group g", "describe topic open"}
		b.checkPermissions([]permissionCase{
			{"no group", some[1:], between(0, 1), consumer("open"), "30"},
			{"a topic hidden", some, between(0, 1), consumer("open", "hidden"), "29"},
			{"a topic missing", some, between(0, 1), consumer("open", "missing"), "29"},
			{"allowed", some, between(0, 1), consumer("open"), "0"},
			{"no topics", some, between(0, 1), consumer(), "0"},
			{"no group", some[1:], between(1, 1), share("", "open"), "30"},
			{"a topic hidden", some, between(1, 1), share(memberUUID, "open", "hidden"), "29"},
			{"allowed", some, between(1, 1), share(memberUUID, "open"), "0"},
			{"no permission on the group without a topology", some[1:], between(0, 1), application(), "30"},
			{"a source hidden", some, between(0, 1), application("hidden"), "29"},
			{"a changelog hidden", some, between(0, 1), application("open", "hidden"), "29"},
			{"allowed", some, between(0, 1), application("open", "open"), "0"},
			{"a topic that no application can have is for the coordinator", some, between(0, 1),
				application("hidden", offsetsTopic), "0"},
		})

		do[*kmsg.ConsumerGroupHeartbeatResponse](b.client, 1, consumer()())
		expect.RequireEqual(t, "the coordinator gets a filter for patterns", w.caller.CanDescribe != nil, true)
		expect.Equal(t, "a pattern may match the topic open", w.caller.CanDescribe("open"), true)
		expect.Equal(t, "a pattern may match the topic hidden", w.caller.CanDescribe("hidden"), false)

		b.h.Authorizer = nil
		do[*kmsg.ConsumerGroupHeartbeatResponse](b.client, 1, consumer()())
		expect.Equal(t, "the coordinator gets a filter without an authorizer", w.caller.CanDescribe != nil, false)
	})
}

// application builds the heartbeat of a streams application with a source topic, and a changelog topic after it.
func application(topics ...string) func() kmsg.Request {
	return func() kmsg.Request {
		r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		r.Group, r.MemberID = "g", memberUUID
		if len(topics) > 0 {
			s := kmsg.NewStreamsGroupHeartbeatRequestTopologySubtopology()
			s.SourceTopics = topics[:1]
			for _, t := range topics[1:] {
				s.StateChangelogTopics = append(s.StateChangelogTopics, kmsg.TopicInfo{Topic: t})
			}
			r.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
				Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{s}}
		}
		return r
	}
}

// No topic is created unless the application is authorized to create all missing ones.
func TestAuthorization_ACL_08_streams_applications_need_a_permission_to_create_internal_topics(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.h.StreamsGroups = &missingTopicsGroup{missing: []metadata.NewTopic{
			{Name: "app-a", Partitions: 1, ReplicationFactor: -1},
			{Name: "app-b", Partitions: 1, ReplicationFactor: -1}}}
		for _, c := range []struct {
			rules  []string
			detail string
		}{
			{[]string{"read group g"}, "lacks; Unauthorized to CREATE on topics app-a, app-b."},
			{[]string{"read group g", "create topic app-a"}, "lacks; Unauthorized to CREATE on topics app-b."},
			{[]string{"read group g", "create topic app-*"}, "lacks"},
			{[]string{"read group g", "create cluster"}, "lacks"},
		} {
			b.h.Authorizer = allow(c.rules...)
			resp := do[*kmsg.StreamsGroupHeartbeatResponse](b.client, 1, application()())

			what := fmt.Sprintf("heartbeat with the permissions %q", c.rules)
			expect.RequireEqual(t, what+": statuses", len(resp.Status), 1)
			expect.Equal(t, what+": status detail", resp.Status[0].StatusDetail, c.detail)
			if strings.Contains(c.detail, "Unauthorized") {
				expect.Equal(t, what+": topic app-a exists", b.node.Image().Topic("app-a") != nil, false)
			}
		}
	})
}

func TestAuthorization_ACL_06_offsets_of_share_groups_need_permissions_on_the_group_and_each_topic(t *testing.T) {
	guarded(t, func(t *testing.T, b *dataBroker, _ *accepting, _, _ [16]byte) {
		describe := func(topics ...string) func() kmsg.Request {
			return func() kmsg.Request {
				r := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
				r.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "g"}, {GroupID: "other"}}
				for _, t := range topics {
					r.Groups[0].Topics = append(r.Groups[0].Topics,
						kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: t, Partitions: []int32{0}})
				}
				return r
			}
		}
		alter := func() kmsg.Request {
			r := kmsg.NewPtrAlterShareGroupOffsetsRequest()
			r.GroupID = "g"
			one := []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{}}
			r.Topics = []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "hidden", Partitions: one},
				{Topic: "open", Partitions: one}}
			return r
		}
		remove := func() kmsg.Request {
			r := kmsg.NewPtrDeleteShareGroupOffsetsRequest()
			r.GroupID, r.Topics = "g", []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "hidden"}, {Topic: "open"}}
			return r
		}
		some := []string{"read group g", "read topic open"}
		b.checkPermissions([]permissionCase{
			{"a topic denied", some, between(0, 1), describe("hidden", "open"), "(g(hidden(0:29) open(0:0)) other:30)"},
			{"all topics are those that it may describe", some, between(0, 1), describe(), "(g(open) other:30)"},
			{"no topic isn't all topics", some, between(0, 1), describe("hidden"), "(g(hidden(0:29)) other:30)"},
			{"no group", some[1:], between(0, 0), alter, "30"},
			{"a topic denied", some, between(0, 0), alter, "(hidden(0:29) open(0:0))"},
			{"no group", some, between(0, 0), remove, "30"},
			{"a topic denied", append(some, "delete group g"), between(0, 0), remove, "(hidden:29 open:0)"},
		})

		b.h.Authorizer = allow()
		message := do[*kmsg.AlterShareGroupOffsetsResponse](b.client, 0, alter()).ErrorMessage
		expect.Equal(t, "error message of AlterShareGroupOffsets", message, new("Group authorization failed."))
	})
}

func TestAuthorization_ACL_06_share_consumers_need_to_read_their_group_and_topic(t *testing.T) {
	sharing(t, func(t *testing.T, b *shareBroker) {
		b.fill("t", 0, 1, 1, 1)
		b.h.Authorizer = allow("describe group g", "read topic t")
		b.fetches(2, b.asks("m", 0, 0), kerr.GroupAuthorizationFailed.Error())
		b.acked(2, b.acknowledges("m", 1, 0, 0, 1), kerr.GroupAuthorizationFailed)
		b.fetches(2, b.asks("", 0, 0), kerr.GroupAuthorizationFailed.Error())

		// The session is open, and its partitions have errors until the client may read them.
		b.h.Authorizer = allow("read group g", "describe topic t")
		b.fetches(2, b.asks("", 0, 0), kerr.InvalidRequest.Error())
		b.fetches(2, b.asks("m", 0, 0), "0:TOPIC_AUTHORIZATION_FAILED")
		b.acked(2, b.acknowledges("m", 1, 0, 0, 1), kerr.TopicAuthorizationFailed)
		b.h.Authorizer = allow("read group g", "read topic t")
		b.fetches(2, b.asks("m", 2), "0:[0 1 2] 0-2*1")
		b.h.Authorizer = allow("read group g")
		b.acked(2, b.acknowledges("m", 3, 0, 0, 1), kerr.TopicAuthorizationFailed)
		b.h.Authorizer = nil
		b.acked(2, b.acknowledges("m", 4, 0, 0, 1), nil)
	})
}

// Records that a member may no longer read stay available to other members.
func TestAuthorization_ACL_10_waiting_share_fetches_obey_changes(t *testing.T) {
	sharing(t, func(t *testing.T, b *shareBroker) {
		may := allow("read group g", "read topic t")
		b.h.Authorizer = may
		b.fetches(2, b.asks("m", 0, 0), "0:")
		w := send[*kmsg.ShareFetchResponse](b.client, 2, b.asks("m", 1))
		synctest.Wait()
		may.set("read group g")
		b.fill("t", 0, 1)
		wantShared(t, w, "0:TOPIC_AUTHORIZATION_FAILED", 0)

		may.set("read group g", "read topic t")
		b.fetches(2, b.asks("other", 0, 0), "0:[0] 0-0*1")
	})
}

// Other clients need the ClusterAction permission.
func TestAuthorization_ACL_06_share_coordinators_serve_brokers(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.h.ShareCoordinator = &memoryCoordinator{}
		id := [16]byte{1}
		initialize, read, write := kmsg.NewPtrInitializeShareGroupStateRequest(), kmsg.NewPtrReadShareGroupStateRequest(),
			kmsg.NewPtrWriteShareGroupStateRequest()
		remove, summary := kmsg.NewPtrDeleteShareGroupStateRequest(), kmsg.NewPtrReadShareGroupStateSummaryRequest()
		initialize.GroupID, read.GroupID, write.GroupID, remove.GroupID, summary.GroupID = "g", "g", "g", "g", "g"
		initialize.Topics = []kmsg.InitializeShareGroupStateRequestTopic{{TopicID: id,
			Partitions: make([]kmsg.InitializeShareGroupStateRequestTopicPartition, 1)}}
		read.Topics = []kmsg.ReadShareGroupStateRequestTopic{{TopicID: id,
			Partitions: make([]kmsg.ReadShareGroupStateRequestTopicPartition, 1)}}
		write.Topics = []kmsg.WriteShareGroupStateRequestTopic{{TopicID: id,
			Partitions: make([]kmsg.WriteShareGroupStateRequestTopicPartition, 1)}}
		remove.Topics = []kmsg.DeleteShareGroupStateRequestTopic{{TopicID: id,
			Partitions: make([]kmsg.DeleteShareGroupStateRequestTopicPartition, 1)}}
		summary.Topics = []kmsg.ReadShareGroupStateSummaryRequestTopic{{TopicID: id,
			Partitions: make([]kmsg.ReadShareGroupStateSummaryRequestTopicPartition, 1)}}
		for _, req := range []kmsg.Request{initialize, read, write, remove, summary} {
			request := func() kmsg.Request { return req }
			b.checkPermissions([]permissionCase{
				{"denied", []string{"alter cluster", "all group g"}, between(0, req.MaxVersion()), request, "((0:31))"},
				{"allowed", []string{"cluster_action cluster"}, between(0, req.MaxVersion()), request, "((0:0))"},
			})
			b.h.Authorizer = allow()
			got := codes(do[kmsg.Response](b.dialAsBroker(), 0, req))
			expect.Equal(t, "error codes of "+kmsg.NameForKey(req.Key())+" from a broker", got, "((0:0))")
		}
	})
}

// memoryCoordinator is a share coordinator whose operations always succeed.
type memoryCoordinator struct{ ShareStates }

func (m *memoryCoordinator) Initialize(r *kmsg.InitializeShareGroupStateRequest,
	done func(*kmsg.InitializeShareGroupStateResponse)) {
	done(with[*kmsg.InitializeShareGroupStateResponse](r))
}
func (m *memoryCoordinator) Read(r *kmsg.ReadShareGroupStateRequest, done func(*kmsg.ReadShareGroupStateResponse)) {
	done(with[*kmsg.ReadShareGroupStateResponse](r))
}
func (m *memoryCoordinator) Write(r *kmsg.WriteShareGroupStateRequest, done func(*kmsg.WriteShareGroupStateResponse)) {
	done(with[*kmsg.WriteShareGroupStateResponse](r))
}
func (m *memoryCoordinator) Delete(r *kmsg.DeleteShareGroupStateRequest,
	done func(*kmsg.DeleteShareGroupStateResponse)) {
	done(with[*kmsg.DeleteShareGroupStateResponse](r))
}
func (m *memoryCoordinator) Summary(r *kmsg.ReadShareGroupStateSummaryRequest,
	done func(*kmsg.ReadShareGroupStateSummaryResponse)) {
	done(with[*kmsg.ReadShareGroupStateSummaryResponse](r))
}
