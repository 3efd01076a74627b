package metadata

import (
	"maps"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
)

// This file has the part of LinkState that is about consumer groups. A group has two independent facts: its GroupState
// as of its latest copy, and whether it has moved, that is, has been used in this cluster.
//
//	not moved             JoinGroup         joined
//	not moved             CommitGroup       committed
//	not moved             AddOwnGroup       committed, as this cluster's own
//	joined or committed   AddLateTopic      the same, with a larger Baseline
//	this cluster's own    ReleaseOwnGroup   not moved
//	committed, unknown    ExpireCommit      not committed

// GroupState is the state of a source's consumer group.
type GroupState string

const (
	// GroupSynced means that the group has the same offsets in both clusters.
	GroupSynced GroupState = "synced"
	// GroupBehind means that the group's committed offsets at the source are beyond the mirror's end offset.
	GroupBehind GroupState = "behind"
	// GroupWaiting means that a member is waiting to join the group in this cluster. It is shown, but never stored.
	GroupWaiting GroupState = "waiting"
	// GroupMoved means that the group has consumers in this cluster, so its offsets are no longer copied.
	GroupMoved GroupState = "moved"
	// GroupNotChecked means that the group hasn't moved, but clients may have used it here without the link's knowledge.
	GroupNotChecked GroupState = "not checked"

	// GroupUnread means that the group has yet to consume records that were not mirrored, being older than --since.
	GroupUnread GroupState = "unread"
	// GroupAhead means that the group hasn't moved, and has a higher offset here that the link may not lower.
	GroupAhead GroupState = "ahead"
	// GroupConflict means that the group has made progress at the source since its consumers started to use this cluster.
	GroupConflict GroupState = "conflict"
	// GroupNotCopied means that the group has offsets that cannot be copied.
	GroupNotCopied GroupState = "not copied"
)

// IsProblem reports whether the group's consumers would skip or reprocess records in this cluster.
func (g GroupState) IsProblem() bool {
	return g == GroupUnread || g == GroupAhead || g == GroupConflict || g == GroupNotCopied
}

// HoldsCopies reports whether the group's offsets here are known to be the link's copies. Only such offsets may be
// lowered or deleted.
func (g GroupState) HoldsCopies() bool { return g == GroupSynced || g == GroupBehind }

func (g GroupState) isStorable() bool {
	return g.HoldsCopies() || g.IsProblem() || g == GroupMoved || g == GroupNotChecked
}

// SourceGroup is what the latest copy has found out about a group. It is the link's evidence that the source has the
// group, and that the group's offsets here are copies. The zero value stands for a group that the source doesn't have.
type SourceGroup struct {
	State  GroupState
	Detail string
}

// Baseline holds, for each topic, the sum of a group's offsets at the time when the group moved. A higher sum at the
// source means that the group has consumed more records there. It is nil if it is unknown.
type Baseline map[string]int64

const unknownBaseline = "moved"

var (
	sourceGroupTable = &table[SourceGroup]{kind: resourceLinkNote, holds: isNote(groupStateNote),
		encode: func(g SourceGroup) string { return strings.TrimSuffix(string(g.State)+": "+g.Detail, ": ") },
		decode: func(c storedConfig) (SourceGroup, bool) {
			state, detail, _ := strings.Cut(c.text, ": ")
			return SourceGroup{GroupState(state), detail}, GroupState(state).isStorable()
		}}

	baselineTable = &table[Baseline]{kind: resourceLinkNote, holds: isNote(joinedNote, committedNote),
		encode: func(b Baseline) string {
			if b == nil {
				return unknownBaseline
			}
			return encodeJSON(b)
		},
		decode: func(c storedConfig) (Baseline, bool) {
			if c.text == unknownBaseline {
				return nil, true
			}
			return decodeJSON[Baseline](c)
		}}
)

// Group returns a group as of its latest copy.
func (s LinkState) Group(name string) SourceGroup {
	g, _ := sourceGroupTable.ofLink(s, groupStateNote+name)
	return g
}

// KnowsGroup reports whether the link has found the group at the source.
func (s LinkState) KnowsGroup(name string) bool { return s.Group(name) != SourceGroup{} }

// Groups returns the groups that the link has found at the source.
func (s LinkState) Groups() map[string]SourceGroup {
	groups := map[string]SourceGroup{}
	for name := range s.notes(groupStateNote) {
		groups[name] = s.Group(name)
	}
	return groups
}

