package cases

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
)

func shareAuthorization(l *diff.List) {
	each := func(name, ids string, versions []int16, run func(c *client, v int16)) {
		l.EachSecure("RIGHT/share/"+name, ids, versions, func(t *diff.T, v int16) { run(newClient(t), v) })
	}
	each("heartbeat", "ACL-06", diff.Versions(1), func(c *client, v int16) {
		c.grantEach(func(when string) {
			diff.Do(c.Conn, "two topics "+when, v, kit.JoinShare(c.group, c.t.UUID("m"), c.open.Name, c.hidden.Name))
			diff.Do(c.Conn, "no member id "+when, v, kit.JoinShare(c.group, "", c.hidden.Name))
		}, "describe group", "read group", "describe open")
	})
	each("describe", "ACL-06", diff.Versions(1), func(c *client, v int16) {
		beat := kit.JoinShare(c.group, c.t.UUID("m"), c.open.Name, c.hidden.Name)
		c.t.Until("assigned", 10*time.Second, func() bool {
			resp := diff.Do(c.admin, "heartbeat", 1, beat)
			beat = kit.BeatShare(c.group, beat.MemberID, resp.MemberEpoch)
			return resp.Assignment != nil && len(resp.Assignment.TopicPartitions) == 2
		})
		req := kmsg.NewPtrShareGroupDescribeRequest()
		req.GroupIDs, req.IncludeAuthorizedOperations = []string{c.t.Name("other"), c.group}, true
		c.grantEach(func(when string) {
			diff.Do(c.Conn, "describe "+when, v, req, anyGroupEpoch())
		}, "describe group", "describe open", "read hidden")
	})
	each("records", "ACL-06", diff.Range(1, 2), func(c *client, v int16) {
		m, epoch := c.t.UUID("m"), int32(0)
		c.grantEach(func(when string) {
			fetch := kit.FetchShare(c.group, m, epoch, c.hidden, 0)
			if epoch == 0 {
				fetch.Topics = append(fetch.Topics, kit.FetchShare(c.group, m, 0, c.open, 0).Topics[0])
			}
			if resp := diff.Do(c.Conn, "fetch "+when, v, fetch); resp.ErrorCode == 0 {
				epoch++
			}
			acknowledge := kit.Acknowledge(c.group, m, epoch, c.hidden, 0, 0, 0, 1)
			if resp := diff.Do(c.Conn, "acknowledge "+when, v, acknowledge); resp.ErrorCode == 0 {
				epoch++
			}
			diff.Do(c.Conn, "fetch as nobody "+when, v, kit.FetchShare(c.group, "", 0, c.open, 0))
			nowhere := kit.FetchShare(c.group, m, 0, c.open, 0)
			nowhere.GroupID = nil
			diff.Do(c.Conn, "fetch without a group "+when, v, nowhere)
		}, "describe group", "read group", "read open")
	})
	each("offsets", "ACL-06 ACL-09", diff.Versions(0, 1), func(c *client, v int16) {
		alter, remove := kmsg.NewPtrAlterShareGroupOffsetsRequest(), kmsg.NewPtrDeleteShareGroupOffsetsRequest()
		describe, all := kmsg.NewPtrDescribeShareGroupOffsetsRequest(), kmsg.NewPtrDescribeShareGroupOffsetsRequest()
		alter.GroupID, remove.GroupID = c.group, c.group
		named := kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: c.group}
		for _, topic := range []kit.Topic{c.hidden, c.open, c.missing} {
			alter.Topics = append(alter.Topics, kmsg.AlterShareGroupOffsetsRequestTopic{Topic: topic.Name,
				Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{}}})
			remove.Topics = append(remove.Topics, kmsg.DeleteShareGroupOffsetsRequestTopic{Topic: topic.Name})
			named.Topics = append(named.Topics, kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: topic.Name,
				Partitions: []int32{0}})
		}
		describe.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: c.t.Name("other")}, named}
		all.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: c.group}}
		c.t.Quiet(func() {
			diff.Do(c.admin, "alter", 0, &kmsg.AlterShareGroupOffsetsRequest{GroupID: c.group, Topics: alter.Topics[:2]})
		})
		c.grantEach(func(when string) {
			diff.Do(c.Conn, "describe "+when, v, describe)
			diff.Do(c.Conn, "describe all "+when, v, all)
			diff.Do(c.Conn, "alter "+when, 0, alter)
			diff.Do(c.Conn, "delete "+when, 0, remove)
		}, "describe group", "describe open", "read group", "read open", "delete group")
	})
	each("states", "ACL-06", diff.Versions(0), func(c *client, v int16) {
		initialize, read := kmsg.NewPtrInitializeShareGroupStateRequest(), kmsg.NewPtrReadShareGroupStateRequest()
		write, remove := kmsg.NewPtrWriteShareGroupStateRequest(), kmsg.NewPtrDeleteShareGroupStateRequest()
		summary := kmsg.NewPtrReadShareGroupStateSummaryRequest()
		initialize.GroupID, read.GroupID, write.GroupID, remove.GroupID, summary.GroupID = c.group, c.group, c.group, c.group,
			c.group
		initialize.Topics = []kmsg.InitializeShareGroupStateRequestTopic{{TopicID: c.open.ID,
			Partitions: make([]kmsg.InitializeShareGroupStateRequestTopicPartition, 1)}}
		read.Topics = []kmsg.ReadShareGroupStateRequestTopic{{TopicID: c.open.ID,
			Partitions: make([]kmsg.ReadShareGroupStateRequestTopicPartition, 1)}}
		write.Topics = []kmsg.WriteShareGroupStateRequestTopic{{TopicID: c.open.ID,
			Partitions: make([]kmsg.WriteShareGroupStateRequestTopicPartition, 1)}}
		remove.Topics = []kmsg.DeleteShareGroupStateRequestTopic{{TopicID: c.open.ID,
			Partitions: make([]kmsg.DeleteShareGroupStateRequestTopicPartition, 1)}}
		summary.Topics = []kmsg.ReadShareGroupStateSummaryRequestTopic{{TopicID: c.open.ID,
			Partitions: make([]kmsg.ReadShareGroupStateSummaryRequestTopicPartition, 1)}}
		c.grantEach(func(when string) {
			diff.Do(c.Conn, "initialize "+when, v, initialize)
			diff.Do(c.Conn, "read "+when, v, read)
			diff.Do(c.Conn, "write "+when, v, write)
			diff.Do(c.Conn, "summary "+when, v, summary)
			diff.Do(c.Conn, "delete "+when, v, remove)
		}, "alter cluster", "cluster_action cluster")
	})
}
