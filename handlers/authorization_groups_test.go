package handlers

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// permissionCase is a request from a client with the given permissions, and the expected error codes as the function
// codes formats them.
type permissionCase struct {
	about    string
	rules    []string
	versions []int16
	request  func() kmsg.Request
	want     string
}

func (b *dataBroker) checkPermissions(cases []permissionCase) {
	b.t.Helper()
	for _, c := range cases {
		b.h.Authorizer = allow(c.rules...)
		for _, v := range c.versions {
			req := c.request()
			got := codes(do[kmsg.Response](b.client, v, req))
			what := fmt.Sprintf("error codes of %s v%d (%s) with the permissions %q", kmsg.NameForKey(req.Key()), v, c.about,
				c.rules)
			expect.Equal(b.t, what, got, c.want)
		}
	}
}

// between returns the versions in a range.
func between(first, last int16) (all []int16) {
	for v := first; v <= last; v++ {
		all = append(all, v)
	}
	return all
}

// guarded runs a test with the topics open and hidden, and a group coordinator that accepts every request.
func guarded(t *testing.T, test func(t *testing.T, b *dataBroker, w *accepting, open, hidden [16]byte),
	settings ...string) {
	t.Helper()
	bubble(t, func(t *testing.T, b *dataBroker) {
		open, hidden := b.create("open", 1), b.create("hidden", 1)
		w := &accepting{}
		b.h.Groups, b.h.ConsumerGroups, b.h.ShareGroups, b.h.StreamsGroups = w, w, w, w
		test(t, b, w, open, hidden)
	}, settings...)
}

func TestAuthorization_ACL_06_classic_members_need_to_read_their_group(t *testing.T) {
	guarded(t, func(t *testing.T, b *dataBroker, _ *accepting, _, _ [16]byte) {
		join := func() kmsg.Request { r := kmsg.NewPtrJoinGroupRequest(); r.Group = "g"; return r }
		heartbeat := func() kmsg.Request { r := kmsg.NewPtrHeartbeatRequest(); r.Group = "g"; return r }
		leave := func() kmsg.Request { r := kmsg.NewPtrLeaveGroupRequest(); r.Group = "g"; return r }
		sync := func() kmsg.Request {
			r := kmsg.NewPtrSyncGroupRequest()
			r.Group, r.ProtocolType, r.Protocol = "g", text("consumer"), text("range")
			return r
		}
		describe, read := []string{"describe group g"}, []string{"read group g"}
		b.checkPermissions([]permissionCase{
			{"denied", describe, between(0, 9), join, "30"},
			{"allowed", read, between(0, 9), join, "0"},
			{"denied", describe, between(0, 4), heartbeat, "30"},
			{"allowed", read, between(0, 4), heartbeat, "0"},
			{"denied", describe, between(0, 5), leave, "30"},
			{"allowed", read, between(0, 5), leave, "0"},
			{"denied", describe, between(0, 5), sync, "30"},
			{"allowed", read, between(0, 5), sync, "0"},
		})
	})
}

