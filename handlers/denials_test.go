package handlers

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/internal/auth/acl"
	"github.com/kbroker/kbroker/internal/auth/audit"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/wire"
)

// logDenials gives the handlers a new log of denials, with fresh limits.
func (b *adminBroker) logDenials() *testkit.Lines {
	lines := new(testkit.Lines)
	b.h.Denials = audit.NewDenials(lines.Logger())
	return lines
}

// committedGroups has an offset in the topic "secret" for every group.
type committedGroups struct{ unusedGroups }

func (committedGroups) OffsetFetch(_ GroupCaller, r *kmsg.OffsetFetchRequest, done func(*kmsg.OffsetFetchResponse)) {
	resp := r.ResponseKind().(*kmsg.OffsetFetchResponse)
	resp.Topics = []kmsg.OffsetFetchResponseTopic{{Topic: "secret"}}
	for range r.Groups {
		resp.Groups = append(resp.Groups,
			kmsg.OffsetFetchResponseGroup{Topics: []kmsg.OffsetFetchResponseGroupTopic{{Topic: "secret"}}})
	}
	done(resp)
}

func TestDenials_are_not_logged_for_filters_authorized_operations_and_fallbacks(t *testing.T) {
	t.Parallel()
	b := startAdmin(t)
	b.create(1, "orders", "secret", "old")
	b.h.Groups = committedGroups{}
	b.h.Authorizer = allow("describe topic orders", "create topic new*", "describe topic new*", "delete topic old",
		"describe group g")
	lines := b.logDenials()

	for _, c := range []struct {
		name    string
		version int16
		req     kmsg.Request
	}{
		{"all topics", 10, &kmsg.MetadataRequest{IncludeClusterAuthorizedOperations: true,
			IncludeTopicAuthorizedOperations: true}},
		{"auto-creation", 9, &kmsg.MetadataRequest{AllowAutoTopicCreation: true,
			Topics: []kmsg.MetadataRequestTopic{{Topic: text("new-1")}}}},
		{"all partitions", 0, &kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 100}},
		{"the cluster's operations", 0, &kmsg.DescribeClusterRequest{IncludeClusterAuthorizedOperations: true}},
		{"all groups", 4, &kmsg.ListGroupsRequest{}},
		{"all offsets of a group", 7, &kmsg.OffsetFetchRequest{Group: "g"}},
		{"all offsets of groups", 8, &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: "g"}}}},
		{"creation", 7, &kmsg.CreateTopicsRequest{TimeoutMillis: 5000,
			Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "new-2", NumPartitions: 1, ReplicationFactor: 1}}}},
		{"deletion", 5, &kmsg.DeleteTopicsRequest{TimeoutMillis: 5000, TopicNames: []string{"old"}}},
		{"a leader epoch", 4, &kmsg.OffsetForLeaderEpochRequest{
			Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: "orders"}}}},
	} {
		ask[kmsg.Response](b, c.version, c.req)
		expect.Equal(t, "denials for "+c.name, lines.Take("request denied"), nil)
	}

	ask[kmsg.Response](b, 5, &kmsg.DeleteTopicsRequest{TimeoutMillis: 5000, TopicNames: []string{"secret"}})
	expect.Equal(t, "denials when the fallback fails too", lines.Take("request denied"), []string{
		"user=User:ANONYMOUS host=127.0.0.1 operation=DELETE resource_type=TOPIC resource=secret request=DeleteTopics"})
}

func TestMay_allocates_nothing_for_an_allowed_request(t *testing.T) {
	b := startAdmin(t)
	b.h.Authorizer = acl.New(acl.Config{SuperUsers: []auth.Principal{auth.Anonymous}})
	b.logDenials()
	allocations := make(chan float64, 1)
	measured := *b.h.table[kmsg.Metadata]
	measured.handle = func(h *Handlers, r *wire.Request) {
		allocations <- testing.AllocsPerRun(1000, func() { h.mayTopic(r, kmsg.ACLOperationWrite, "orders") })
		r.Reply(r.Body.ResponseKind())
	}
	b.h.table[kmsg.Metadata] = &measured

	ask[kmsg.Response](b, 1, &kmsg.MetadataRequest{})
	expect.Equal(t, "allocations of a check", <-allocations, 0)
}
