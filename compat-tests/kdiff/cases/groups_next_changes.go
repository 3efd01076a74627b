package cases

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
)

// changing848 covers members and topics that change while a KIP-848 group runs.
func changing848(l *diff.List) {
	l.Add("NGRP/subscription/changes", "NGRP-04 NGRP-05 NGRP-18", func(t *diff.T) {
		c := t.Dial()
		one, two := kit.SettledTopic(t, c, "one", 2), kit.SettledTopic(t, c, "two", 1)
		g, m := t.Name("g"), t.UUID("m1")
		e := diff.Do(c, "join", 1, kit.Join848(g, m, one.Name)).MemberEpoch
		t.Sleep(1100 * time.Millisecond) // consumer.assignment.interval.ms
		more := kit.Beat848(g, m, e)
		more.SubscribedTopicNames = []string{two.Name, one.Name, one.Name}
		e = diff.Do(c, "reads another topic", 1, more).MemberEpoch
		diff.Do(c, "beat", 1, kit.Beat848(g, m, e))
		less := kit.Beat848(g, m, e)
		less.SubscribedTopicNames = []string{two.Name}
		diff.Do(c, "gives the first one up", 1, less)
		diff.Do(c, "describe", 1, describe848(g))
		diff.Do(c, "still has it", 1, kit.Owns(kit.Beat848(g, m, e), one, 0, 1))
		t.Sleep(1100 * time.Millisecond)
		e = diff.Do(c, "has given it up", 1, kit.Owns(kit.Beat848(g, m, e), two, 0)).MemberEpoch
		diff.Do(c, "describe again", 1, describe848(g))
		none := kit.Beat848(g, m, e)
		none.SubscribedTopicNames = []string{}
		diff.Do(c, "reads nothing", 1, none)
		diff.Do(c, "describe at the end", 1, describe848(g))
	})
	l.Add("NGRP/topic/comes_and_grows", "NGRP-18 NGRP-22", func(t *diff.T) {
		c := t.Dial()
		one := kit.SettledTopic(t, c, "one", 1)
		g, m := t.Name("g"), t.UUID("m1")
		client := &member848{id: m}
		client.epoch = diff.Do(c, "join", 1, kit.Join848(g, m, one.Name, t.Name("two"))).MemberEpoch
		kit.SettledTopic(t, c, "two", 2)
		settle848(t, c, g, 3, client)
		grow := kmsg.NewPtrCreatePartitionsRequest()
		grow.TimeoutMillis = 5000
		gt := kmsg.NewCreatePartitionsRequestTopic()
		gt.Topic, gt.Count = one.Name, 3
		grow.Topics = append(grow.Topics, gt)
		diff.Do(c, "more partitions", 3, grow)
		settle848(t, c, g, 5, client)
		diff.Do(c, "describe", 1, describe848(g), ignoreEpochs)
		diff.Do(c, "delete", 6, kit.DeleteTopic(one.Name))
		settle848(t, c, g, 2, client)
		diff.Do(c, "describe without it", 1, describe848(g), ignoreEpochs)
	})
	l.Add("NGRP/regex/with_names", "NGRP-19 NGRP-20", func(t *diff.T) {
		c := t.Dial()
		kit.SettledTopic(t, c, "rx-one", 1)
		named := kit.SettledTopic(t, c, "named", 1)
		g, m := t.Name("g"), t.UUID("m1")
		join := kit.Join848(g, m, named.Name)
		join.SubscribedTopicRegex = new("rx-.*" + t.Tag())
		client := &member848{id: m}
		client.epoch = diff.Do(c, "join", 1, join, diff.Ignore("the regex is resolved in the background", "Assignment",
			"MemberEpoch")).MemberEpoch
		settle848(t, c, g, 2, client)
		kit.SettledTopic(t, c, "rx-two", 1)
		settle848(t, c, g, 3, client)
		diff.Do(c, "describe", 1, describe848(g), ignoreEpochs)
		t.Sleep(1100 * time.Millisecond) // consumer.assignment.interval.ms
		without := kit.Beat848(g, m, client.epoch)
		without.SubscribedTopicRegex = new("")
		diff.Do(c, "drops the regex", 1, without, diff.Ignore("epochs count how often the background looked", "MemberEpoch"))
		diff.Do(c, "describe without", 1, describe848(g), ignoreEpochs)
	})
	l.Add("NGRP/regex/internal_topics", "NGRP-20", func(t *diff.T) {
		c := t.Dial()
		topic := kit.SettledTopic(t, c, "t", 1)
		g, m := t.Name("g"), t.UUID("m1")
		join := kit.Join848(g, m, topic.Name)
		join.SubscribedTopicRegex = new("__consumer_offset.")
		e := diff.Do(c, "join", 1, join, diff.Ignore("the regex is resolved in the background", "Assignment",
			"MemberEpoch")).MemberEpoch
		t.Until("has __consumer_offsets", 5*time.Second, func() bool {
			e = diff.Do(c, "beat", 1, kit.Beat848(g, m, e)).MemberEpoch
			d := diff.Do(c, "describe", 1, describe848(g))
			return assigned848(d.Groups[0].Members[0].Assignment) > 1
		})
	})
	l.Add("NGRP/assignor/most_votes", "NGRP-16", func(t *diff.T) {
		c := t.Dial()
		topic := kit.SettledTopic(t, c, "t", 6)
		g, m1, m2 := t.Name("g"), t.UUID("m1"), t.UUID("m2")
		diff.Do(c, "join", 1, kit.Join848(g, m1, topic.Name))
		diff.Do(c, "describe", 1, describe848(g))
		ranged := kit.Join848(g, m2, topic.Name)
		ranged.ServerAssignor = new("range")
		ranged.RackID = new("r1")
		diff.Do(c, "join with a wish", 1, ranged)
		diff.Do(c, "describe both", 1, describe848(g))
		diff.Do(c, "leave", 1, kit.Beat848(g, m2, -1))
		diff.Do(c, "describe the first", 1, describe848(g))
	})
	l.Add("NGRP/settings", "NGRP-29 CFGG-01", func(t *diff.T) {
		c := t.Dial()
		topic := kit.SettledTopic(t, c, "t", 1)
		g, m := t.Name("g"), t.UUID("m1")
		diff.Do(c, "alter", 1, alter(kmsg.ConfigResourceTypeGroupConfig, g, opSet,
			"consumer.heartbeat.interval.ms=7000"))
		e := diff.Do(c, "join", 1, kit.Join848(g, m, topic.Name), diff.Ignore("Kafka's broker may not have the setting yet",
			"HeartbeatIntervalMillis")).MemberEpoch
		t.Until("the setting counts", 5*time.Second, func() bool {
			return diff.Do(c, "beat", 1, kit.Beat848(g, m, e)).HeartbeatIntervalMillis == 7000
		})
	})
	sharing848(l)
	leaving848(l)
}

