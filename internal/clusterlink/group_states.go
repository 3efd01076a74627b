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

// recordGroupStates stores the group states. If the sync was complete, it also removes the states of all other groups.
func (l *link) recordGroupStates(ctx context.Context, states map[string]GroupStatus, complete bool) error {
	groups := map[string]metadata.SourceGroup{}
	for name, g := range states {
		groups[name] = metadata.SourceGroup{State: g.State, Detail: g.Detail}
	}
	if complete {
		return l.change(ctx, l.state().ReplaceGroups(groups))
	}
	return l.change(ctx, l.state().RecordGroups(groups))
}

// recordCopies stores the states of the groups that haven't moved. Joins and offset fetches copy offsets too, and the
// source may rewind those before the next sync. A change between synced and behind is frequent, and can wait.
func (l *link) recordCopies(ctx context.Context, groups map[string]*copiedGroup) error {
	changed := map[string]GroupStatus{}
	for name, g := range groups {
		stored := l.state().Group(name).State
		same := stored == g.state.State || stored.HoldsCopies() && g.state.State.HoldsCopies()
		if g.err == nil && !same && !l.state().HasMoved(name) {
			changed[name] = g.state
		}
	}
	return l.recordGroupStates(ctx, changed, false)
}

// deleteCopy deletes the copy of a group for which its coordinator at the source has just returned no offsets. If the
// group has to keep offsets in a mirror, where they would make it skip records, deleteCopy returns its state.
func (l *link) deleteCopy(ctx context.Context, group string) (GroupStatus, error) {
	// An unread group's offsets are before the mirror's start, so they skip nothing.
	state := l.state()
	if !state.KnowsGroup(group) || state.HasMoved(group) || state.Group(group).State == metadata.GroupUnread {
		return GroupStatus{}, nil
	}
	coordinator, local, err := l.localOffsets(ctx, group)
	if err != nil || len(local) == 0 {
		return GroupStatus{}, err
	}

	// The source also removes the offsets of a deleted topic, and hides those of a topic that the user may not describe.
	originals, err := l.originalsOf(ctx, mapkeys.Sorted(byTopic(local)))
	if err := cmp.Or(err, l.catchUpWithMoves(ctx)); err != nil || l.state().HasMoved(group) {
		return GroupStatus{}, err
	}
	// A promoted topic keeps its offsets, because the source's groups may be cleaned up, or expire, after a migration.
	stale := slices.DeleteFunc(sortedPartitions(local), func(tp partition) bool {
		_, exists := originals[tp.Topic]
		mirror, _ := l.Node.Image().MirrorState(tp.Topic)
		return !exists || !mirror.IsMirror()
	})
	if len(stale) == 0 {
		return GroupStatus{}, nil
	}
	ahead := aheadStatus(stale[0], local[stale[0]].offset, "missing")
	lacksID := func(tp partition) bool { return originals[tp.Topic].id == metadata.TopicID{} }
	if len(stale) < len(local) || slices.ContainsFunc(stale, lacksID) || !l.state().Group(group).State.HoldsCopies() {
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
