package clusterlink

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/wake"
)

// lastSyncTimeout is how long the removal of a link waits for the groups' last offsets.
const lastSyncTimeout = 8 * time.Second

// syncLastOffsets copies the groups' offsets before a link is removed. It returns the groups that still have members at
// the source, and the reason why offsets may be out of date, if there is one.
func (s *Service) syncLastOffsets(ctx context.Context, spec metadata.Link) (active []string, problem string) {
	ctx, cancel := context.WithTimeout(ctx, lastSyncTimeout)
	defer cancel()
	l := s.newLink(ctx, spec)
	defer l.stop()
	if !l.copiesGroups() || !l.runs(runSyncs) {
		return nil, ""
	}
	// A promotion has copied the offsets too, and the source may have been shut down since.
	optional := !l.runs(dependOnSource)
	if optional && l.knownUnreachable() {
		return nil, ""
	}

	active, err := l.copyLastOffsets(ctx)
	for kerr.IsRetriable(err) && wake.Sleep(ctx, moveInterval) {
		active, err = l.copyLastOffsets(ctx)
	}
	if err != nil && !optional {
		return active, describe(err)
	}
	return active, ""
}

// copyLastOffsets looks for members before it reads the offsets, so the offsets of the other groups are final.
func (l *link) copyLastOffsets(ctx context.Context) (active []string, _ error) {
	listed, err := l.listSourceGroups(ctx)
	if err != nil {
		return nil, err
	}
	for _, g := range listed {
		hasMembers := isActiveState(g.GroupState)
		if g.GroupState == "" && l.state().KnowsGroup(g.Group) { // before Kafka 2.6, ListGroups has no states
			if hasMembers, err = l.activeAtSource(ctx, g.Group); err != nil {
				return nil, err
			}
		}
		if hasMembers {
			active = append(active, g.Group)
		}
	}

	synced, err := l.syncGroups(ctx, l.Node.Image().MirrorTopics(l.Name), groupSyncOptions{})
	active = slices.DeleteFunc(active, func(group string) bool {
		_, readsLinkedTopics := synced.states[group]
		return !readsLinkedTopics && !l.state().KnowsGroup(group)
	})
	slices.Sort(active)
	return slices.Compact(active), err
}
