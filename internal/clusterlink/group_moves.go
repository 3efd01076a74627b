package clusterlink

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// moveInterval is how often the source is polled while a group's first member is waiting to join in this cluster.
	moveInterval = 250 * time.Millisecond
	// abandonedAfter is the time without a join attempt after which the broker stops trying to move a group.
	abandonedAfter = 30 * time.Second
	// maxMoves is the number of groups that a broker moves at a time; further groups wait. maxLocalGroups limits the size
	// of groupMoves.local.
	maxMoves, maxLocalGroups = 256, 100_000
)

// groupMoves tracks the groups that clients have started to use on this broker. A group moves when its consumers switch
// from the source to this cluster.
type groupMoves struct {
	mu sync.Mutex
	// joining holds, for each moving group, the time of the latest join attempt.
	joining map[string]time.Time
	// local caches the groups that were not found at the source. Their joins get no notes.
	local map[string]presence
}

// presence is what a broker has found out about a group that no sync has seen at the source.
type presence int

const (
	notLookedUp presence = iota
	// noOffsetsAtSource lets clients commit here. A join must still check for members at the source.
	noOffsetsAtSource
	// notAtSource also lets members join.
	notAtSource
)

func (m *groupMoves) presenceOf(group string) presence {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.local[group]
}

func (m *groupMoves) setPresence(group string, p presence) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.local == nil || len(m.local) == maxLocalGroups {
		m.local = map[string]presence{}
	}
	m.local[group] = max(m.local[group], p)
}

// copiesGroups reports whether a link copies the groups' offsets, and sees their first joins.
func copiesGroups(img *metadata.Image, l metadata.Link) bool {
	return l.Groups && runs(img, l, copyOffsets)
}

func (l *link) copiesGroups() bool { return copiesGroups(l.Node.Image(), l.Link) }

// HoldsJoin reports whether a new member's join must be delayed. A group's first member in this cluster waits until the
// group has no members at the source and its final offsets and changelogs have been copied, so that no record is
// processed in both clusters.
func (s *Service) HoldsJoin(group string) (holds bool) {
	img := s.Node.Image()
	for _, spec := range img.Links() {
		if copiesGroups(img, spec) {
			l := s.runningLinks()[spec.Name]
			holds = l == nil || l.holdsJoin(group) || holds
		}
	}
	return holds
}

func (l *link) holdsJoin(group string) bool {
	m := &l.moves
	if l.state().HasJoined(group) {
		return false
	}
	if m.presenceOf(group) == notAtSource && !l.state().KnowsGroup(group) {
		return false
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	_, moving := m.joining[group]
	if !moving && len(m.joining) == maxMoves {
		return true
	}
	if m.joining == nil {
		m.joining = map[string]time.Time{}
	}
	group = strings.Clone(group) // copy the name, because it points into the request's buffer
	m.joining[group] = time.Now()
	if !moving {
		l.spawn(func(ctx context.Context) { l.moveGroup(ctx, group) })
	}
	return true
}

// moveGroup returns once members may join the group in this cluster, or once they have stopped trying to join.
func (l *link) moveGroup(ctx context.Context, group string) {
	m, waiting := &l.moves, metadata.ReportWaiting.Of(l.Node.NodeID())
	changelogs := changelogEnds{}
	for {
		reason := l.tryMove(ctx, group, changelogs)
		m.mu.Lock()
		abandoned := time.Since(m.joining[group]) > abandonedAfter
		m.mu.Unlock()
		if reason == "" || abandoned {
			break
		}
		state := l.state()
		if state.Report(waiting, group) != reason && l.change(ctx, state.SetReport(waiting, group, reason)) == nil {
			l.log.Info("delaying a consumer's join until its group can be migrated from the source cluster",
				"group", group, "reason", reason)
		}
		if !wake.Sleep(ctx, moveInterval) {
			return
		}
	}
	// A failed write is harmless, because the status ignores this report once the group has joined.
	_ = l.change(ctx, l.state().SetReport(waiting, group, ""))
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.joining, group)
}

