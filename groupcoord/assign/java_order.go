package assign

import (
	"cmp"
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/kbroker/kbroker/internal/coord"
)

// Java's hash tables iterate by bucket, and within a bucket in insertion order. Kafka's assignors iterate over such
// tables, so that order determines the assignment.

// grownTableSize returns the number of buckets of a java.util.HashMap after n keys were inserted one by one.
func grownTableSize(n int) int { return powerOfTwo((max(n, 12)*4 + 2) / 3) }

// copiedTableSize returns the number of buckets of a java.util.HashSet that Java 17 creates as a copy of a collection
// with n keys.
func copiedTableSize(n int) int { return powerOfTwo(max(int(float32(n)/0.75)+1, 16)) }

// presizedTableSize returns the number of buckets of a hash table that Kafka created with capacity for n keys, after
// the given number of keys were inserted. Those insertions may have made the table grow.
func presizedTableSize(n, inserted int) int {
	buckets := powerOfTwo(int(float32(n+1)/0.75 + 1))
	for inserted*4 > buckets*3 {
		buckets *= 2
	}
	return buckets
}

func powerOfTwo(n int) int { return 1 << bits.Len(uint(max(n, 1)-1)) }

// tableOrder returns keys in the iteration order of a hash table with the given number of buckets.
func tableOrder[T any](keys []T, buckets int, hash func(T) uint32) []T {
	bucket := func(k T) uint32 {
		h := hash(k)
		return (h ^ h>>16) & uint32(buckets-1)
	}
	start := make([]int32, buckets+1)
	for _, k := range keys {
		start[bucket(k)+1]++
	}
	for i := range buckets {
		start[i+1] += start[i]
	}
	out := make([]T, len(keys))
	for _, k := range keys {
		b := bucket(k)
		out[start[b]] = k
		start[b]++
	}
	return out
}

// hashID is the hashCode of Kafka's Uuid.
func hashID(id [16]byte) uint32 {
	x := binary.BigEndian.Uint64(id[:8]) ^ binary.BigEndian.Uint64(id[8:])
	return uint32(x>>32) ^ uint32(x)
}

func hashNumber(p int32) uint32 { return uint32(p) }

// compareIDs orders topic IDs as Kafka's Uuid does: as two signed numbers.
func compareIDs(a, b [16]byte) int {
	return cmp.Or(cmp.Compare(int64(binary.BigEndian.Uint64(a[:8])), int64(binary.BigEndian.Uint64(b[:8]))),
		cmp.Compare(int64(binary.BigEndian.Uint64(a[8:])), int64(binary.BigEndian.Uint64(b[8:]))))
}

// memberOrder returns the members in the order in which Kafka's assignors iterate over them. Kafka copies them into a
// java.util.HashMap from the coordinator's timeline hash table, which uses multiplicative hashing. Kafka's order also
// depends on the join order; memberOrder assumes that the members joined in the order of their IDs.
func memberOrder(members []Member) []*Member {
	type entry struct {
		member *Member
		slot   uint64
		hash   uint32
	}
	slots := powerOfTwo(max((len(members)*3+3)/4, 2))
	entries := make([]entry, len(members))
	for i := range members {
		h := coord.JavaHash(members[i].ID)
		slot := uint64(int64(h)) * 0x9e3779b97f4a7c15 >> (65 - bits.Len(uint(slots)))
		entries[i] = entry{&members[i], slot, uint32(h)}
	}
	// The timeline hash table iterates over the entries of a slot from newest to oldest.
	slices.Reverse(entries)
	slices.SortStableFunc(entries, func(a, b entry) int { return cmp.Compare(a.slot, b.slot) })
	entries = tableOrder(entries, grownTableSize(len(entries)), func(e entry) uint32 { return e.hash })
	out := make([]*Member, len(entries))
	for i, e := range entries {
		out[i] = e.member
	}
	return out
}

// topicOrder returns the topics of an assignment in the order in which Kafka's assignors iterate over them.
func (p Partitions) topicOrder() [][16]byte {
	topics := make([][16]byte, 0, len(p))
	for id := range p {
		topics = append(topics, id)
	}
	if len(topics) < 2 {
		return topics
	}
	slices.SortFunc(topics, CompareIDs)
	return tableOrder(topics, grownTableSize(len(topics)), hashID)
}

// partitionOrder returns a member's partitions of a topic in the order in which Kafka's assignors iterate over them.
func (m *Member) partitionOrder(topic [16]byte) []int32 {
	partitions := m.Assigned[topic]
	buckets := copiedTableSize(len(partitions))
	if n := len(partitions); n == 0 || int(partitions[n-1]) < buckets {
		return partitions
	}
	return tableOrder(partitions, buckets, hashNumber)
}
