// Package groups is the one model of a group of any type. The console, the control API, the commands and the metrics
// build it from Kafka's responses, which they get from a coordinator in their own process or over the network, and each
// shows it in its own form. The package does no I/O. Package offsets has the rule for lag.
package groups

import (
	"cmp"
	"maps"
	"slices"
)

// The types of groups.
const (
	Classic  = "classic"
	Consumer = "consumer"
	Share    = "share"
	Streams  = "streams"
)

// Unknown stands for an offset or a lag that doesn't exist or isn't known.
const Unknown = -1

// Group is a group as its coordinator describes it.
type Group struct {
	ID, Type string
	// State is Kafka's name for it, such as Stable or Empty.
	State    string
	Assignor string
	Members  []Member
	// Partitions are those in which the group has an offset. Complete adds the others that it has to read.
	Partitions []Partition
}

// Member is a member of a group.
type Member struct {
	ID         string `json:"id"`
	InstanceID string `json:"instanceId,omitempty"`
	ClientID   string `json:"clientId"`
	Host       string `json:"host"`
	// Partitions is the member's assignment, by topic. It is never nil.
	Partitions map[string][]int32 `json:"partitions"`
}

// Instance returns the instance ID as requests have it: nil unless the member is static.
func (m *Member) Instance() *string {
	if m.InstanceID == "" {
		return nil
	}
	return &m.InstanceID
}

// Partition is a group's position in a partition.
type Partition struct {
	Topic     string
	Partition int32
	// Committed is the committed offset, or a share group's start offset. It may be Unknown.
	Committed int64
	// ShareLag is the lag of a share group, or Unknown. It can't be computed from offsets, because only the share
	// coordinator knows which records the group has completed.
	ShareLag int64
	// Owner is a member that is assigned the partition, or nil. Complete sets it.
	Owner *Member
}

// PartitionCounts returns the number of a topic's partitions, or 0 if the topic doesn't exist.
type PartitionCounts func(topic string) int32

// Topics returns the topics in which the group has an offset or an assignment, sorted.
func (g *Group) Topics() []string {
	topics := map[string]bool{}
	for _, p := range g.Partitions {
		topics[p.Topic] = true
	}
	for _, m := range g.Members {
		for topic := range m.Partitions {
			topics[topic] = true
		}
	}
	return slices.Sorted(maps.Keys(topics))
}

// Complete makes g.Partitions the sorted list of the partitions that count towards the group's lag, with their owners:
// those with an offset, those that are assigned, and the remaining partitions of their topics, which are unread. It
// drops partitions that don't exist. It adds at most maxUnread unread partitions, and returns how many it has added.
//
// A share group has no unread partitions, because where it starts to read depends on share.auto.offset.reset.
func (g *Group) Complete(count PartitionCounts, maxUnread int) (unread int) {
	rows := g.Partitions
	slices.SortFunc(rows, comparePartitions)
	// Only rows[:sorted] is searched. New rows are appended behind it.
	sorted := len(rows)
	findOrAdd := func(topic string, partition int32) (index int, found bool) {
		p := Partition{Topic: topic, Partition: partition, Committed: Unknown, ShareLag: Unknown}
		if index, found = slices.BinarySearchFunc(rows[:sorted], p, comparePartitions); !found {
			index, rows = len(rows), append(rows, p)
		}
		return index, found
	}
	for i := range g.Members {
		for topic, partitions := range g.Members[i].Partitions {
			for _, n := range partitions {
				at, _ := findOrAdd(topic, n)
				rows[at].Owner = &g.Members[i]
			}
		}
	}
	slices.SortFunc(rows, comparePartitions)
	rows = slices.CompactFunc(rows, func(a, b Partition) bool { return comparePartitions(a, b) == 0 })
	sorted = len(rows)
	g.Partitions = rows
	counts := map[string]int32{}
	for _, topic := range g.Topics() {
		counts[topic] = count(topic)
		for n := int32(0); n < counts[topic] && unread < maxUnread && g.Type != Share; n++ {
			if _, found := findOrAdd(topic, n); !found {
				unread++
			}
		}
	}
	slices.SortFunc(rows, comparePartitions)
	g.Partitions = slices.DeleteFunc(rows, func(p Partition) bool {
		return p.Partition < 0 || p.Partition >= counts[p.Topic]
	})
	return unread
}

func comparePartitions(a, b Partition) int {
	if a.Topic != b.Topic {
		return cmp.Compare(a.Topic, b.Topic)
	}
	return cmp.Compare(a.Partition, b.Partition)
}
