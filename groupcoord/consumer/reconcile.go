package consumer

import (
	"slices"

	"github.com/kbroker/kbroker/groupcoord/assign"
	"github.com/twmb/franz-go/pkg/kerr"
)

// reconcile moves the member as close to its target assignment as is currently possible.
func (h *heartbeat) reconcile(target assign.Partitions, targetEpoch int32) *kerr.Error {
	m := h.after
	reconciled, resubscribed := m.isReconciled(targetEpoch), h.resubscribed()
	if reconciled && !resubscribed {
		return nil
	}

	reported := reportedPartitions(h.r.Topics)
	hasUnknownState := m.state > unreleasedPartitions // written by a newer version
	mayOwnPartitions := reported == nil || len(reported) > 0
	if hasUnknownState && mayOwnPartitions {
		return kerr.FencedMemberEpoch
	}

	before := *m
	stillRevoking := m.state == unrevokedPartitions && reported.ownsAnyOf(m.revoking)
	switch {
	case !reconciled && !stillRevoking:
		h.moveToTarget(target, targetEpoch, reported)
	case resubscribed:
		h.revokeUnsubscribed(reported)
	}

	if !before.sameAssignment(m) {
		h.records = append(h.records, h.g.assignmentRecord(m))
	}
	return nil
}

// setEpoch copies the member's epoch to PreviousEpoch, and then sets Epoch. The new epoch may equal the old one.
func (m *member) setEpoch(epoch int32) { m.PreviousEpoch, m.Epoch = m.Epoch, epoch }

// revokeUnsubscribed revokes the partitions of topics that the member no longer subscribes to, without waiting for the
// next target assignment.
func (h *heartbeat) revokeUnsubscribed(reported reportedPartitions) {
	m := h.after
	var kept, unsubscribed owned
	for _, t := range m.assigned {
		if h.subscribesTo(t.id) {
			kept = append(kept, t)
		} else {
			unsubscribed = append(unsubscribed, t)
		}
	}
	if len(unsubscribed) == 0 {
		return
	}

	m.assigned = kept
	if revoking := m.revoking.with(unsubscribed); reported.ownsAnyOf(revoking) {
		m.state = unrevokedPartitions
		m.revoking = revoking
	}
	m.setEpoch(m.Epoch)
}

// moveToTarget gives the member its target assignment. If the member still owns partitions outside the target, it must
// revoke those first (rule NGRP-07 in kafka-rules.md).
func (h *heartbeat) moveToTarget(target assign.Partitions, targetEpoch int32, reported reportedPartitions) {
	m := h.after
	var kept, surplus, next owned
	awaitsRelease := false
	for _, id := range h.topicsOf(target) {
		wanted := target[id]
		if len(wanted) > 0 && !h.subscribesTo(id) {
			wanted = nil
		}
		move := h.planMove(id, wanted, targetEpoch)
		kept = appendTopic(kept, move.kept)
		surplus = appendTopic(surplus, move.surplus)
		next = appendTopic(next, move.next)
		awaitsRelease = awaitsRelease || move.awaitsRelease
	}

	// Until it has revoked the surplus, the member stays in its epoch and gets no new partitions.
	if len(surplus) > 0 && reported.ownsAnyOf(surplus) {
		m.state = unrevokedPartitions
		m.assigned, m.revoking = kept, surplus
		m.setEpoch(m.Epoch)
		return
	}

	m.state = stable
	if awaitsRelease {
		m.state = unreleasedPartitions
	}
	m.assigned, m.revoking = next, nil
	m.setEpoch(targetEpoch)
}

// topicMove compares a member's partitions of one topic with its target assignment.
type topicMove struct {
	// kept are the assigned partitions that are in the target, and surplus the other assigned ones.
	kept, surplus ownedTopic
	// next is kept plus the partitions of the target that no other member owns.
	next ownedTopic
	// awaitsRelease is set if another member still owns a partition of the target.
	awaitsRelease bool
}

// planMove merges the member's assigned partitions of a topic with the wanted ones. Both are in ascending order.
func (h *heartbeat) planMove(id [16]byte, wanted []int32, targetEpoch int32) topicMove {
	move := topicMove{kept: ownedTopic{id: id}, surplus: ownedTopic{id: id}, next: ownedTopic{id: id}}
	assigned, revoking := h.after.assigned.topic(id), h.after.revoking.topic(id)
	acquire := func(partition int32) {
		_, hasOwner := h.g.owners[id][partition]
		_, isOwn := revoking.epoch(partition)
		if hasOwner && !isOwn {
			move.awaitsRelease = true
			return
		}
		move.next.add(partition, targetEpoch)
	}

	for i, partition := range assigned.partitions {
		for len(wanted) > 0 && wanted[0] < partition {
			acquire(wanted[0])
			wanted = wanted[1:]
		}
		if len(wanted) == 0 || wanted[0] > partition {
			move.surplus.add(partition, assigned.epochs[i])
			continue
		}
		move.kept.add(partition, assigned.epochs[i])
		move.next.add(partition, assigned.epochs[i])
		wanted = wanted[1:]
	}
	for _, partition := range wanted {
		acquire(partition)
	}
	return move
}

// topicsOf returns the sorted IDs of the topics that are in target or in the member's current assignment.
func (h *heartbeat) topicsOf(target assign.Partitions) [][16]byte {
	ids := assign.SortedIDs(target)
	for _, t := range h.after.assigned {
		if _, ok := target[t.id]; !ok {
			ids = append(ids, t.id)
		}
	}
	slices.SortFunc(ids, assign.CompareIDs)
	return ids
}

func appendTopic(o owned, t ownedTopic) owned {
	if len(t.partitions) == 0 {
		return o
	}
	return append(o, t)
}

// subscribesTo reports whether a topic with this ID exists and the member subscribes to it.
func (h *heartbeat) subscribesTo(id [16]byte) bool {
	name, ok := h.g.Host.Topics.TopicByID(id)
	if !ok {
		return false
	}
	sub := h.after.subscription
	if m := h.matched[sub.pattern]; m != nil {
		if _, ok := slices.BinarySearch(m.Topics, name); ok {
			return true
		}
	}
	return h.g.subs.includes(sub, name)
}
