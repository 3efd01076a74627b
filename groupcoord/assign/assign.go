// Package assign assigns partitions to the members of a group. Its functions are pure: the same members, topics and
// previous assignments give the same result, in time that is linear in members and partitions.
//
// The results match those of Apache Kafka 4.4.0 exactly. Where Kafka iterates over members or partitions in the order
// of its hash tables, so do these functions (java_order.go). There is one exception: among members whose IDs share a
// bucket, Kafka's order depends on when they joined, so such members may be swapped here. Racks are ignored, as in all
// assignors of 4.4.0.
package assign

import (
	"bytes"
	"maps"
	"slices"
)

// Partitions holds partition numbers in ascending order, by topic ID. Values are shared and never modified in place.
type Partitions map[[16]byte][]int32

// Equal reports whether both have the same partitions.
func (p Partitions) Equal(q Partitions) bool { return maps.EqualFunc(p, q, slices.Equal) }

// CompareIDs orders topic IDs.
func CompareIDs(a, b [16]byte) int { return bytes.Compare(a[:], b[:]) }

// SortedIDs returns the keys of m, sorted.
func SortedIDs[V any](m map[[16]byte]V) [][16]byte {
	ids := slices.AppendSeq(make([][16]byte, 0, len(m)), maps.Keys(m))
	slices.SortFunc(ids, CompareIDs)
	return ids
}

// Member is a member as an assignor sees it.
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
	// NumPartitions is the number of partitions of every topic that a member reads.
	NumPartitions map[[16]byte]int32
	// Heterogeneous is set if the members' subscriptions differ in ways that Topics doesn't show: in names of topics that
	// don't exist, or because some subscribe by name and others by pattern. It isn't needed if their Topics differ.
	Heterogeneous bool
	// Ready are the partitions that may be assigned, or nil for all. Only Simple uses it: a share group can read a
	// partition once the share coordinator has initialized its state.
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
