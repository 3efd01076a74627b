// Package assign implements the server-side partition assignors. Its functions are pure: the same members, topics and
// previous assignments give the same result. They run in time linear in the number of members and partitions.
//
// The results match those of Apache Kafka 4.4.0 exactly. Where Kafka iterates over members or partitions in hash table
// order, these functions emulate that order (java_order.go). There is one exception: among members whose IDs share a
// hash bucket, Kafka's order depends on when they joined, so such members may be swapped here. Racks are ignored, as in
// all assignors of 4.4.0.
package assign

import (
	"bytes"
	"maps"
	"slices"
)

// Partitions maps topic IDs to partition numbers in ascending order. The map and its slices may be shared, so they must
// not be modified in place.
type Partitions map[[16]byte][]int32

// Equal reports whether the two values contain the same partitions.
func (p Partitions) Equal(q Partitions) bool { return maps.EqualFunc(p, q, slices.Equal) }

// CompareIDs orders topic IDs.
func CompareIDs(a, b [16]byte) int { return bytes.Compare(a[:], b[:]) }

// SortedIDs returns the keys of m, sorted.
func SortedIDs[V any](m map[[16]byte]V) [][16]byte {
	ids := slices.AppendSeq(make([][16]byte, 0, len(m)), maps.Keys(m))
	slices.SortFunc(ids, CompareIDs)
	return ids
}

// Member is the assignor's view of a group member.
type Member struct {
	ID         string
	InstanceID *string
	// Topics are the existing topics that the member subscribes to, sorted by ID.
	Topics [][16]byte
	// Assigned is the member's previous assignment.
	Assigned Partitions
}

// subscribesTo reports whether the member subscribes to a topic.
func (m *Member) subscribesTo(topic [16]byte) bool {
	_, ok := slices.BinarySearchFunc(m.Topics, topic, CompareIDs)
	return ok
}

// Group is the input of an assignor.
type Group struct {
	// Members are sorted by ID.
	Members []Member
	// NumPartitions holds the partition count of every subscribed topic.
	NumPartitions map[[16]byte]int32
	// Heterogeneous is set if the members' subscriptions differ in ways that Member.Topics doesn't show, for example
	// because they name different nonexistent topics, or because some members subscribe by name and others by pattern. If
	// the members' Topics already differ, the group is heterogeneous even without this flag.
	Heterogeneous bool
	// Ready lists the partitions that may be assigned; nil means all partitions. Only Simple uses it: a share group can
	// read a partition once the share coordinator has initialized its state.
	Ready Partitions
}

// isHeterogeneous reports whether the members subscribe to different topics.
func (g *Group) isHeterogeneous() bool {
	for i := range g.Members {
		if g.Heterogeneous || !slices.Equal(g.Members[i].Topics, g.Members[0].Topics) {
			return true
		}
	}
	return false
}

// Assignor returns the partitions of each member, by member ID. Members without partitions may be missing.
type Assignor func(g Group) map[string]Partitions

// ByName returns the consumer group assignor with this name, or nil.
func ByName(name string) Assignor {
	switch name {
	case "uniform":
		return uniform
	case "range":
		return Range
	}
	return nil
}
