package cases

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
)

// mixed is a group in which a classic member and one of KIP-848 have a partition each.
type mixed struct {
	c       *diff.Conn
	topic   kit.Topic
	classic kit.Member
	next    string // the other member's id
	epoch   int32
}

// metadata returns the subscription of the classic member when it owns these partitions.
func (m *mixed) metadata(partitions ...int32) string {
	s := kmsg.NewConsumerMemberMetadata()
	s.Version, s.Topics = 1, []string{m.topic.Name}
	if len(partitions) > 0 {
		s.OwnedPartitions = []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: m.topic.Name, Partitions: partitions}}
	}
	return string(s.AppendTo(nil))
}

func (m *mixed) rejoin(label string, partitions ...int32) *kmsg.JoinGroupResponse {
	req := kit.Join(m.classic.Group, m.classic.ID, "range", m.metadata(partitions...))
	req.InstanceID = m.classic.Instance
	resp := diff.Do(m.c, label, 5, req)
	if resp.ErrorCode == 0 {
		m.classic.Generation = resp.Generation
	}
	return resp
}

// classicGroup creates a classic group whose only member has both partitions of a topic.
func classicGroup(t *diff.T, instance *string) *mixed {
	m := &mixed{c: t.Dial(), next: t.UUID("m1")}
	m.topic = kit.SettledTopic(t, m.c, "t", 2)
	t.Quiet(func() {
		if instance == nil {
			m.classic = kit.JoinOnly(t, m.c, t.Name("g"), "range", m.metadata())
		} else {
			resp := diff.Do(m.c, "join", 5, kit.JoinStatic(t.Name("g"), "", *instance, "range", m.metadata()))
			m.classic = kit.Member{Group: t.Name("g"), ID: resp.MemberID, Instance: instance, Generation: resp.Generation}
		}
		diff.Do(m.c, "sync", 5, kit.Sync(m.classic, m.classic.ID, kit.Assignment(m.topic.Name, 0, 1)))
	})
	return m
}

// upgraded adds a second member, and waits until each of the two has its partition.
func upgraded(t *diff.T, instance *string) *mixed {
	m := classicGroup(t, instance)
	t.Quiet(func() {
		m.epoch = diff.Do(m.c, "upgrade", 1, kit.Join848(m.classic.Group, m.next, m.topic.Name)).MemberEpoch
		m.rejoin("gives up", 0, 1)
		diff.Do(m.c, "sync", 5, kit.Sync(m.classic))
		m.rejoin("has given up", 0)
		diff.Do(m.c, "sync", 5, kit.Sync(m.classic))
		t.Until("the other has its partition", 10*time.Second, func() bool {
			resp := diff.Do(m.c, "beat", 1, kit.Beat848(m.classic.Group, m.next, m.epoch))
			m.epoch = max(m.epoch, resp.MemberEpoch)
			return resp.Assignment != nil && len(resp.Assignment.Topics) == 1
		})
	})
	return m
}

func (m *mixed) look(label string) {
	diff.Do(m.c, label+": consumer group", 1, describe848(m.classic.Group))
	diff.Do(m.c, label+": classic group", 6, kit.DescribeGroup(m.classic.Group))
}

