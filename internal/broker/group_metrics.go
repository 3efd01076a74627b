package broker

import (
	"maps"
	"slices"

	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/httpapi"
)

// maxUnreadRows limits how many partitions without a committed offset are reported in the group metrics, across all
// groups.
const maxUnreadRows = 100_000

type groupMetrics struct{ b *Broker }

func (m groupMetrics) EachGroup(fn func(httpapi.Group)) {
	live := m.b.live()
	if live == nil {
		return
	}
	img := live.node.Image()
	var all []httpapi.Group
	consumed, remaining := map[httpapi.PartitionID]bool{}, maxUnreadRows
	for _, partition := range live.groups.Runtime().Partitions() {
		var groups []groupcoord.GroupSnapshot
		var working []control.Group
		// Shards that are loading or being unloaded have no metrics.
		_ = live.groups.Runtime().Do(partition, func(s *groupcoord.Shard, _ *coord.Output) {
			groups, working = s.Snapshot(), control.GroupsWithMembers(s, img)
		})
		assigned := assignedTopics(working)
		for _, g := range groups {
			out := httpapi.Group{Name: g.ID, State: g.State, Members: g.Members}
			topics, committed := assigned[g.ID], map[httpapi.PartitionID]bool{}
			for _, o := range g.Offsets {
				out.Offsets = append(out.Offsets, httpapi.CommittedOffset{Topic: o.Topic, Partition: o.Partition, Offset: o.Offset})
				topics, committed[httpapi.PartitionID{Topic: o.Topic, Partition: o.Partition}] = append(topics, o.Topic), true
			}
			slices.Sort(topics)
			for _, topic := range slices.Compact(topics) {
				for p := range live.numPartitions(topic) {
					if id := (httpapi.PartitionID{Topic: topic, Partition: p}); !committed[id] && remaining > 0 {
						out.Offsets = append(out.Offsets, httpapi.CommittedOffset{Topic: topic, Partition: p, Offset: -1})
						consumed[id], remaining = true, remaining-1
					}
				}
			}
			maps.Copy(consumed, committed)
			all = append(all, out)
		}
	}
	starts := live.logStarts(consumed)
	for _, g := range all {
		g.LogStarts = starts
		fn(g)
	}
}

// assignedTopics returns the topics that are assigned to each group's members. Share groups commit no offsets, and are
// omitted.
func assignedTopics(groups []control.Group) map[string][]string {
	topics := map[string][]string{}
	for _, g := range groups {
		for _, m := range g.Members {
			if g.Type != modern.Share {
				topics[g.ID] = slices.AppendSeq(topics[g.ID], maps.Keys(m.Partitions))
			}
		}
	}
	return topics
}

// logStarts returns the log start offsets of the partitions for which they are available.
func (b *state) logStarts(partitions map[httpapi.PartitionID]bool) map[httpapi.PartitionID]int64 {
	starts := map[httpapi.PartitionID]int64{}
	var elsewhere []httpapi.PartitionID
	for id := range partitions {
		if hosted, err := b.node.Partition(id.Topic, id.Partition); err == nil && !hosted.Recovering() {
			starts[id], _, _ = hosted.OffsetsNoSync()
		} else {
			elsewhere = append(elsewhere, id)
		}
	}
	maps.Copy(starts, b.remoteOffsets(elsewhere, earliestTimestamp))
	return starts
}
