package cases

import (
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
)

// client is a user that is granted one permission after another, with the resources that the permissions are for.
type client struct {
	*diff.Conn
	t     *diff.T
	user  *kit.User
	admin *diff.Conn
	// open and hidden are topics with a partition each. missing doesn't exist.
	open, hidden, missing kit.Topic
	group, txn            string
}

func newClient(t *diff.T) *client {
	admin := t.Dial()
	c := &client{t: t, admin: admin,
		open: kit.NewTopic(t, admin, "open", 1), hidden: kit.SettledTopic(t, admin, "hidden", 1),
		missing: kit.Topic{Name: t.Name("missing"), ID: t.RawUUID("missing")}, group: t.Name("g"), txn: t.Name("x")}
	t.Quiet(func() { // the coordinators' topics exist from here on
		for kind, key := range []string{c.group, c.txn} {
			t.Until("coordinator", 10*time.Second, func() bool {
				return diff.Do(admin, "find", 4, kit.FindCoordinator(int8(kind), key)).Coordinators[0].ErrorCode == 0
			})
		}
		kit.NewProducer(t, admin, c.txn)
	})
	c.user = kit.NewUser(t, "alice")
	c.Conn = c.user.Dial()
	return c
}

// permissions inserts the resource names into short forms such as "read group", "read open" (that topic) and "write
// txn".
func (c *client) permissions(short ...string) (all []string) {
	for _, permission := range short {
		op, what, _ := strings.Cut(permission, " ")
		switch what {
		case "group":
			what += " " + c.group
		case "txn":
			what = "transactional_id " + c.txn
		case "open", "hidden", "changelog":
			what = "topic " + c.t.Name(what)
		}
		all = append(all, op+" "+what)
	}
	return all
}

// grantEach calls do without permissions, and again after granting each permission.
func (c *client) grantEach(do func(when string), permissions ...string) {
	do("without rights")
	for _, permission := range permissions {
		c.user.May(c.permissions(permission)...)
		do("then " + permission)
	}
}

// anyGroupEpoch ignores the group's epochs, for cases in which Kafka's group takes more heartbeats to settle.
func anyGroupEpoch() diff.Option {
	return diff.Ignore("depends on the number of heartbeats", "Groups[].Epoch", "Groups[].GroupEpoch",
		"Groups[].AssignmentEpoch", "Groups[].Members[].MemberEpoch")
}

