package clusterlink

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/mapkeys"
)

// A group's stored state (groupStateNote) is shown in the status. It is also the link's evidence that the source has
// the group, and that the group's offsets here are copies.

// storedState returns a group's state as of its latest copy. It is empty if the group wasn't found at the source.
func (l *link) storedState(group string) GroupStatus {
	return parseGroupStatus(l.note(groupStateNote + group))
}

// isKnown reports whether the link has found the group at the source.
func (l *link) isKnown(group string) bool { return l.note(groupStateNote+group) != "" }

// recordGroupStates stores the group states. If the sync was complete, it also removes the states of all other groups.
func (l *link) recordGroupStates(ctx context.Context, states map[string]GroupStatus, complete bool) error {
	notes := map[string]string{}
	if complete {
		notes = replaceNotes(l.Node.Image(), l.Name, groupStateNote, nil)
	}
	for name, g := range states {
		notes[groupStateNote+name] = g.String()
	}
	return l.writeNotes(ctx, notes)
}

// recordCopies stores the states of the groups that haven't moved. Joins and offset fetches copy offsets too, and the
// source may rewind those before the next sync. A change between synced and behind is frequent, and can wait.
func (l *link) recordCopies(ctx context.Context, groups map[string]*copiedGroup) error {
	changed := map[string]GroupStatus{}
	for name, g := range groups {
		stored := l.storedState(name)
		same := stored.State == g.state.State || stored.holdsCopies() && g.state.holdsCopies()
		if g.err == nil && !same && !l.hasMoved(name) {
			changed[name] = g.state
		}
	}
	return l.recordGroupStates(ctx, changed, false)
}

// uncheckGroups is called before a link copies groups again, after --no-groups or a restore. It didn't see members join
// meanwhile, so it can't tell their commits from its copies.
func (l *link) uncheckGroups(ctx context.Context) error {
	unchecked := map[string]GroupStatus{}
	for name, note := range l.Node.Image().LinkNotes(l.Name, groupStateNote) {
		if parseGroupStatus(note).holdsCopies() {
			unchecked[name] = GroupStatus{State: groupNotChecked}
		}
	}
	return l.recordGroupStates(ctx, unchecked, false)
}

// deleteCopy deletes the copy of a group for which its coordinator at the source has just returned no offsets. If the
// group has to keep offsets in a mirror, where they would make it skip records, deleteCopy returns its state.
func (l *link) deleteCopy(ctx context.Context, group string) (GroupStatus, error) {
	// An unread group's offsets are before the mirror's start, so they skip nothing.
	if !l.isKnown(group) || l.hasMoved(group) || l.storedState(group).State == groupUnread {
		return GroupStatus{}, nil
	}
	coordinator, local, err := l.localOffsets(ctx, group)
	if err != nil || len(local) == 0 {
		return GroupStatus{}, err
	}

	// The source also removes the offsets of a deleted topic, and hides those of a topic that the user may not describe.
	originals, err := l.originalsOf(ctx, mapkeys.Sorted(byTopic(local)))
	if err := cmp.Or(err, l.catchUpWithMoves(ctx)); err != nil || l.hasMoved(group) {
		return GroupStatus{}, err
	}
	stale := slices.DeleteFunc(sortedPartitions(local), func(tp partition) bool {
		_, exists := originals[tp.Topic]
		return !exists
	})
	if len(stale) == 0 {
		return GroupStatus{}, nil
	}
	ahead := aheadStatus(stale[0], local[stale[0]].offset, "missing")
	lacksID := func(tp partition) bool { return originals[tp.Topic].id == metadata.TopicID{} }
	if len(stale) < len(local) || slices.ContainsFunc(stale, lacksID) || !l.storedState(group).holdsCopies() {
		return ahead, nil
	}

	resp, err := (&kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{group}}).RequestWith(ctx, coordinator)
	if err != nil || len(resp.Groups) != 1 {
		return GroupStatus{}, cmp.Or(err, errOmitted)
	}
	switch err := kerr.ErrorForCode(resp.Groups[0].ErrorCode); {
	case errors.Is(err, kerr.NonEmptyGroup):
		return ahead, nil
	case err != nil && !errors.Is(err, kerr.GroupIDNotFound): // another broker may have deleted it
		return GroupStatus{}, err
	}
	l.log.Info("deleted the copy of a group that the source no longer has", "group", group)
	return GroupStatus{}, nil
}