// leaving848 covers how static members leave and rejoin, and admin requests for a KIP-848 group.
func leaving848(l *diff.List) {
	l.Add("NGRP/static/edges", "NGRP-12 NGRP-14 NGRP-15", func(t *diff.T) {
		c := t.Dial()
		topic := kit.SettledTopic(t, c, "t", 2)
		g, m := t.Name("g"), t.UUID("m1")
		join := kit.Join848(g, m, topic.Name)
		join.InstanceID = new("i1")
		e := diff.Do(c, "join", 1, join).MemberEpoch
		diff.Do(c, "join again with the same id", 1, join)
		diff.Do(c, "beat without instance", 1, kit.Beat848(g, m, e))
		as := func(label, member, instance string, epoch int32) {
			r := kit.Beat848(g, member, epoch)
			r.InstanceID = &instance
			diff.Do(c, label, 1, r)
		}
		as("unknown instance", m, "i2", e)
		as("unknown instance leaves", m, "i2", -1)
		as("another id leaves", t.UUID("m2"), "i1", -1)
		as("leaves for a while", m, "i1", -2)
		as("beats though it is away", m, "i1", e)
		diff.Do(c, "joins as a dynamic member", 1, kit.Join848(g, t.UUID("m3"), topic.Name))
		diff.Do(c, "returns with the same id", 1, join)
		as("leaves for good", m, "i1", -1)
		diff.Do(c, "describe", 1, describe848(g))
	})
	l.Add("NGRP/administered", "CGRP-42 CGRP-44 OFFS-17 OFFS-20", func(t *diff.T) {
		c := t.Dial()
		topic, other := kit.SettledTopic(t, c, "t", 1), kit.SettledTopic(t, c, "other", 1)
		g, m := t.Name("g"), t.UUID("m1")
		e := diff.Do(c, "join", 1, kit.Join848(g, m, topic.Name)).MemberEpoch
		member := kit.Member{Group: g, ID: m, Generation: e}
		diff.Do(c, "commit", 9, kit.CommitAs(member, topic, 0, 1))
		diff.Do(c, "commit what it doesn't read", 9, kit.CommitAs(member, other, 0, 1))
		remove := kmsg.NewPtrOffsetDeleteRequest()
		remove.Group = g
		for _, name := range []string{topic.Name, other.Name} {
			rt := kmsg.NewOffsetDeleteRequestTopic()
			rt.Topic = name
			rt.Partitions = []kmsg.OffsetDeleteRequestTopicPartition{{}}
			remove.Topics = append(remove.Topics, rt)
		}
		diff.Do(c, "delete offsets", 0, remove)
		diff.Do(c, "fetch", 8, kit.Committed(g, topic))
		gone := deleteGroups(g)
		diff.Do(c, "delete the living group", 3, gone)
		diff.Do(c, "leave", 1, kit.Beat848(g, m, -1))
		diff.Do(c, "commit of nobody", 9, kit.Commit(g, topic, 0, 7))
		diff.Do(c, "delete the empty group", 3, gone)
		diff.Do(c, "describe", 1, describe848(g))
		diff.Do(c, "fetch again", 8, kit.Committed(g, topic, 0))
	})
	l.Each("NGRP/txn_commit", "NGRP-23 NGRP-24 TXN-28", diff.Versions(3, 4, 5, 6), func(t *diff.T, v int16) {
		c := t.Dial()
		topic := kit.SettledTopic(t, c, "t", 2)
		g, m, txn := t.Name("g"), t.UUID("m1"), t.Name("txn")
		e := diff.Do(c, "join", 1, kit.Join848(g, m, topic.Name)).MemberEpoch
		p := kit.NewProducer(t, c, txn)
		t.Quiet(func() { diff.Do(c, "add offsets", 3, kit.AddOffsets(txn, p, g)) })
		for _, s := range []struct {
			label, member string
			epoch         int32
		}{
			{"as the member", m, e}, {"epoch ahead", m, e + 1}, {"epoch behind", m, e - 1}, {"unknown member", t.UUID("m2"), e},
			{"nobody", "", -1}, {"nobody with an epoch", "", e},
		} {
			req := kit.TxnCommit(txn, p, g, topic, 5)
			req.MemberID, req.Generation = s.member, s.epoch
			diff.Do(c, s.label, v, req)
		}
		diff.Do(c, "fetch stable", 8, func() *kmsg.OffsetFetchRequest {
			req := kit.Committed(g, topic, 0)
			req.RequireStable = true
			return req
		}())
	})
	l.Add("NGRP/fetch_offsets/who", "NGRP-23", func(t *diff.T) {
		c := t.Dial()
		topic := kit.SettledTopic(t, c, "t", 1)
		g, m := t.Name("g"), t.UUID("m1")
		e := diff.Do(c, "join", 1, kit.Join848(g, m, topic.Name)).MemberEpoch
		send := func(label string, member *string, epoch int32) {
			req := kit.Committed(g, topic, 0)
			req.Groups[0].MemberID, req.Groups[0].MemberEpoch = member, epoch
			diff.Do(c, label, 9, req)
		}
		send("nobody", nil, -1)
		send("an empty id", new(""), -1)
		send("without an epoch", &m, -1)
		send("an epoch behind", &m, e-1)
		send("a stranger", new(t.UUID("m2")), e)
	})
	l.Each("NGRP/describe/all_sorts", "NGRP-26 NGRP-27", diff.Range(0, 1), func(t *diff.T, v int16) {
		c := t.Dial()
		topic := kit.SettledTopic(t, c, "t", 1)
		g := t.Name("g")
		diff.Do(c, "join", 1, kit.Join848(g, t.UUID("m1"), topic.Name))
		diff.Do(c, "commit", 7, kit.Commit(t.Name("simple"), topic, 0, 1))
		req := describe848(g, "", t.Name("simple"), t.Name("missing"), g)
		req.IncludeAuthorizedOperations = true
		diff.Do(c, "describe", v, req)
	})
	blanks := map[string]func(*kmsg.ConsumerGroupHeartbeatRequest){
		"blank_member":   func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.MemberID = " " },
		"blank_group":    func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.Group = " " },
		"blank_instance": func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.InstanceID = new(" ") },
		"blank_rack":     func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.RackID = new("") },
		"empty_regex":    func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.SubscribedTopicRegex = new("") },
		"lookahead_regex": func(r *kmsg.ConsumerGroupHeartbeatRequest) {
			r.SubscribedTopicRegex = new("(?=a)b") // Java knows it, RE2 doesn't
		},
		"negative_rebalance_timeout": func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.RebalanceTimeoutMillis = -5 },
	}
	for name, change := range blanks {
		l.Add("NGRP/join/"+name, "NGRP-01 NGRP-19", func(t *diff.T) {
			c := t.Dial()
			req := kit.Join848(t.Name("g"), t.UUID("m1"), kit.SettledTopic(t, c, "t", 1).Name)
			change(req)
			diff.Try(c, "join", 1, req)
			diff.Do(c, "describe", 1, describe848(t.Name("g")))
		})
	}
}