func groupAuthorization(l *diff.List) {
	each := func(name, ids string, versions []int16, run func(c *client, v int16)) {
		l.EachSecure("RIGHT/groups/"+name, ids, versions, func(t *diff.T, v int16) { run(newClient(t), v) })
	}
	each("find_coordinator", "ACL-06", diff.Versions(0, 3, 4, 6), func(c *client, v int16) {
		c.grantEach(func(when string) {
			for kind := range int8(4) {
				keys := []string{c.group, c.txn, c.group + ":AAAAAAAAAAAAAAAAAAAAAQ:0"}
				if v < 4 && kind == 1 {
					keys = keys[1:]
				}
				diff.Do(c.Conn, fmt.Sprintf("%d %s", kind, when), v, kit.FindCoordinator(kind, keys...))
			}
		}, "describe group", "describe txn")
	})
	each("classic_member", "ACL-06", diff.Versions(0, 3, 5), func(c *client, v int16) {
		c.grantEach(func(when string) {
			m := kit.Member{Group: c.group, ID: "nobody", Generation: 1}
			diff.Do(c.Conn, "join "+when, v, kit.Join(c.group, "nobody"))
			diff.Do(c.Conn, "sync "+when, v, kit.Sync(m))
			diff.Do(c.Conn, "heartbeat "+when, min(v, 4), kit.Beat(m))
			diff.Do(c.Conn, "leave "+when, v, kit.Leave(m))
		}, "describe group", "read group")
		sync := kit.Sync(kit.Member{Group: c.t.Name("other")})
		sync.Protocol = nil
		diff.Do(c.Conn, "sync without a protocol", v, sync)
	})
	each("commit", "ACL-09", diff.Versions(2, 8, 9, 10), func(c *client, v int16) {
		req := kit.Commit(c.group, c.hidden, 0, 1)
		for _, topic := range []kit.Topic{c.open, c.missing} {
			req.Topics = append(req.Topics, kit.Commit("", topic, 0, 2).Topics[0])
		}
		req.Topics[1].Partitions = append(req.Topics[1].Partitions, kit.Commit("", c.open, 17, 3).Topics[0].Partitions[0])
		c.grantEach(func(when string) { diff.Do(c.Conn, "commit "+when, v, req) },
			"describe group", "read group", "describe open", "read open", "read hidden")
		diff.Do(c.admin, "committed", 7, kit.Committed(c.group, c.open))
	})
	each("fetch_offsets", "ACL-09", diff.Versions(1, 2, 7, 8, 9, 10), func(c *client, v int16) {
		c.t.Quiet(func() {
			diff.Do(c.admin, "commit", 7, kit.Commit(c.group, c.open, 0, 7))
			diff.Do(c.admin, "commit", 7, kit.Commit(c.group, c.hidden, 0, 8))
		})
		req := kit.Committed(c.group, c.hidden, 0)
		for _, topic := range []kit.Topic{c.open, c.missing} {
			more := kit.Committed(c.group, topic, 0)
			req.Topics = append(req.Topics, more.Topics[0])
			req.Groups[0].Topics = append(req.Groups[0].Topics, more.Groups[0].Topics[0])
		}
		req.Groups = append(req.Groups, kit.Committed(c.t.Name("other"), c.open, 0).Groups[0])
		c.grantEach(func(when string) {
			diff.Do(c.Conn, "fetch "+when, v, req)
			if v >= 2 {
				diff.Do(c.Conn, "fetch all "+when, v, kit.Committed(c.group, c.open))
			}
		}, "describe group", "describe open", "read hidden")
	})
	each("delete_offsets", "ACL-09", diff.Versions(0), func(c *client, v int16) {
		c.t.Quiet(func() { diff.Do(c.admin, "commit", 7, kit.Commit(c.group, c.open, 0, 7)) })
		req := kmsg.NewPtrOffsetDeleteRequest()
		req.Group = c.group
		for _, topic := range []kit.Topic{c.hidden, c.open, c.missing} {
			req.Topics = append(req.Topics, kmsg.OffsetDeleteRequestTopic{Topic: topic.Name,
				Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: 0}, {Partition: 17}}})
		}
		c.grantEach(func(when string) { diff.Do(c.Conn, "delete "+when, v, req) }, "read group", "delete group", "read open")
	})
	each("describe", "ACL-06", diff.Range(0, 6), func(c *client, v int16) {
		kit.JoinAndSync(c.t, c.admin, c.group)
		req := kit.DescribeGroup(c.t.Name("other"), c.group, "")
		req.IncludeAuthorizedOperations = true
		c.grantEach(func(when string) { diff.Do(c.Conn, "describe "+when, v, req) }, "describe group", "delete group")
	})
	each("list", "ACL-06", diff.Range(0, 5), func(c *client, v int16) {
		c.t.Quiet(func() {
			diff.Do(c.admin, "commit", 7, kit.Commit(c.group, c.open, 0, 7))
			diff.Do(c.admin, "commit", 7, kit.Commit(c.t.Name("other"), c.open, 0, 7))
		})
		c.grantEach(func(when string) {
			diff.Do(c.Conn, "list "+when, v, kmsg.NewPtrListGroupsRequest(), diff.Own("Groups"))
		}, "describe group", "describe cluster")
	})
	each("delete", "ACL-06", diff.Range(0, 3), func(c *client, v int16) {
		c.t.Quiet(func() { diff.Do(c.admin, "commit", 7, kit.Commit(c.group, c.open, 0, 7)) })
		req := kmsg.NewPtrDeleteGroupsRequest()
		req.Groups = []string{c.t.Name("other"), c.group, c.t.Name("other")}
		c.grantEach(func(when string) { diff.Do(c.Conn, "delete "+when, v, req) }, "read group", "delete group")
	})
	consumerAuthorization(each)
	streamsAuthorization(each)
}

type eachPermission func(name, ids string, versions []int16, run func(c *client, v int16))