// migrations changes groups between the classic and the consumer protocol while members use them.
func migrations(l *diff.List) {
	l.Add("NGRP/migration/upgrade", "MIGR-02 MIGR-03 MIGR-05 MIGR-07", func(t *diff.T) {
		m := classicGroup(t, nil)
		g := m.classic.Group
		diff.Do(m.c, "commit", 8, kit.CommitAs(m.classic, m.topic, 0, 3))
		e := diff.Do(m.c, "upgrade", 1, kit.Join848(g, m.next, m.topic.Name)).MemberEpoch
		m.look("upgraded")
		diff.Do(m.c, "classic heartbeat", 4, kit.Beat(m.classic))
		diff.Do(m.c, "classic commit", 8, kit.CommitAs(m.classic, m.topic, 1, 4))
		diff.Do(m.c, "sync without a join", 5, kit.Sync(m.classic))
		m.rejoin("joins with all", 0, 1)
		diff.Do(m.c, "sync", 5, kit.Sync(m.classic))
		diff.Do(m.c, "the other waits", 1, kit.Beat848(g, m.next, e))
		diff.Do(m.c, "must join again", 4, kit.Beat(m.classic))
		m.rejoin("joins with its own", 0)
		diff.Do(m.c, "sync again", 5, kit.Sync(m.classic))
		diff.Do(m.c, "is settled", 4, kit.Beat(m.classic))
		diff.Do(m.c, "the other gets its partition", 1, kit.Beat848(g, m.next, e))
		m.look("settled")
		diff.Do(m.c, "offsets", 8, kit.Committed(g, m.topic, 0, 1))
	})
	l.Add("NGRP/migration/downgrade", "MIGR-06 MIGR-07", func(t *diff.T) {
		m := upgraded(t, nil)
		g := m.classic.Group
		diff.Do(m.c, "commit", 9, kit.CommitAs(kit.Member{Group: g, ID: m.next, Generation: m.epoch}, m.topic, 1, 9))
		diff.Do(m.c, "the other leaves", 1, kit.Beat848(g, m.next, -1))
		m.look("downgraded")
		diff.Do(m.c, "classic heartbeat", 4, kit.Beat(m.classic))
		m.rejoin("joins again", 0)
		diff.Do(m.c, "sync", 5, kit.Sync(m.classic, m.classic.ID, kit.Assignment(m.topic.Name, 0, 1)))
		diff.Do(m.c, "heartbeat in peace", 4, kit.Beat(m.classic))
		m.look("classic")
		diff.Do(m.c, "offsets", 8, kit.Committed(g, m.topic, 1))
	})
	l.Add("NGRP/migration/members_errors", "MIGR-03 MIGR-05", func(t *diff.T) {
		m := upgraded(t, nil)
		g := m.classic.Group
		next := kit.Member{Group: g, ID: m.next, Generation: m.epoch}
		diff.Do(m.c, "classic heartbeat of the other", 4, kit.Beat(next))
		diff.Do(m.c, "classic sync of the other", 5, kit.Sync(next))
		for _, name := range []string{"ahead", "behind", "nobody", "instance"} {
			wrong := m.classic
			switch name {
			case "ahead":
				wrong.Generation++
			case "behind":
				wrong.Generation--
			case "nobody":
				wrong.ID = "nobody"
			case "instance":
				wrong.Instance = new("i")
			}
			diff.Do(m.c, name+": heartbeat", 4, kit.Beat(wrong))
			diff.Do(m.c, name+": sync", 5, kit.Sync(wrong))
			diff.Do(m.c, name+": commit", 8, kit.CommitAs(wrong, m.topic, 0, 1))
			if wrong.ID == "nobody" || wrong.Instance != nil {
				diff.Do(m.c, name+": leave", 4, kit.Leave(wrong))
			}
		}
		sync := kit.Sync(m.classic)
		sync.ProtocolType, sync.Protocol = new("consumer"), new("roundrobin")
		diff.Do(m.c, "sync for another protocol", 5, sync)
		sync.ProtocolType, sync.Protocol = new("connect"), new("range")
		diff.Do(m.c, "sync for another type", 5, sync)
	})
	l.Each("NGRP/migration/classic_join", "MIGR-04", diff.Range(0, 9), func(t *diff.T, v int16) {
		c := t.Dial()
		topic := kit.SettledTopic(t, c, "t", 1)
		g := t.Name("g")
		diff.Do(c, "join", 1, kit.Join848(g, t.UUID("m1"), topic.Name))
		req := kit.Join(g, "", "range", kit.Subscription(topic.Name))
		resp := diff.Do(c, "classic join", v, req)
		if req.MemberID = resp.MemberID; v >= 4 {
			diff.Do(c, "with its id", v, req)
		}
		other := kit.Join(g, "", "sticky", kit.Subscription(topic.Name))
		diff.Do(c, "nothing in common", v, other)
		req.MemberID = "made-up"
		diff.Do(c, "an id of its own", v, req)
		req = kit.Join(g, "", "range", "no subscription")
		if v >= 5 {
			req.InstanceID = new("i")
		}
		diff.Do(c, "unreadable", v, req)
	})
	l.Add("NGRP/migration/static_members_take_turns", "MIGR-02 MIGR-06", func(t *diff.T) {
		m := classicGroup(t, new("i"))
		g := m.classic.Group
		join := kit.Join848(g, m.next, m.topic.Name)
		join.InstanceID = new("i")
		diff.Do(m.c, "takes the classic member's place", 1, join)
		m.look("upgraded")
		diff.Do(m.c, "the classic member is out", 4, kit.Beat(m.classic))
		m.classic.ID = ""
		m.classic.ID = m.rejoin("takes it back").MemberID
		m.look("downgraded")
		diff.Do(m.c, "sync", 5, kit.Sync(m.classic))
		diff.Do(m.c, "heartbeat", 4, kit.Beat(m.classic))
	})
	l.Each("NGRP/migration/leave", "MIGR-03 MIGR-06", diff.Range(0, 5), func(t *diff.T, v int16) {
		m := upgraded(t, nil)
		next := m.classic
		next.ID = m.next
		diff.Do(m.c, "the classic member leaves", v, kit.Leave(m.classic))
		diff.Do(m.c, "and again", v, kit.Leave(m.classic))
		m.look("one is left")
		diff.Do(m.c, "the other leaves, too", v, kit.Leave(next))
		m.look("empty")
	})
	l.Add("NGRP/migration/leave_of_the_last_consumer", "MIGR-03 MIGR-06", func(t *diff.T) {
		m := upgraded(t, nil)
		next := m.classic
		next.ID = m.next
		diff.Do(m.c, "leaves by the classic request", 4, kit.Leave(next))
		m.look("classic")
	})
	l.Each("NGRP/migration/into_an_empty_group", "MIGR-01 MIGR-07", diff.Versions(3, 5), func(t *diff.T, v int16) {
		c := t.Dial()
		topic := kit.SettledTopic(t, c, "t", 1)
		g := t.Name("g")
		e := diff.Do(c, "join", 1, kit.Join848(g, t.UUID("m1"), topic.Name)).MemberEpoch
		diff.Do(c, "commit", 9, kit.CommitAs(kit.Member{Group: g, ID: t.UUID("m1"), Generation: e}, topic, 0, 5))
		diff.Do(c, "leave", 1, kit.Beat848(g, t.UUID("m1"), -1))
		req := kit.Join(g, "", "range", kit.Subscription(topic.Name))
		if resp := diff.Do(c, "classic join", v, req); v >= 4 {
			req.MemberID = resp.MemberID
			diff.Do(c, "with its id", v, req)
		}
		diff.Do(c, "describe", 6, kit.DescribeGroup(g))
		diff.Do(c, "offsets", 8, kit.Committed(g, topic, 0))
	})
	for name, hadMember := range map[string]bool{"pending_member": false, "pending_member_after_a_leave": true} {
		l.Add("NGRP/migration/"+name, "MIGR-01 MIGR-02", func(t *diff.T) {
			c := t.Dial()
			topic := kit.SettledTopic(t, c, "t", 1)
			g, protocols := t.Name("g"), []string{"range", kit.Subscription(topic.Name)}
			var member kit.Member
			if hadMember {
				member = kit.JoinAndSync(t, c, g, protocols...)
			}
			pending := diff.Do(c, "an id", 5, kit.Join(g, "", protocols...)).MemberID
			if hadMember {
				diff.Do(c, "leave", 4, kit.Leave(member))
			}
			diff.Do(c, "the next protocol", 1, kit.Join848(g, t.UUID("m1"), topic.Name))
			diff.Do(c, "describe", 1, describe848(g))
			diff.Do(c, "with its id", 5, kit.Join(g, pending, protocols...))
		})
	}
	l.Add("NGRP/migration/classic_group_that_rebalances", "MIGR-02", func(t *diff.T) {
		c := t.Dial()
		topic := kit.SettledTopic(t, c, "t", 2)
		g := t.Name("g")
		first := kit.JoinOnly(t, c, g, "range", kit.Subscription(topic.Name))
		choice := diff.Ignore("who gets which partition depends on the members' ids", "Assignment",
			"Groups[].Members[].Assignment", "Groups[].Members[].TargetAssignment")
		diff.Do(c, "upgrade", 1, kit.Join848(g, t.UUID("m1"), topic.Name), choice)
		diff.Do(c, "describe", 1, describe848(g), choice)
		diff.Do(c, "sync", 5, kit.Sync(first))
	})
}
