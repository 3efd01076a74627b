package clusterlink

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/mapkeys"
)

// inUseDetail describes a group for which groupView.inUse is set.
const inUseDetail = "its offsets aren't copied until its members here have left or timed out"

// GroupStatus describes a consumer group of the source.
type GroupStatus struct {
	Name string `json:"name"`
	// State is synced, behind, waiting, moved or "not checked"; or, for a group that needs attention, unread, ahead,
	// conflict or "not copied".
	State  metadata.GroupState `json:"state"`
	Detail string              `json:"detail,omitempty"`
}

// aheadStatus describes an offset here that would make the group skip records. atSource describes the source's.
func aheadStatus(tp partition, local int64, atSource string) GroupStatus {
	return GroupStatus{State: metadata.GroupAhead, Detail: fmt.Sprintf("the committed offset for %v is %d here and %s "+
		"at the source. Delete the group here to get the source's offsets, or reset it here to those that it should have",
		tp, local, atSource)}
}

// committed is a group's committed offset for a partition.
type committed struct {
	offset   int64
	metadata *string
}

type groupOffsets map[partition]committed

// mirroredRange is the range of a partition's offsets that has been mirrored.
type mirroredRange struct {
	// sourceStart is the source's log start offset; start and end are the mirror's.
	sourceStart, start, end int64
	// sealed is set once a promotion has frozen the end offset.
	sealed bool
}

// groupView is a group's state in both clusters.
type groupView struct {
	source, local groupOffsets
	// ranges omits the partitions of stopped topics, because the source's offsets may belong to a re-created topic.
	ranges map[partition]mirroredRange
	// moved is set once the group has been used in this cluster. baseline is nil if an older version recorded the move.
	moved    bool
	baseline metadata.Baseline
	// foreign is set if the local offsets may not be copies of the source's, although the group hasn't moved.
	foreign bool
	// inUse is set if the group hasn't moved, but has members here, so that its offsets can't be committed.
	inUse bool
}

// currentBaseline returns the baseline that the group would have if it moved now: for each topic, the sum of the
// source's committed offsets, each capped at the mirror's end offset.
func (v groupView) currentBaseline() metadata.Baseline {
	sums := metadata.Baseline{}
	for tp, o := range v.source {
		if r, ok := v.ranges[tp]; ok {
			sums[tp.Topic] += min(o.offset, r.end)
		}
	}
	return sums
}

// offsetsToCommit returns the offsets to commit in this cluster. Each of the source's committed offsets is capped at
// the mirror's end offset, and is included if it is then higher than the local committed offset, or if the group was
// rewound. If renew is set, unchanged offsets are included too, so that they don't expire.
func (v groupView) offsetsToCommit(renew bool) groupOffsets {
	next := groupOffsets{}
	for tp, o := range v.source {
		r, mirrored := v.ranges[tp]
		if !mirrored || v.moved {
			continue
		}
		o.offset = min(o.offset, r.end)
		local, exists := v.local[tp]
		advances := !exists || o.offset > local.offset
		renews := renew && o.offset == local.offset
		if advances || renews || v.isRewound(tp) {
			next[tp] = o
		}
	}
	return next
}

// exceedsSource reports whether a group that hasn't moved has a higher offset in a partition than at the source. An
// offset that is only beyond the mirror's end doesn't count, because the mirror will reach it again.
func (v groupView) exceedsSource(tp partition) bool {
	_, mirrored := v.ranges[tp]
	source, atSource := v.source[tp]
	return !v.moved && mirrored && atSource && source.offset < v.local[tp].offset
}

// isRewound reports whether a group's local offset in a partition has to follow the source's downward.
func (v groupView) isRewound(tp partition) bool { return v.exceedsSource(tp) && !v.foreign }

// exceedingTopics returns the sorted topics of the partitions for which exceedsSource is true.
func (v groupView) exceedingTopics() []string {
	topics := map[string]bool{}
	for tp := range v.source {
		if v.exceedsSource(tp) {
			topics[tp.Topic] = true
		}
	}
	return mapkeys.Sorted(topics)
}

// lateTopics returns the topics in which a moved group has offsets at the source, but had none when it moved.
func (v groupView) lateTopics() (topics []string) {
	if v.baseline == nil {
		return nil
	}
	for topic := range v.currentBaseline() {
		if _, known := v.baseline[topic]; !known {
			topics = append(topics, topic)
		}
	}
	slices.Sort(topics)
	return topics
}