// tryMove copies a group's offsets once more. It then either records the move, or returns the reason why the group has
// to wait. It checks for members at the source before it reads the offsets, because the offsets are final only after
// the last member has left. The caller keeps changelogs between attempts.
func (l *link) tryMove(ctx context.Context, group string, changelogs changelogEnds) (waitsFor string) {
	g, active := &copiedGroup{err: errUnreachable}, false
	if !l.knownUnreachable() {
		active, g.err = l.activeAtSource(ctx, group)
	}
	if g.err == nil {
		o := groupSyncOptions{stable: true, joining: !active}
		g = l.copyGroups(ctx, []string{group}, l.Node.Image().MirrorTopics(l.Name), o)[group]
	}
	if ctx.Err() != nil {
		return ctx.Err().Error()
	}
	v := l.moveViewOf(group, g)
	v.active = active && (len(g.source) > 0 || !g.readsOthers)
	if v.err != nil || v.active {
		clear(changelogs) // the group may be writing to them
	} else {
		v.changelog = l.checkChangelogs(ctx, group, changelogs)
	}
	if reason := v.waitsFor(); reason != "" {
		return reason
	}
	if len(g.source) == 0 && !v.known {
		l.moves.setPresence(group, notAtSource)
		return ""
	}
	var b metadata.Baseline // unknown without the source
	if g.err == nil {
		b = g.currentBaseline()
	}
	if err := l.change(ctx, l.state().JoinGroup(group, b)); err != nil && !errors.Is(err, kerr.InvalidUpdateVersion) {
		return err.Error()
	}
	if g.state.State.IsProblem() {
		l.log.Warn("a group has moved to this cluster, but doesn't continue at the source's offsets", "group", group,
			"reason", g.state.Detail)
	}
	return ""
}

func (l *link) moveViewOf(group string, g *copiedGroup) moveView {
	// An error code from a source broker, other than an authorization error, is transient. Such an error doesn't reveal
	// whether the group exists at the source, so assume that the group exists.
	_, responded := errors.AsType[*kerr.Error](g.err)
	mayExist := responded && !isAuthError(g.err)
	return moveView{
		err:      g.err,
		known:    l.state().KnowsGroup(group) || len(g.source) > 0 || mayExist,
		finished: g.err != nil && !l.runs(dependOnSource),
		behind:   g.behind(),
	}
}

// activeAtSource reports whether a group of any protocol has members at the source.
func (l *link) activeAtSource(ctx context.Context, group string) (bool, error) {
	described, err := (&kmsg.DescribeGroupsRequest{Groups: []string{group}}).RequestWith(ctx, l.source)
	if err != nil || len(described.Groups) != 1 {
		return false, cmp.Or(err, errOmitted)
	}
	g := described.Groups[0]
	if err := kerr.ErrorForCode(g.ErrorCode); kerr.IsRetriable(err) || isAuthError(err) {
		return false, err
	}
	if g.ErrorCode == 0 && g.State != "Dead" {
		return len(g.Members) > 0, nil
	}
	listed, err := l.listSourceGroups(ctx) // DescribeGroups covers only classic groups
	return slices.ContainsFunc(listed, func(g kmsg.ListGroupsResponseGroup) bool {
		return g.Group == group && isActiveState(g.GroupState)
	}), err
}

// isActiveState reports whether a group's state in a ListGroups response means that it has members.
func isActiveState(state string) bool { return state != "" && state != "Empty" && state != "Dead" }

// awaitsOffsets reports whether a group's offsets are still copied from the source, which is the case until the group
// is first used in this cluster.
func (l *link) awaitsOffsets(group string) bool { return l.copiesGroups() && l.mayMove(group) }

// RefreshOffsets copies the groups' current offsets from the sources, and reports whether they are up to date. It is
// called before a client reads offsets, because a consumer that uses assign() never joins its group.
func (s *Service) RefreshOffsets(ctx context.Context, groups []string) (current bool) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	current = true
	for _, l := range s.runningLinks() {
		var names []string
		for _, name := range groups {
			if l.awaitsOffsets(name) {
				names = append(names, strings.Clone(name))
			}
		}
		for some := range slices.Chunk(names, maxGroupsPerRequest) {
			for name, g := range l.copyUnlessUnreachable(ctx, some) {
				current = current && l.moveViewOf(name, g).waitsFor() == ""
			}
		}
	}
	return current
}

func (l *link) copyUnlessUnreachable(ctx context.Context, groups []string) map[string]*copiedGroup {
	if !l.knownUnreachable() {
		return l.copyGroups(ctx, groups, l.Node.Image().MirrorTopics(l.Name), groupSyncOptions{stable: true})
	}
	all := map[string]*copiedGroup{}
	for _, name := range groups {
		all[name] = &copiedGroup{err: errUnreachable}
	}
	return all
}