// consumerAuthorization covers groups of KIP-848.
func consumerAuthorization(each eachPermission) {
	each("consumer_heartbeat", "ACL-06 NGRP-19", diff.Range(0, 1), func(c *client, v int16) {
		m := c.t.UUID("m")
		join := func(topics ...kit.Topic) *kmsg.ConsumerGroupHeartbeatRequest {
			req := kit.Join848(c.group, m)
			for _, topic := range topics {
				req.SubscribedTopicNames = append(req.SubscribedTopicNames, topic.Name)
			}
			return req
		}
		c.grantEach(func(when string) {
			diff.Do(c.Conn, "two topics "+when, v, join(c.open, c.hidden))
			diff.Do(c.Conn, "a missing topic "+when, v, join(c.open, c.missing))
			wrong := join(c.hidden)
			wrong.MemberEpoch = -7
			diff.Do(c.Conn, "a wrong epoch "+when, v, wrong)
		}, "read group", "describe open")
		diff.Do(c.Conn, "joins", v, join(c.open))
	})
	each("consumer_pattern", "NGRP-19", diff.Versions(1), func(c *client, v int16) {
		c.user.May(c.permissions("read group", "describe open")...)
		join := kit.Join848(c.group, c.t.UUID("m"))
		join.SubscribedTopicRegex = new("(open|hidden)-" + c.t.Tag())
		req, topics := join, 0
		c.t.Until("assigned", 10*time.Second, func() bool {
			resp := diff.Do(c.Conn, "heartbeat", v, req)
			req = kit.Beat848(c.group, join.MemberID, resp.MemberEpoch)
			if resp.Assignment != nil {
				topics = len(resp.Assignment.Topics)
			}
			return topics > 0
		})
		c.t.Note("topics", topics)
		describe := kmsg.NewPtrConsumerGroupDescribeRequest()
		describe.Groups = []string{c.group}
		diff.Do(c.Conn, "describe", 1, describe, anyGroupEpoch())
	})
	each("consumer_describe", "ACL-06", diff.Range(0, 1), func(c *client, v int16) {
		c.t.Quiet(func() { diff.Do(c.admin, "join", 1, kit.Join848(c.group, c.t.UUID("m"), c.open.Name, c.hidden.Name)) })
		req := kmsg.NewPtrConsumerGroupDescribeRequest()
		req.Groups, req.IncludeAuthorizedOperations = []string{c.t.Name("other"), c.group}, true
		c.grantEach(func(when string) { diff.Do(c.Conn, "describe "+when, v, req) }, "describe group", "describe open",
			"read hidden")
	})
}

// streamsAuthorization covers groups of KIP-1071.
func streamsAuthorization(each eachPermission) {
	each("streams_heartbeat", "ACL-06 ACL-08", diff.Range(0, 1), func(c *client, v int16) {
		g, m, changelog := kit.StreamsGroup(c.t, c.admin, "g"), c.t.UUID("m"), c.t.Name("changelog")
		topology := kit.Reads(c.open.Name)
		topology.Subtopologies[0].StateChangelogTopics = []kmsg.TopicInfo{kit.Internal(changelog, 0)}
		internal := kit.Reads(c.hidden.Name, "__consumer_offsets")
		c.grantEach(func(when string) {
			beat(c.Conn, "join "+when, v, kit.JoinStreams(g, m, topology))
			beat(c.Conn, "reads an internal topic "+when, v, kit.JoinStreams(g, m, internal))
		}, "read group", "describe open", "describe changelog", "create changelog")
	})
	each("streams_describe", "ACL-06", diff.Range(0, 1), func(c *client, v int16) {
		g := kit.StreamsGroup(c.t, c.admin, "g")
		c.t.Quiet(func() {
			beat(c.admin, "join", 1, kit.JoinStreams(g, c.t.UUID("m"), kit.Reads(c.open.Name, c.hidden.Name)))
		})
		c.grantEach(func(when string) {
			describeStreams(c.Conn, "describe "+when, v, g)
			describeStreams(c.Conn, "describe another "+when, v, c.t.Name("other"))
		}, "describe group", "describe open", "read hidden")
	})
	each("topology_description", "ACL-06", diff.Versions(0), func(c *client, v int16) {
		req := kmsg.NewPtrStreamsGroupTopologyDescriptionUpdateRequest()
		req.Group, req.MemberID = c.group, c.t.UUID("m")
		c.grantEach(func(when string) { diff.Do(c.Conn, "update "+when, v, req) }, "describe group", "read group")
	})
}