func TestAuthorization_ACL_09_committed_offsets_need_permissions_on_the_group_and_each_topic(t *testing.T) {
	guarded(t, func(t *testing.T, b *dataBroker, _ *accepting, open, hidden [16]byte) {
		commit := func() kmsg.Request {
			r := kmsg.NewPtrOffsetCommitRequest()
			r.Group = "g"
			one := []kmsg.OffsetCommitRequestTopicPartition{{}}
			r.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "hidden", TopicID: hidden, Partitions: one},
				{Topic: "open", TopicID: open, Partitions: one}}
			return r
		}
		fetch := func(topics bool) func() kmsg.Request {
			return func() kmsg.Request {
				r := kmsg.NewPtrOffsetFetchRequest()
				r.Group, r.Groups = "g", []kmsg.OffsetFetchRequestGroup{{Group: "g"}, {Group: "other"}}
				if topics {
					r.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: "hidden", Partitions: []int32{0}},
						{Topic: "open", Partitions: []int32{0}}}
					r.Groups[0].Topics = []kmsg.OffsetFetchRequestGroupTopic{
						{Topic: "hidden", TopicID: hidden, Partitions: []int32{0}},
						{Topic: "open", TopicID: open, Partitions: []int32{0}}}
				}
				return r
			}
		}
		remove := func() kmsg.Request {
			r := kmsg.NewPtrOffsetDeleteRequest()
			r.Group = "g"
			one := []kmsg.OffsetDeleteRequestTopicPartition{{}}
			r.Topics = []kmsg.OffsetDeleteRequestTopic{{Topic: "hidden", Partitions: one}, {Topic: "open", Partitions: one}}
			return r
		}
		some := []string{"read group g", "read topic open", "delete group g"}
		b.checkPermissions([]permissionCase{
			{"no group", []string{"describe group g", "read topic *"}, between(2, 9), commit, "(hidden(0:30) open(0:30))"},
			{"a topic denied", some, between(2, 9), commit, "(hidden(0:29) open(0:0))"},
			{"by id", some, between(10, 10), commit, "((0:0) (0:29))"},
			{"no topic", some[:1], between(2, 9), commit, "(hidden(0:29) open(0:29))"},

			{"no group", some[1:2], between(1, 1), fetch(true), "(hidden(0:30) open(0:30))"},
			{"no group", some[1:2], between(2, 7), fetch(true), "30"},
			{"no group", some[1:2], between(8, 10), fetch(true), "(g:30 other:30)"},
			{"a topic denied", some, between(1, 7), fetch(true), "(hidden(0:29) open(0:0))"},
			{"a topic and a group denied", some, between(8, 9), fetch(true), "(g(hidden(0:29) open(0:0)) other:30)"},
			{"by id", some, between(10, 10), fetch(true), "(g((0:0) (0:29)) other:30)"},
			{"all topics are those that it may describe", some, between(2, 7), fetch(false), "(open(0:0))"},
			{"all topics are those that it may describe", some, between(8, 9), fetch(false), "(g(open(0:0)) other:30)"},
			{"no topic isn't all topics", some[:1], between(1, 7), fetch(true), "(hidden(0:29) open(0:29))"},
			{"no topic isn't all topics", some[:1], between(8, 9), fetch(true), "(g(hidden(0:29) open(0:29)) other:30)"},

			{"no group", some[:2], between(0, 0), remove, "30"},
			{"a topic denied", some, between(0, 0), remove, "(hidden(0:29) open(0:0))"},
		})
	})
}

func TestAuthorization_ACL_06_groups_are_listed_described_and_deleted_only_with_a_permission(t *testing.T) {
	guarded(t, func(t *testing.T, b *dataBroker, _ *accepting, _, _ [16]byte) {
		describe := func() kmsg.Request {
			r := kmsg.NewPtrDescribeGroupsRequest()
			r.Groups = []string{"other", "g"}
			return r
		}
		list := func() kmsg.Request { return kmsg.NewPtrListGroupsRequest() }
		remove := func() kmsg.Request {
			r := kmsg.NewPtrDeleteGroupsRequest()
			r.Groups = []string{"other", "g", "other"}
			return r
		}
		consumers := func() kmsg.Request {
			r := kmsg.NewPtrConsumerGroupDescribeRequest()
			r.Groups = []string{"other", "g"}
			return r
		}
		shares := func() kmsg.Request {
			r := kmsg.NewPtrShareGroupDescribeRequest()
			r.GroupIDs = []string{"other", "g"}
			return r
		}
		applications := func() kmsg.Request {
			r := kmsg.NewPtrStreamsGroupDescribeRequest()
			r.Groups = []string{"other", "g"}
			return r
		}
		some := []string{"describe group g", "describe topic open"}
		all := append(some, "describe topic hidden")
		b.checkPermissions([]permissionCase{
			{"a group denied", some, between(0, 6), describe, "(g:0 other:30)"},
			{"no group", nil, between(0, 5), list, "0"},
			{"a group hidden", some, between(0, 5), list, "(g)"},
			{"the cluster's groups", []string{"describe cluster"}, between(0, 5), list, "(g other)"},
			{"no group", some, between(0, 3), remove, "(g:30 other:30)"},
			{"a group denied", []string{"delete group g"}, between(0, 3), remove, "(g:0 other:30)"},
			{"a topic hidden", some, between(0, 1), consumers, "(g:29 other:30)"},
			{"a group denied", all, between(0, 1), consumers, "(g:0 other:30)"},
			{"a topic hidden", some, between(1, 1), shares, "(g:29 other:30)"},
			{"a group denied", all, between(1, 1), shares, "(g:0 other:30)"},
			{"a topic hidden", some, between(0, 1), applications, "(g:29 other:30)"},
			{"a group denied", all, between(0, 1), applications, "(g:0 other:30)"},
		})
	})
}