// member848 is a KIP-848 member that accepts every assignment.
type member848 struct {
	id    string
	epoch int32
	owns  []kmsg.ConsumerGroupHeartbeatRequestTopic
}

// beat sends heartbeats until the member has nothing new to report.
func (m *member848) beat(c *diff.Conn, group string) {
	for again := true; again; {
		req := kit.Beat848(group, m.id, m.epoch)
		req.Topics = append([]kmsg.ConsumerGroupHeartbeatRequestTopic{}, m.owns...)
		resp := diff.Do(c, "beat", 1, req)
		if again = resp.Assignment != nil; again {
			m.owns = nil
			for _, tp := range resp.Assignment.Topics {
				owned := kmsg.NewConsumerGroupHeartbeatRequestTopic()
				owned.TopicID, owned.Partitions = tp.TopicID, tp.Partitions
				m.owns = append(m.owns, owned)
			}
		}
		m.epoch = resp.MemberEpoch
	}
}

// settle848 sends the members' heartbeats until each has its assignment, with the given number of partitions in total.
func settle848(t *diff.T, c *diff.Conn, group string, partitions int, members ...*member848) {
	t.Until("settled", 25*time.Second, func() bool {
		for _, m := range members {
			m.beat(c, group)
		}
		d, n := diff.Do(c, "describe", 1, describe848(group)).Groups[0], 0
		for _, m := range d.Members {
			n += assigned848(m.Assignment)
		}
		return d.State == "Stable" && n == partitions
	})
}

// sharing848 compares the assignments while members join and leave.
func sharing848(l *diff.List) {
	for _, assignor := range []string{"uniform", "range"} {
		l.Add("NGRP/sharing/"+assignor, "NGRP-07 NGRP-17 NGRP-26", func(t *diff.T) {
			c := t.Dial()
			topic := kit.SettledTopic(t, c, "t", 7)
			g := t.Name("g")
			var members []*member848
			for _, name := range []string{"m1", "m2", "m3"} {
				join := kit.Join848(g, t.UUID(name), topic.Name)
				join.ServerAssignor = &assignor
				m := &member848{id: t.UUID(name)}
				m.epoch = diff.Do(c, "join", 1, join, diff.Ignore("the new target may come later", "MemberEpoch",
					"Assignment")).MemberEpoch
				members = append(members, m)
				settle848(t, c, g, 7, members...)
				diff.Do(c, "describe", 1, describe848(g), ignoreEpochs)
			}
			diff.Do(c, "the first leaves", 1, kit.Beat848(g, members[0].id, -1))
			settle848(t, c, g, 7, members[1:]...)
			diff.Do(c, "describe the others", 1, describe848(g), ignoreEpochs)
		})
	}
}
