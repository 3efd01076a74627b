package consumer

import (
	"bytes"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ownedTopic is a member's partitions of one topic.
type ownedTopic struct {
	id [16]byte
	// partitions are in ascending order.
	partitions []int32
	// epochs holds the epoch at which the member was assigned each partition.
	epochs []int32
}

func (t *ownedTopic) add(partition, epoch int32) {
	t.partitions, t.epochs = append(t.partitions, partition), append(t.epochs, epoch)
}

// epoch returns the epoch at which the member was assigned a partition, or false if it doesn't own it.
func (t *ownedTopic) epoch(partition int32) (int32, bool) {
	i, ok := slices.BinarySearch(t.partitions, partition)
	if !ok {
		return 0, false
	}
	return t.epochs[i], true
}

// owned holds a member's partitions, sorted by topic ID. A value of this type is never modified in place.
type owned []ownedTopic

// topic returns the partitions of one topic, which may be none.
func (o owned) topic(id [16]byte) ownedTopic {
	i, ok := slices.BinarySearchFunc(o, id, func(t ownedTopic, id [16]byte) int { return bytes.Compare(t.id[:], id[:]) })
	if !ok {
		return ownedTopic{id: id}
	}
	return o[i]
}

func (o owned) epoch(id [16]byte, partition int32) (int32, bool) {
	t := o.topic(id)
	return t.epoch(partition)
}

func (o owned) equal(p owned) bool {
	return slices.EqualFunc(o, p, func(a, b ownedTopic) bool {
		return a.id == b.id && slices.Equal(a.partitions, b.partitions) && slices.Equal(a.epochs, b.epochs)
	})
}

// with returns the union of two sets of partitions, which must be disjoint.
func (o owned) with(more owned) owned {
	all := slices.Concat(o, more)
	slices.SortStableFunc(all, func(a, b ownedTopic) int { return bytes.Compare(a.id[:], b.id[:]) })
	merged := all[:0]
	for _, t := range all {
		if n := len(merged); n > 0 && merged[n-1].id == t.id {
			merged[n-1] = merged[n-1].with(t)
		} else {
			merged = append(merged, t)
		}
	}
	return merged
}

// with merges two disjoint sets of partitions of one topic.
func (t ownedTopic) with(more ownedTopic) ownedTopic {
	sum := ownedTopic{id: t.id}
	next := 0 // the first partition of more that isn't in sum yet
	for i, partition := range t.partitions {
		for ; next < len(more.partitions) && more.partitions[next] <= partition; next++ {
			sum.add(more.partitions[next], more.epochs[next])
		}
		sum.add(partition, t.epochs[i])
	}
	for ; next < len(more.partitions); next++ {
		sum.add(more.partitions[next], more.epochs[next])
	}
	return sum
}

// withEpochZero returns the same partitions as if they had been assigned at epoch 0.
func (o owned) withEpochZero() owned {
	reset := slices.Clone(o)
	for i := range reset {
		reset[i].epochs = make([]int32, len(reset[i].partitions))
	}
	return reset
}

// toResponse converts the partitions for a heartbeat response.
func (o owned) toResponse() *kmsg.ConsumerGroupHeartbeatResponseAssignment {
	a := kmsg.NewConsumerGroupHeartbeatResponseAssignment()
	a.Topics = make([]kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic, len(o))
	for i, t := range o {
		a.Topics[i] = kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{TopicID: t.id, Partitions: t.partitions}
	}
	return &a
}

// reportedPartitions holds the owned partitions that a heartbeat reports, or is nil if the heartbeat omits them.
type reportedPartitions []kmsg.ConsumerGroupHeartbeatRequestTopic

// ownsAnyOf reports whether the member owns any partition in o. It returns true if the heartbeat omits the owned
// partitions (rule NGRP-09 in kafka-rules.md).
func (r reportedPartitions) ownsAnyOf(o owned) bool {
	if r == nil {
		return true
	}
	for _, t := range r {
		of := o.topic(t.TopicID)
		for _, p := range t.Partitions {
			if _, ok := of.epoch(p); ok {
				return true
			}
		}
	}
	return false
}

// isSubsetOf reports whether the member owns only partitions in o. It returns false if the heartbeat omits the owned
// partitions.
func (r reportedPartitions) isSubsetOf(o owned) bool {
	if r == nil {
		return false
	}
	for _, t := range r {
		of := o.topic(t.TopicID)
		if len(of.partitions) == 0 {
			return false
		}
		for _, p := range t.Partitions {
			if _, ok := of.epoch(p); !ok {
				return false
			}
		}
	}
	return true
}
