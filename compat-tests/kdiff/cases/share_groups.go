package cases

import (
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
)

// shareAdmin covers what administrators do with share groups.
func shareAdmin(l *diff.List) {
	l.Add("SHARE/member_ids", "SHARE-01", func(t *diff.T) {
		c := t.Dial()
		topic := kit.SettledTopic(t, c, "t", 1)
		diff.Do(c, "37 characters", 1, kit.JoinShare(t.Name("g"), strings.Repeat("m", 37), topic.Name))
		diff.Do(c, "blanks", 1, kit.JoinShare(t.Name("g"), "  ", topic.Name))
		diff.Do(c, "leave a missing group", 1, kit.BeatShare(t.Name("g"), t.UUID("m1"), -1))
		g := t.Name("g")
		m := strings.Repeat("ä", 36)
		diff.Do(c, "36 characters", 1, kit.JoinShare(g, m, topic.Name), untilReady)
		diff.Do(c, "leave as another", 1, kit.BeatShare(g, t.UUID("m1"), -1))
		diff.Do(c, "leave", 1, kit.BeatShare(g, m, -1))
	})
	l.Add("SHARE/two_members", "SHARE-02 SHARE-03", func(t *diff.T) {
		c := t.Dial()
		topic, other := kit.SettledTopic(t, c, "t", 1), kit.SettledTopic(t, c, "u", 1)
		g, m, n := t.Name("g"), t.UUID("m1"), t.UUID("m2")
		e := diff.Do(c, "join", 1, kit.JoinShare(g, m, topic.Name), untilReady).MemberEpoch
		f := diff.Do(c, "second", 1, kit.JoinShare(g, n, topic.Name), untilReady).MemberEpoch
		e, f = awaitShare(t, c, g, m, e, 1), awaitShare(t, c, g, n, f, 1)
		again := kit.BeatShare(g, m, e)
		again.SubscribedTopicNames = []string{other.Name, topic.Name, other.Name}
		diff.Do(c, "another topic too", 1, again, untilReady)
		awaitShare(t, c, g, m, e, 2)
		diff.Do(c, "describe", 1, describeShare(g, "", t.Name("missing")), counted)
		nothing := kit.BeatShare(g, n, f)
		nothing.SubscribedTopicNames = []string{}
		diff.Do(c, "no topic", 1, nothing, diff.Ignore("epochs count background work", "MemberEpoch"))
	})
	l.Add("SHARE/offsets_of_groups", "SHARE-03", func(t *diff.T) {
		c := t.Dial()
		topic := kit.SettledTopic(t, c, "t", 1)
		g := readingShare(t, c, topic, 1, t.UUID("m1"), true)
		diff.Do(c, "fetch", 8, kit.Committed(g, topic, 0))
		gone := kmsg.NewPtrOffsetDeleteRequest()
		gone.Group = g
		gone.Topics = []kmsg.OffsetDeleteRequestTopic{{Topic: topic.Name,
			Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: 0}}}}
		diff.Do(c, "delete", 0, gone)
		diff.Do(c, "leave as a classic member", 5, kit.Leave(kit.Member{Group: g, ID: t.UUID("m1")}))
		diff.Do(c, "beat as a classic member", 4, kit.Beat(kit.Member{Group: g, ID: t.UUID("m1"), Generation: 2}))
		list := kmsg.NewPtrListGroupsRequest()
		list.TypesFilter, list.StatesFilter = []string{"Share"}, []string{"empty"}
		diff.Do(c, "list empty", 5, list, diff.Own("Groups"))
	})
	l.Each("SHARE/describe_offsets_of", "SHARE-22", diff.Range(0, 1), func(t *diff.T, v int16) {
		c := t.Dial()
		topic, unread := kit.SettledTopic(t, c, "t", 2), kit.SettledTopic(t, c, "u", 1)
		kit.Fill(t, c, topic, 0, kit.Values(t, "a", "b", "c"))
		m := t.UUID("m1")
		g := readingShare(t, c, topic, 2, m, false)
		t.Quiet(func() {
			first := kit.FetchShare(g, m, 0, topic, 0)
			first.MaxWaitMillis = 5000
			diff.Do(c, "read", 1, first)
			diff.Do(c, "accept", 1, kit.Acknowledge(g, m, 1, topic, 0, 0, 1, 1))
		})
		diff.Do(c, "all", v, shareOffsets(g))
		diff.Do(c, "some", v, shareOffsets(g, topic.Name, unread.Name, t.Name("none")))
		none := shareOffsets(g)
		none.Groups[0].Topics = []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{}
		diff.Do(c, "no topics", v, none)
		two := shareOffsets("")
		two.Groups = append(two.Groups, shareOffsets(t.Name("missing"), topic.Name).Groups...)
		diff.Do(c, "no group, and a missing one", v, two)
		beyond := shareOffsets(g, topic.Name)
		beyond.Groups[0].Topics[0].Partitions = []int32{1, 7}
		diff.Do(c, "a missing partition", v, beyond)
	})
	l.Add("SHARE/alter_offsets", "SHARE-22", func(t *diff.T) {
		c := t.Dial()
		topic := kit.SettledTopic(t, c, "t", 2)
		kit.Fill(t, c, topic, 0, kit.Values(t, "a", "b", "c"))
		g := t.Name("g")
		diff.Do(c, "new group", 0, alterShare(g, topic.Name, 0, 2, 5, 0))
		settleShare(t, c, g, 1)
		diff.Do(c, "describe", 1, shareOffsets(g))
		diff.Do(c, "group", 1, describeShare(g))
		diff.Do(c, "again", 0, alterShare(g, topic.Name, 0, 1, 1, 0))
		settleShare(t, c, g, 2)
		diff.Do(c, "describe again", 1, shareOffsets(g))
		diff.Do(c, "missing topic", 0, alterShare(g, t.Name("none"), 0, 1))
		diff.Do(c, "no group id", 0, alterShare("", topic.Name, 0, 1))
		none := kmsg.NewPtrAlterShareGroupOffsetsRequest()
		none.GroupID = g
		diff.Do(c, "no topics", 0, none)
		diff.Do(c, "delete", 2, deleteGroups(g, t.Name("missing")))
		diff.Do(c, "describe when gone", 1, shareOffsets(g))
		diff.Do(c, "gone", 1, describeShare(g))
		classic := kit.JoinAndSync(t, c, t.Name("classic"))
		diff.Do(c, "of a classic group", 0, alterShare(classic.Group, topic.Name, 0, 1))
	})
	l.Add("SHARE/delete_offsets", "SHARE-22", func(t *diff.T) {
		c := t.Dial()
		topic, unread := kit.SettledTopic(t, c, "t", 2), kit.SettledTopic(t, c, "u", 1)
		g, m := t.Name("g"), t.UUID("m1")
		diff.Do(c, "missing group", 0, deleteShareOffsets(g, topic.Name))
		diff.Do(c, "no group id", 0, deleteShareOffsets("", topic.Name))
		e := diff.Do(c, "join", 1, kit.JoinShare(g, m, topic.Name), untilReady).MemberEpoch
		awaitShare(t, c, g, m, e, 2)
		diff.Do(c, "with a member", 0, deleteShareOffsets(g, topic.Name))
		diff.Do(c, "alter with a member", 0, alterShare(g, topic.Name, 0, 2))
		diff.Do(c, "delete the group with a member", 2, deleteGroups(g))
		diff.Do(c, "leave", 1, kit.BeatShare(g, m, -1))
		diff.Do(c, "empty", 0, deleteShareOffsets(g, topic.Name, unread.Name, t.Name("none")))
		diff.Do(c, "describe", 1, shareOffsets(g))
		diff.Do(c, "again", 0, deleteShareOffsets(g, topic.Name))
		diff.Do(c, "no topics", 0, deleteShareOffsets(g))
		diff.Do(c, "delete the group", 2, deleteGroups(g))
		diff.Do(c, "delete it again", 2, deleteGroups(g))
		diff.Do(c, "list", 5, kmsg.NewPtrListGroupsRequest(), diff.Own("Groups"))
	})
	l.Add("SHARE/deleted_topic", "SHARE-22", func(t *diff.T) {
		c := t.Dial()
		topic, stays := kit.SettledTopic(t, c, "t", 1), kit.SettledTopic(t, c, "u", 1)
		g, m := t.Name("g"), t.UUID("m1")
		e := diff.Do(c, "join", 1, kit.JoinShare(g, m, topic.Name, stays.Name), untilReady).MemberEpoch
		awaitShare(t, c, g, m, e, 2)
		t.Quiet(func() {
			gone := kmsg.NewPtrDeleteTopicsRequest()
			gone.TopicNames, gone.TimeoutMillis = []string{topic.Name}, 10000
			diff.Do(c, "delete", 1, gone)
			settle(t)
		})
		diff.Do(c, "offsets", 1, shareOffsets(g))
		diff.Do(c, "describe", 1, describeShare(g), counted)
	})
}

