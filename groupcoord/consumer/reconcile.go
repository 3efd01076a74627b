package consumer

import (
	"slices"

	"github.com/kbroker/kbroker/groupcoord/assign"
	"github.com/twmb/franz-go/pkg/kerr"
)

// reconcile moves the member as close to its target assignment as is currently possible.
func (h *heartbeat) reconcile(target assign.Partitions, targetEpoch int32) *kerr.Error {
	m, has := h.after, reportedPartitions(h.r.Topics)
	resubscribed := h.before.subscription != m.subscription &&
		(!slices.Equal(h.before.subscription.topics, m.subscription.topics) ||
			h.before.subscription.pattern != m.subscription.pattern)
	if m.isReconciled(targetEpoch) && !resubscribed {
		return nil
	}
	before := *m
	switch {
	case m.state == stable && m.Epoch == targetEpoch, m.state == unrevokedPartitions && has.ownsAnyOf(m.revoking):
		if resubscribed {
			h.revokeUnsubscribed(has)
		}
	case m.state > unreleasedPartitions && (has == nil || len(has) > 0): // an unknown state, written by a newer version
		return kerr.FencedMemberEpoch
	default:
		h.moveToTarget(target, targetEpoch, has)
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
func (h *heartbeat) revokeUnsubscribed(has reportedPartitions) {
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
	if all := m.revoking.with(unsubscribed); has.ownsAnyOf(all) {
		m.state, m.revoking = unrevokedPartitions, all
	}
	m.setEpoch(m.Epoch)
}

// moveToTarget gives the member its target assignment. If the member still owns partitions outside the target, it must
// revoke those first (rule NGRP-07 in kafka-rules.md).
func (h *heartbeat) moveToTarget(target assign.Partitions, targetEpoch int32, has reportedPartitions) {
	g, m := h.g, h.after
	var kept, surplus, all owned
	missing := false // another member still owns part of the target
	for _, id := range h.topicsOf(target) {
		wanted := target[id]
		if len(wanted) > 0 && !h.subscribesTo(id) {
			wanted = nil
		}
		old, leaving := m.assigned.topic(id), m.revoking.topic(id)
		k, s, a := ownedTopic{id: id}, ownedTopic{id: id}, ownedTopic{id: id}
		for i := 0; i < len(old.partitions) || len(wanted) > 0; {
			switch {
			case len(wanted) == 0 || i < len(old.partitions) && old.partitions[i] < wanted[0]:
				s.add(old.partitions[i], old.epochs[i])
				i++
			case i < len(old.partitions) && old.partitions[i] == wanted[0]:
				k.add(old.partitions[i], old.epochs[i])
				a.add(old.partitions[i], old.epochs[i])
				i, wanted = i+1, wanted[1:]
			default:
				p := wanted[0]
				wanted = wanted[1:]
				if _, held := g.owners[id][p]; held {
					if _, own := leaving.epoch(p); !own {
						missing = true
						continue
					}
				}
				a.add(p, targetEpoch)
			}
		}
		kept, surplus, all = appendTopic(kept, k), appendTopic(surplus, s), appendTopic(all, a)
	}
	if len(surplus) > 0 && has.ownsAnyOf(surplus) {
		m.state, m.assigned, m.revoking = unrevokedPartitions, kept, surplus
		m.setEpoch(m.Epoch)
		return
	}
	m.state, m.assigned, m.revoking = stable, all, nil
	if missing {
		m.state = unreleasedPartitions
	}
	m.setEpoch(targetEpoch)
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