// unusedOffsets returns the source's offsets for the partitions of a topic in which the group has none here. mirrored
// is false while the mirror has yet to reach one of them: a moved group's offsets are copied only once.
func (v groupView) unusedOffsets(topic string) (unused groupOffsets, mirrored bool) {
	unused, mirrored = groupOffsets{}, true
	for tp, o := range v.source {
		r, ok := v.ranges[tp]
		if _, used := v.local[tp]; tp.Topic != topic || !ok || used {
			continue
		}
		if o.offset > r.end && !r.sealed {
			mirrored = false
		}
		unused[tp] = committed{offset: min(o.offset, r.end), metadata: o.metadata}
	}
	return unused, mirrored
}

// behind reports whether the group has consumed records at the source that are not mirrored yet.
func (v groupView) behind() bool {
	for tp, o := range v.source {
		if r, ok := v.ranges[tp]; ok && !r.sealed && o.offset > r.end {
			return true
		}
	}
	return false
}

// status returns the state that the group will have once the result of offsetsToCommit has been committed.
func (v groupView) status() GroupStatus {
	var ahead GroupStatus
	sums := metadata.Baseline{}
	for _, tp := range sortedPartitions(v.source) {
		r, ok := v.ranges[tp]
		if !ok {
			continue
		}
		offset := v.source[tp].offset
		if next := max(offset, r.sourceStart); next < r.start {
			return GroupStatus{State: metadata.GroupUnread, Detail: fmt.Sprintf("the group has not read offsets %d to %d "+
				"of %v, which are older than --since and were not mirrored", next, r.start-1, tp)}
		}
		if local := v.local[tp].offset; local > offset && !v.isRewound(tp) && ahead.State == "" {
			ahead = aheadStatus(tp, local, strconv.FormatInt(offset, 10))
		}
		if r.sealed { // offsets past a sealed end are reported as the topic's late records
			offset = min(offset, r.end)
		}
		sums[tp.Topic] += offset
	}
	for _, topic := range v.lateTopics() {
		if _, mirrored := v.unusedOffsets(topic); !mirrored {
			delete(sums, topic) // its offsets will be copied
		}
	}
	switch {
	case v.moved:
		return movedStatus(v.baseline, sums)
	case ahead.State != "":
		return ahead
	case v.inUse && len(v.offsetsToCommit(false)) > 0:
		return GroupStatus{State: metadata.GroupConflict,
			Detail: "the group has consumed further at the source, and " + inUseDetail}
	case v.inUse:
		return GroupStatus{State: metadata.GroupNotChecked, Detail: inUseDetail}
	case v.behind():
		return GroupStatus{State: metadata.GroupBehind,
			Detail: "the mirror has not caught up to the group's committed offsets yet"}
	}
	return GroupStatus{State: metadata.GroupSynced}
}

// movedStatus returns the state of a moved group, given the current per-topic sums of its offsets at the source.
func movedStatus(b, sums metadata.Baseline) GroupStatus {
	repeated := int64(0)
	for topic, sum := range sums {
		repeated += max(sum-b[topic], 0)
	}
	if b == nil || repeated == 0 {
		return GroupStatus{State: metadata.GroupMoved}
	}
	return GroupStatus{State: metadata.GroupConflict, Detail: fmt.Sprintf("the group has moved to this cluster, but "+
		"has since consumed %d offsets at the source, so records may be processed twice", repeated)}
}

// moveView holds the inputs for deciding whether a consumer may start reading in this cluster.
type moveView struct {
	// err is the reason why the source's offsets could not be copied.
	err error
	// known is set if an earlier sync found the group at the source. finished is set if the source may have been
	// shut down.
	known, finished bool
	// active is set if the group has members at the source that may read the link's topics.
	active, behind bool
	// changelog is the reason why the group has to wait for one of its changelogs, if any.
	changelog string
}

// waitsFor returns the reason why the consumer has to wait, or "" if it may start. There is no timeout, because
// starting early would process records twice.
func (v moveView) waitsFor() string {
	switch {
	case v.err != nil && v.known && !v.finished:
		return "the group's offsets cannot be copied: " + describe(v.err)
	case v.err != nil:
		return ""
	case v.active:
		return "the group still has members at the source"
	case v.behind:
		return "the mirror has not caught up to the group's committed offsets yet"
	}
	return v.changelog
}