// RecordGroups stores what a copy has found out about some groups. A state that is never stored is wrong.
func (s LinkState) RecordGroups(groups map[string]SourceGroup) LinkChange {
	texts := map[string]string{}
	for name, g := range groups {
		if g != (SourceGroup{}) && !g.State.isStorable() {
			return s.wrongTransition("cannot store the state %q for group %s", g.State, name)
		}
		texts[name] = sourceGroupTable.encode(g)
	}
	return setNotes(groupStateNote, texts)
}

// ReplaceGroups is RecordGroups for a complete sync, which also forgets all other groups.
func (s LinkState) ReplaceGroups(groups map[string]SourceGroup) LinkChange {
	return JoinChanges(s.replaceNotes(groupStateNote, nil), s.RecordGroups(groups))
}

// UncheckGroups precedes the copying of groups after --no-groups or a restore. The link didn't see members join
// meanwhile, so it can't tell their commits from its copies.
func (s LinkState) UncheckGroups() LinkChange {
	unchecked := map[string]SourceGroup{}
	for name, g := range s.Groups() {
		if g.State.HoldsCopies() {
			unchecked[name] = SourceGroup{State: GroupNotChecked}
		}
	}
	return s.RecordGroups(unchecked)
}

// HasJoined reports whether a member's join has moved the group.
func (s LinkState) HasJoined(group string) bool { return s.note(joinedNote+group) != "" }

func (s LinkState) hasCommitted(group string) bool { return s.note(committedNote+group) != "" }

// HasMoved reports whether the group has been used in this cluster.
func (s LinkState) HasMoved(group string) bool { return s.HasJoined(group) || s.hasCommitted(group) }

// CommittedGroups returns the groups that a commit has moved, sorted.
func (s LinkState) CommittedGroups() []string { return mapkeys.Sorted(s.notes(committedNote)) }

// baselineNote returns the name of the note that has a group's baseline.
func (s LinkState) baselineNote(group string) string {
	if s.hasCommitted(group) {
		return committedNote + group
	}
	return joinedNote + group
}

// Baseline returns the baseline of a group that has moved.
func (s LinkState) Baseline(group string) (b Baseline, moved bool) {
	b, _ = baselineTable.ofLink(s, s.baselineNote(group))
	return maps.Clone(b), s.HasMoved(group)
}

// IsOwnGroup reports whether a client committed to the group before the source had it, and no join has moved it since.
func (s LinkState) IsOwnGroup(group string) bool {
	b, _ := s.Baseline(group)
	hasProgress := slices.ContainsFunc(slices.Collect(maps.Values(b)), func(sum int64) bool { return sum > 0 })
	return len(b) > 0 && !hasProgress && !s.HasJoined(group)
}

// JoinGroup records the first join in this cluster. A second one fails with INVALID_UPDATE_VERSION.
func (s LinkState) JoinGroup(group string, b Baseline) LinkChange {
	return swapNote(joinedNote+group, "", baselineTable.encode(b))
}

// CommitGroup records the first commit of a non-member. A second one fails with INVALID_UPDATE_VERSION.
func (s LinkState) CommitGroup(group string, b Baseline) LinkChange {
	return swapNote(committedNote+group, "", baselineTable.encode(b))
}

// AddOwnGroup records a commit to a group that the source doesn't have. It is wrong if the group has moved.
func (s LinkState) AddOwnGroup(group string, b Baseline) LinkChange {
	if s.HasMoved(group) {
		return s.wrongTransition("cannot record group %s as this cluster's own, because it has already moved", group)
	}
	return setNote(committedNote+group, baselineTable.encode(b))
}

// AddLateTopic adds a topic to a moved group's baseline. It fails with INVALID_UPDATE_VERSION unless that is still b.
func (s LinkState) AddLateTopic(group string, b Baseline, topic string, sum int64) LinkChange {
	if b == nil {
		return s.wrongTransition("cannot add topic %s to group %s, whose offsets at its move are unknown", topic, group)
	}
	next := maps.Clone(b)
	next[topic] = sum
	return swapNote(s.baselineNote(group), baselineTable.encode(b), baselineTable.encode(next))
}

// ReleaseOwnGroup lets the link copy the source's group of this name. It is wrong unless IsOwnGroup.
func (s LinkState) ReleaseOwnGroup(group string) LinkChange {
	if !s.IsOwnGroup(group) {
		return s.wrongTransition("cannot release group %s, which isn't this cluster's own", group)
	}
	return setNote(committedNote+group, "")
}

// ExpireCommit forgets the commit of a group that has no offsets left. It is wrong if the source has the group.
func (s LinkState) ExpireCommit(group string) LinkChange {
	if s.KnowsGroup(group) {
		return s.wrongTransition("cannot forget the commit of group %s, which the source still has", group)
	}
	return setNote(committedNote+group, "")
}