var (
	// untilReady ignores the fields that depend on how fast share partitions are initialized.
	untilReady = diff.Ignore("partitions follow once the share state exists", "Assignment", "MemberEpoch")
	counted    = diff.Ignore("epochs count background work", "Groups[].GroupEpoch", "Groups[].AssignmentEpoch",
		"Groups[].Members[].MemberEpoch")
)

// readingShare is a share group with a member that has the topic's partitions. With leaves, the member is gone again.
func readingShare(t *diff.T, c *diff.Conn, topic kit.Topic, partitions int, member string, leaves bool) string {
	g := t.Name("g")
	t.Quiet(func() {
		diff.Do(c, "earliest", 1, alter(32, g, opSet, "share.auto.offset.reset=earliest"))
		settle(t)
		e := diff.Do(c, "join", 1, kit.JoinShare(g, member, topic.Name)).MemberEpoch
		awaitShare(t, c, g, member, e, partitions)
		if leaves {
			diff.Do(c, "leave", 1, kit.BeatShare(g, member, -1))
		}
	})
	return g
}

// shareOffsets builds a request for a group's offsets in the given topics, or in all.
func shareOffsets(group string, topics ...string) *kmsg.DescribeShareGroupOffsetsRequest {
	g := kmsg.NewDescribeShareGroupOffsetsRequestGroup()
	g.GroupID = group
	for _, name := range topics {
		g.Topics = append(g.Topics, kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: name, Partitions: []int32{0}})
	}
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	req.Groups = append(req.Groups, g)
	return req
}

