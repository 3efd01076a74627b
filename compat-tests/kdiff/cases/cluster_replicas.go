package cases

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
)

func listReassignments(topics ...string) *kmsg.ListPartitionReassignmentsRequest {
	req := kmsg.NewPtrListPartitionReassignmentsRequest()
	req.TimeoutMillis = 5000
	for _, name := range topics {
		req.Topics = append(req.Topics,
			kmsg.ListPartitionReassignmentsRequestTopic{Topic: name, Partitions: []int32{0, 1, 2}})
	}
	return req
}

// reassignmentsAmongNodes covers replicas that move between nodes.
func reassignmentsAmongNodes(l *diff.List) {
	l.Each("MOVE/reassign", "REPL-08 ADM-04", diff.Range(0, 1), func(t *diff.T, v int16) {
		topic := kit.PlacedTopic(t, "t", ring)
		kit.Fill(t, t.Dial(), topic, 0, kit.Values(t, "a", "b"))
		move := func(node int32, label string, replicas ...int32) {
			diff.Do(t.DialNode(node), label, v, kit.Reassign(topic.Name, 0, replicas...))
			kit.AwaitInSync(t, topic, 0, replicas...)
			kit.AwaitLeaders(t, topic.Name)
			diff.Do(t.DialNode(node), label+", list", 0, listReassignments(topic.Name))
			diff.Do(t.DialNode(node), label+", metadata", 9, kit.Metadata(topic.Name))
		}
		move(1, "one more", 1, 2, 3)
		move(2, "another order", 3, 1, 2)
		move(3, "without the leader", 3, 2)
		move(1, "to another", 1, 3)
		move(2, "to one", 2)
		diff.Do(t.DialNode(2), "records", 12, kit.Fetch(topic, 0, 0))
	})
	l.Each("MOVE/refused", "REPL-08 ADM-04", diff.Range(0, 1), func(t *diff.T, v int16) {
		topic := kit.PlacedTopic(t, "t", ring)
		atEach(t, func(c *diff.Conn, node string) {
			diff.Do(c, node+", unknown node", v, kit.Reassign(topic.Name, 0, 1, 4))
			diff.Do(c, node+", node twice", v, kit.Reassign(topic.Name, 0, 1, 2, 2))
			diff.Do(c, node+", cancel nothing", v, kit.Reassign(topic.Name, 0))
			diff.Do(c, node+", unknown partition", v, kit.Reassign(topic.Name, 9, 1, 2))
			diff.Do(c, node+", as it is", v, kit.Reassign(topic.Name, 0, 1, 2))
			another := kit.Reassign(topic.Name, 0, 1, 2, 3)
			another.AllowReplicationFactorChange = false
			another.Topics[0].Partitions = append(another.Topics[0].Partitions,
				kit.Reassign(topic.Name, 1, 4, 2).Topics[0].Partitions...)
			if v > 0 {
				diff.Do(c, node+", another factor", v, another)
			}
		})
		diff.Do(t.Dial(), "metadata", 9, kit.Metadata(topic.Name))
	})
}

// electionsAmongNodes covers elections that an operator requests. Both sides run with
// auto.leader.rebalance.enable=false.
func electionsAmongNodes(l *diff.List) {
	for name, kind := range map[string]int8{"preferred": 0, "unclean": 1} {
		l.Add("MOVE/elect/"+name, "REPL-07", func(t *diff.T) {
			topic := kit.PlacedTopic(t, "t", ring)
			for p, replicas := range [][]int32{{2, 1}, {3, 2}} {
				diff.Do(t.Dial(), fmt.Sprint("another order of ", p), 0, kit.Reassign(topic.Name, int32(p), replicas...))
			}
			atEach(t, func(c *diff.Conn, node string) {
				diff.Do(c, node+", one", 2, kit.Elect(kind, topic.Name, 0))
				diff.Do(c, node+", several", 1, kit.Elect(kind, topic.Name, 0, 1, 2, 9))
			})
			kit.AwaitLeaders(t, topic.Name)
			diff.Do(t.Dial(), "metadata", 9, kit.Metadata(topic.Name))
		})
	}
	l.AddExclusive("MOVE/elect_all", "REPL-07", func(t *diff.T) {
		topic := kit.PlacedTopic(t, "t", ring)
		diff.Do(t.Dial(), "another order", 0, kit.Reassign(topic.Name, 0, 2, 1))
		all := kit.Elect(0, "")
		all.Topics = nil
		atEach(t, func(c *diff.Conn, node string) { diff.Do(c, node, 2, all, diff.Own("Topics")) })
		kit.AwaitLeaders(t, topic.Name)
		diff.Do(t.Dial(), "metadata", 9, kit.Metadata(topic.Name))
	})
}
