package cases

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
)

// outages covers what clients see while node 3 is stopped, and after it is back. The node stops cleanly.
func outages(l *diff.List) {
	l.AddOutage("DOWN/min_insync_replicas", "REPL-04 PROD-06", func(t *diff.T) {
		type set struct {
			replicas []int32
			min      int
			topic    kit.Topic
		}
		sets := []set{{replicas: []int32{1, 3}, min: 1}, {replicas: []int32{1, 3}, min: 2},
			{replicas: []int32{1, 2, 3}, min: 2}, {replicas: []int32{1, 2, 3}, min: 3}}
		for i := range sets {
			s := &sets[i]
			s.topic = kit.PlacedTopic(t, fmt.Sprintf("%d-of-%d", s.min, len(s.replicas)), [][]int32{s.replicas},
				fmt.Sprint("min.insync.replicas=", s.min))
		}
		c := t.Dial()
		produce := func(when string) {
			for _, s := range sets {
				label := fmt.Sprintf("%s, %d of %d", when, s.min, len(s.replicas))
				for _, v := range []int16{3, 9, 12} {
					req := kit.Produce(s.topic, 0, kit.Values(t, "a").Bytes())
					diff.Do(c, fmt.Sprintf("%s, v%d", label, v), v, req)
					req.Acks = 1
					diff.Do(c, fmt.Sprintf("%s, acks 1, v%d", label, v), v, req)
				}
				diff.Do(c, label+", read", 12, kit.Fetch(s.topic, 0, 0), diff.Ignore("what acks 1 added may not be committed yet",
					"Topics[].Partitions[].HighWatermark", "Topics[].Partitions[].LastStableOffset",
					"Topics[].Partitions[].RecordBatches"))
				diff.Do(c, label+", described", 0, describePartitions(10, s.topic.Name))
			}
		}
		produce("all")
		t.NodeStops()
		produce("two nodes")
		t.NodeReturns()
		for _, s := range sets {
			kit.AwaitInSync(t, s.topic, 0, s.replicas...)
		}
		produce("all again")
	})
	l.AddOutage("DOWN/leader", "REPL-06 REPL-07 REPL-09 META-10", func(t *diff.T) {
		single := kit.PlacedTopic(t, "alone", [][]int32{{3}})
		pair := kit.PlacedTopic(t, "pair", [][]int32{{3, 1}, {1, 3}})
		kit.Fill(t, t.DialNode(3), single, 0, kit.Values(t, "a"))
		kit.Fill(t, t.DialNode(3), pair, 0, kit.Values(t, "a"))
		t.NodeStops()
		kit.AwaitLeaders(t, pair.Name)
		atEach(t, func(c *diff.Conn, node string) {
			for v := int16(0); v <= 13; v++ {
				diff.Do(c, fmt.Sprintf("%s, metadata v%d", node, v), v, kit.Metadata(single.Name, pair.Name))
			}
			diff.Do(c, node+", described", 0, describePartitions(10, single.Name, pair.Name))
			diff.Do(c, node+", produce", 12, kit.Produce(single, 0, kit.Values(t, "b").Bytes()))
			diff.Do(c, node+", fetch", 16, kit.Fetch(single, 0, 0))
			diff.Do(c, node+", offsets", 6, kit.ListOffsets(single, 0, -1))
			diff.Do(c, node+", delete records", 2, kit.DeleteRecords(single, 0, 1))
			diff.Do(c, node+", delete records of one that has lost a replica", 2, kit.DeleteRecords(pair, 0, 1))
			for kind := range int8(2) {
				diff.Do(c, fmt.Sprintf("%s, elect %d", node, kind), 2, kit.Elect(kind, single.Name, 0))
				diff.Do(c, fmt.Sprintf("%s, elect %d of several", node, kind), 2, kit.Elect(kind, pair.Name, 0, 1))
			}
		})
		t.NodeReturns()
		kit.AwaitInSync(t, single, 0, 3)
		kit.AwaitInSync(t, pair, 0, 3, 1)
		kit.AwaitInSync(t, pair, 1, 1, 3)
		diff.Do(t.Dial(), "back", 12, kit.Metadata(single.Name, pair.Name))
		diff.Do(t.Dial(), "back, described", 0, describePartitions(10, single.Name, pair.Name))
		diff.Do(t.Dial(), "elect", 2, kit.Elect(0, pair.Name, 0, 1))
		kit.AwaitLeaders(t, pair.Name)
		diff.Do(t.Dial(), "elected", 12, kit.Metadata(pair.Name))
	})
	l.AddOutage("DOWN/moved_to_the_stopped", "REPL-08", func(t *diff.T) {
		topic := kit.PlacedTopic(t, "t", [][]int32{{1, 3}})
		t.NodeStops()
		kit.Fill(t, t.Dial(), topic, 0, kit.Values(t, "a"))
		// Node 1 is the only node with a replica. A reassignment away from it has no other copy to start from.
		diff.Do(t.Dial(), "to the one that is gone", 0, kit.Reassign(topic.Name, 0, 3))
		settle(t)
		diff.Do(t.Dial(), "list", 0, listReassignments(topic.Name))
		diff.Do(t.Dial(), "described", 0, describePartitions(10, topic.Name))
		t.NodeReturns()
		kit.AwaitInSync(t, topic, 0, 3)
		kit.AwaitLeaders(t, topic.Name)
		diff.Do(t.Dial(), "moved", 12, kit.Metadata(topic.Name))
		diff.Do(t.DialNode(3), "read", 12, kit.Fetch(topic, 0, 0))
	})
	l.AddOutage("DOWN/reassignments", "REPL-08 ADM-04", func(t *diff.T) {
		topic := kit.PlacedTopic(t, "t", [][]int32{{1, 2}, {1, 2}, {1, 2}})
		t.NodeStops()
		c := t.DialNode(2)
		shown := func(label string) {
			settle(t)
			diff.Do(c, label+", list", 0, listReassignments(topic.Name))
			diff.Do(c, label+", metadata", 9, kit.Metadata(topic.Name))
			diff.Do(c, label+", described", 0, describePartitions(10, topic.Name))
		}
		diff.Do(c, "one more", 0, kit.Reassign(topic.Name, 0, 1, 2, 3))
		diff.Do(c, "one instead", 0, kit.Reassign(topic.Name, 1, 3, 2))
		diff.Do(c, "all others", 0, kit.Reassign(topic.Name, 2, 3))
		shown("under way")
		atEach(t, func(c *diff.Conn, node string) { diff.Do(c, node+", all", 0, listReassignments(), diff.Own("Topics")) })
		keep := kit.Reassign(topic.Name, 1, 3, 2, 1)
		keep.AllowReplicationFactorChange = false
		diff.Do(c, "another factor", 1, keep)
		diff.Do(c, "cancel the first", 0, kit.Reassign(topic.Name, 0))
		diff.Do(c, "cancel it again", 0, kit.Reassign(topic.Name, 0))
		shown("partly cancelled")
		t.NodeReturns()
		kit.AwaitInSync(t, topic, 1, 3, 2)
		kit.AwaitInSync(t, topic, 2, 3)
		shown("done")
	})
	l.AddOutage("DOWN/reassignment_taken_back", "REPL-08", func(t *diff.T) {
		topic := kit.PlacedTopic(t, "t", [][]int32{{2, 1}})
		t.NodeStops()
		c := t.Dial()
		diff.Do(c, "to the one that is gone", 0, kit.Reassign(topic.Name, 0, 3))
		settle(t)
		diff.Do(c, "under way", 9, kit.Metadata(topic.Name))
		diff.Do(c, "cancel", 0, kit.Reassign(topic.Name, 0))
		settle(t)
		diff.Do(c, "cancelled", 9, kit.Metadata(topic.Name))
		diff.Do(c, "again", 0, kit.Reassign(topic.Name, 0, 3, 1))
		diff.Do(c, "replaced", 0, kit.Reassign(topic.Name, 0, 1, 2))
		settle(t)
		diff.Do(c, "as it was", 9, kit.Metadata(topic.Name))
		diff.Do(c, "as it was, list", 0, listReassignments(topic.Name))
		t.NodeReturns()
	})
	l.AddOutage("DOWN/new_topics", "META-28 REPL-11", func(t *diff.T) {
		t.NodeStops()
		for i, replicas := range [][][]int32{{{3}}, {{3, 1}}, {{1, 2, 3}, {3, 2, 1}}, {{1}, {3}}} {
			name := t.Name(fmt.Sprint("t", i))
			if diff.Do(t.DialNode(2), fmt.Sprint("create ", i), 7, kit.CreatePlaced(name, replicas)).Topics[0].ErrorCode == 0 {
				kit.AwaitLeaders(t, name)
				diff.Do(t.DialNode(2), fmt.Sprint("metadata ", i), 12, kit.Metadata(name))
			}
		}
		for _, factor := range []int16{1, 2, 3, 4} {
			name := t.Name(fmt.Sprint("factor", factor))
			req := kit.CreateTopic(name, 6)
			req.Topics[0].ReplicationFactor = factor
			if diff.Do(t.Dial(), fmt.Sprint("factor ", factor), 7, req).Topics[0].ErrorCode == 0 {
				kit.AwaitLeaders(t, name)
			}
		}
		topic := kit.PlacedTopic(t, "t", [][]int32{{1}})
		for _, id := range []int32{3, 4} {
			req := growTo(topic.Name, 2)
			req.Topics[0].Assignment = []kmsg.CreatePartitionsRequestTopicAssignment{{Replicas: []int32{id}}}
			diff.Do(t.Dial(), fmt.Sprint("grow to ", id), 3, req)
		}
		t.NodeReturns()
	})
	l.AddOutage("DOWN/cluster", "META-21 REPL-10 ADM-06", func(t *diff.T) {
		t.NodeStops()
		atEach(t, func(c *diff.Conn, node string) {
			for v := range int16(3) {
				for _, fenced := range []bool{false, true} {
					req := kmsg.NewPtrDescribeClusterRequest()
					req.IncludeFencedBrokers = fenced
					diff.Do(c, fmt.Sprintf("%s, describe v%d, fenced %v", node, v, fenced), v, req)
				}
			}
			diff.Do(c, node+", configs of 3", 4, describeConfig(kmsg.ConfigResourceTypeBroker, "3", "broker.rack"))
			diff.Do(c, node+", alter configs of 3", 1,
				alter(kmsg.ConfigResourceTypeBroker, "3", opSet, "log.retention.ms=111111111"))
			diff.Do(c, node+", and back", 1, alter(kmsg.ConfigResourceTypeBroker, "3", opDelete, "log.retention.ms"))
		})
		t.NodeReturns()
	})
	l.AddOutage("DOWN/coordinators", "CGRP-01 TXN-01 TXN-27", func(t *diff.T) {
		var keys []string
		for i := range 30 {
			keys = append(keys, t.Name(fmt.Sprint("k", i)))
		}
		t.NodeStops()
		for _, kind := range []int8{groupKind, transactionKind} {
			atEach(t, func(c *diff.Conn, node string) {
				t.Until(fmt.Sprintf("%s, all of kind %d elsewhere", node, kind), 20*time.Second, func() bool {
					for _, at := range diff.Do(c, "find", 4, kit.FindCoordinator(kind, keys...)).Coordinators {
						if at.ErrorCode != 0 || at.NodeID == 3 {
							return false
						}
					}
					return true
				})
			})
		}
		t.NodeReturns()
	})
}