// settleShare waits until a group has n partitions with offsets. Kafka responds to AlterShareGroupOffsets before that.
func settleShare(t *diff.T, c *diff.Conn, group string, n int) {
	t.Until("the group has offsets", 10*time.Second, func() bool {
		got := 0
		for _, topic := range diff.Do(c, "offsets", 1, shareOffsets(group)).Groups[0].Topics {
			got += len(topic.Partitions)
		}
		return got >= n
	})
}

// alterShare sets partitions to offsets, given in pairs.
func alterShare(group, topic string, pairs ...int64) *kmsg.AlterShareGroupOffsetsRequest {
	x := kmsg.NewAlterShareGroupOffsetsRequestTopic()
	x.Topic = topic
	for i := 0; i < len(pairs); i += 2 {
		x.Partitions = append(x.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: int32(pairs[i]),
			StartOffset: pairs[i+1]})
	}
	req := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	req.GroupID, req.Topics = group, append(req.Topics, x)
	return req
}

func deleteShareOffsets(group string, topics ...string) *kmsg.DeleteShareGroupOffsetsRequest {
	req := kmsg.NewPtrDeleteShareGroupOffsetsRequest()
	req.GroupID = group
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.DeleteShareGroupOffsetsRequestTopic{Topic: name})
	}
	return req
}

func deleteGroups(groups ...string) *kmsg.DeleteGroupsRequest {
	req := kmsg.NewPtrDeleteGroupsRequest()
	req.Groups = groups
	return req
}
