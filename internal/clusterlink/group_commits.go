package clusterlink

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// The commit of a client that isn't a member moves its group, if the source has that group and the link copies groups.
// From then on, the link doesn't replace the group's offsets, and reports any further progress of the group at the
// source as a conflict. A member's join has already moved such a group. For the other groups, see own_groups.go.

const (
	// baselineTimeout is how long the recording of a commit waits for the group's offsets at the source.
	baselineTimeout = 2 * time.Second
	// recordingTimeout limits the whole recording, for which a client's commit may be waiting.
	recordingTimeout = 5 * time.Second
)

// BeforeCommit is called before a client that isn't a member commits a group's offsets for a topic. If the link is
// copying that group's offsets, BeforeCommit waits until the move is recorded, so that no sync can overwrite the
// commit. After an error, the commit must be rejected.
func (s *Service) BeforeCommit(ctx context.Context, group, topic string) error {
	_, owner := s.Node.Image().MirrorState(topic)
	l := s.runningLinks()[owner]
	switch {
	case owner == "":
		return nil
	case l == nil:
		return errors.New("the link has not started on this broker yet")
	case !l.Groups || l.Ending || !l.mayMove(group):
		return nil
	}
	return l.recordCommit(ctx, strings.Clone(group))
}

// mayMove reports whether a group hasn't moved yet, and may exist at the source.
func (l *link) mayMove(group string) bool {
	return !l.state().HasMoved(group) && (l.moves.presenceOf(group) == notLookedUp || l.state().KnowsGroup(group))
}

// recordCommit records the move of a group that the source has. Without the source, the baseline is what the group has
// here.
func (l *link) recordCommit(ctx context.Context, group string) error {
	ctx, cancel := context.WithTimeout(ctx, recordingTimeout)
	defer cancel()
	b, err := metadata.Baseline{}, errUnreachable
	if l.copiesGroups() && !l.knownUnreachable() {
		b, err = l.sourceBaseline(ctx, group)
	}
	if len(b) == 0 && !l.state().KnowsGroup(group) {
		l.moves.setPresence(group, noOffsetsAtSource)
		return nil
	}
	if err != nil {
		b, err = l.localBaseline(ctx, group)
	}
	if err != nil {
		return err
	}
	err = l.change(ctx, l.state().CommitGroup(group, b))
	if errors.Is(err, kerr.InvalidUpdateVersion) { // a concurrent commit has recorded it
		return nil
	}
	return err
}

func (l *link) sourceBaseline(ctx context.Context, group string) (metadata.Baseline, error) {
	ctx, cancel := context.WithTimeout(ctx, baselineTimeout)
	defer cancel()
	all := l.sourceOffsets(ctx, []string{group}, l.Node.Image().MirrorTopics(l.Name), false)
	g := all[group]
	ranges, failures := l.mirroredRanges(ctx, all)
	for _, err := range failures {
		g.err = cmp.Or(g.err, err)
	}
	g.ranges = ranges
	return g.currentBaseline(), g.err
}

func (l *link) localBaseline(ctx context.Context, group string) (metadata.Baseline, error) {
	_, offsets, err := l.localOffsets(ctx, group)
	img, sums := l.Node.Image(), metadata.Baseline{}
	for tp, o := range offsets {
		if _, owner := img.MirrorState(tp.Topic); owner == l.Name {
			sums[tp.Topic] += o.offset
		}
	}
	return sums, err
}

// expireCommits forgets the commit of each group that has offsets in neither cluster, so that short-lived groups don't
// fill the metadata. After a failure, the next call tries again.
func (l *link) expireCommits(ctx context.Context) {
	if l.Node.Image().Topic(metadata.ConsumerOffsetsTopic) == nil {
		return
	}
	var expired []metadata.LinkChange
	for _, group := range l.state().CommittedGroups() {
		state := l.state()
		if state.KnowsGroup(group) {
			continue
		}
		if sums, err := l.localBaseline(ctx, group); err == nil && len(sums) == 0 {
			expired = append(expired, state.ExpireCommit(group))
		}
	}
	_ = l.change(ctx, expired...)
}
