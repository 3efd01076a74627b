package clusterlink

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/base/wake"
)

// A group is this cluster's own if a client commits to it while the source doesn't have it. The link records that,
// so that its offsets aren't taken for copies if the source gets a group of that name later. No sync is about to
// overwrite them, so the commit doesn't wait for the record. A join alone leaves no offsets to protect, and gets none.

// ownCommits holds the groups whose commits this broker has yet to record.
type ownCommits struct {
	mu sync.Mutex
	// pending has at most maxLocalGroups baselines. A task is writing them unless it is empty.
	pending map[string]metadata.Baseline
}

// OffsetsCommitted is called once a client has committed a group's offsets for some topics. It doesn't block.
func (s *Service) OffsetsCommitted(group string, topics []string) {
	img := s.Node.Image()
	for name, l := range s.runningLinks() {
		if !l.mayBeOwn(group) || !l.copiesGroups() {
			continue
		}
		b := metadata.Baseline{}
		for _, topic := range topics {
			if _, owner := img.MirrorState(topic); owner == name {
				b[strings.Clone(topic)] = 0
			}
		}
		if len(b) > 0 {
			l.queueOwnCommit(strings.Clone(group), b)
		}
	}
}

// mayBeOwn reports whether a group that hasn't moved may have been used here before the source had it. The members of
// any other such group are left over from a rehearsal.
func (l *link) mayBeOwn(group string) bool {
	return !l.state().HasMoved(group) && (!l.state().KnowsGroup(group) || l.moves.presenceOf(group) != notLookedUp)
}

func (l *link) queueOwnCommit(group string, b metadata.Baseline) {
	c := &l.ownCommits
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pending[group] != nil || len(c.pending) == maxLocalGroups {
		return // if the group is dropped, its next commit queues it
	}
	if len(c.pending) == 0 {
		c.pending = map[string]metadata.Baseline{}
		l.spawn(l.recordOwnCommits)
	}
	c.pending[group] = b
}

// recordOwnCommits returns once no group is pending, or after a failure once the link has stopped.
func (l *link) recordOwnCommits(ctx context.Context) {
	c := &l.ownCommits
	for done := false; !done; {
		c.mu.Lock()
		groups := maps.Clone(c.pending)
		c.mu.Unlock()

		// An update stops the link too, and the updated link must find these notes.
		if l.writeOwnCommits(context.WithoutCancel(ctx), groups) != nil {
			done = !wake.Sleep(ctx, minBackoff)
			continue
		}

		c.mu.Lock()
		maps.DeleteFunc(c.pending, func(group string, _ metadata.Baseline) bool { return groups[group] != nil })
		done = len(c.pending) == 0
		c.mu.Unlock()
	}
}

func (l *link) writeOwnCommits(ctx context.Context, groups map[string]metadata.Baseline) error {
	ctx, cancel := context.WithTimeout(ctx, recordingTimeout)
	defer cancel()
	rehearsed := l.rehearsedGroups(ctx, mapkeys.Sorted(groups))

	var changes []metadata.LinkChange
	state := l.state()
	for group, b := range groups {
		if !rehearsed[group] && !state.HasMoved(group) {
			changes = append(changes, state.AddOwnGroup(group, b))
		}
	}
	return l.change(ctx, changes...)
}

// rehearsedGroups returns those of the groups that the source has, and whose members this broker didn't see join. They
// joined during a rehearsal, and have committed before the first sync after it.
func (l *link) rehearsedGroups(ctx context.Context, groups []string) map[string]bool {
	if l.knownUnreachable() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, baselineTimeout)
	defer cancel()

	groups = slices.DeleteFunc(groups, func(group string) bool { return l.moves.presenceOf(group) != notLookedUp })
	rehearsed, topics := map[string]bool{}, l.Node.Image().MirrorTopics(l.Name)
	for some := range slices.Chunk(groups, maxGroupsPerRequest) {
		for group, g := range l.sourceOffsets(ctx, some, topics, false) {
			rehearsed[group] = len(g.source) > 0
		}
	}
	return rehearsed
}

// releaseDeletedGroup forgets that a group was this cluster's own, if its offsets here have been deleted or have
// expired. The source's group of that name is then copied like any other.
func (l *link) releaseDeletedGroup(ctx context.Context, group string) error {
	state := l.state()
	if !state.IsOwnGroup(group) {
		return nil
	}
	if sums, err := l.localBaseline(ctx, group); err != nil || len(sums) > 0 {
		return err
	}
	return l.change(ctx, state.ReleaseOwnGroup(group))
}
