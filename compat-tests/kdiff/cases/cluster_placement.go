package cases

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
)

// placements covers where replicas of new partitions are placed.
func placements(l *diff.List) {
	assigned := map[string][][]int32{
		"all_nodes":          {{1, 2, 3}, {3, 1, 2}},
		"two_each":           ring,
		"node_twice":         {{1, 2, 1}},
		"unknown_node":       {{1, 2, 4}},
		"unknown_node_first": {{4711, 1}},
		"negative_node":      {{1, -1}},
		"no_replicas":        {{1, 2}, {}},
		"another_factor":     {{1, 2}, {1, 2, 3}},
		"more_than_nodes":    {{1, 2, 3, 4}},
	}
	for name, replicas := range assigned {
		l.Add("PLACE/assigned/"+name, "META-28", func(t *diff.T) {
			atEach(t, func(c *diff.Conn, node string) {
				req := kit.CreatePlaced(t.Name("t"), replicas)
				req.ValidateOnly = true
				diff.Do(c, node+", tried", 7, req)
			})
			c := t.DialNode(2)
			if diff.Do(c, "created", 7, kit.CreatePlaced(t.Name("t"), replicas)).Topics[0].ErrorCode == 0 {
				kit.AwaitLeaders(t, t.Name("t"))
				atEach(t, func(c *diff.Conn, node string) { diff.Do(c, node+", metadata", 12, kit.Metadata(t.Name("t"))) })
			}
		})
	}
	for _, factor := range []int16{-2, -1, 0, 2, 3, 4, 32767} {
		for _, v := range []int16{2, 4, 7} {
			l.Add(fmt.Sprintf("PLACE/factor/%d/v%d", factor, v), "META-28 REPL-11", func(t *diff.T) {
				req := kit.CreateTopic(t.Name("t"), 6)
				req.Topics[0].ReplicationFactor = factor
				if diff.Do(t.DialNode(3), "create", v, req).Topics[0].ErrorCode == 0 {
					kit.AwaitLeaders(t, t.Name("t"))
					if factor == 3 { // with fewer replicas than nodes, Kafka's random placement is uneven
						t.Note("spread", spread(t, t.Name("t")))
					}
				}
			})
		}
	}
	l.Each("PLACE/grow", "META-35", diff.Versions(0, 3), func(t *diff.T, v int16) {
		topic := kit.PlacedTopic(t, "t", [][]int32{{1, 2}})
		grow := func(node, total int32, label string, replicas ...[]int32) {
			req := growTo(topic.Name, total)
			for _, ids := range replicas {
				req.Topics[0].Assignment = append(req.Topics[0].Assignment,
					kmsg.CreatePartitionsRequestTopicAssignment{Replicas: ids})
			}
			diff.Do(t.DialNode(node), label, v, req)
		}
		grow(1, 2, "fewer replicas", []int32{3})
		grow(2, 2, "more replicas", []int32{1, 2, 3})
		grow(3, 2, "node twice", []int32{3, 3})
		grow(1, 2, "unknown node", []int32{3, 4})
		grow(2, 2, "no replicas", []int32{})
		grow(3, 3, "one for two", []int32{3, 1})
		grow(1, 3, "good", []int32{3, 1}, []int32{2, 3})
		kit.AwaitLeaders(t, topic.Name)
		diff.Do(t.DialNode(3), "metadata", 9, kit.Metadata(topic.Name))
		grow(2, 9, "placed by the cluster")
		kit.AwaitLeaders(t, topic.Name)
	})
	l.Add("PLACE/deleted_anywhere", "META-33", func(t *diff.T) {
		for _, id := range t.Nodes() {
			topic := kit.PlacedTopic(t, fmt.Sprint("t", id), ring)
			diff.Do(t.DialNode(id), fmt.Sprint("delete ", id), 6, kit.DeleteTopic(topic.Name))
			diff.Do(t.DialNode(id), fmt.Sprint("delete again ", id), 6, kit.DeleteTopic(topic.Name))
		}
	})
}

// spread returns how many partitions each node leads and hosts, sorted and without the node ids.
func spread(t *diff.T, topic string) (result string) {
	t.Quiet(func() {
		leads, holds := map[int32]int{}, map[int32]int{}
		for _, p := range diff.Do(t.Dial(), "metadata", 9, kit.Metadata(topic)).Topics[0].Partitions {
			leads[p.Leader]++
			for _, id := range p.Replicas {
				holds[id]++
			}
		}
		var nodes []string
		for _, id := range t.Nodes() {
			nodes = append(nodes, fmt.Sprintf("leads %d of %d", leads[id], holds[id]))
		}
		slices.Sort(nodes)
		result = strings.Join(nodes, ", ")
	})
	return result
}
