package clusterlink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
)

const (
	// movedNote, with a group's name, says that the group has had a member here. Its offsets are no longer copied.
	movedNote = "group/"
	// renewOffsets is how often offsets are committed although they haven't changed. A group without members expires.
	renewOffsets = 12 * time.Hour
	// groupsAtATime bounds one OffsetFetch.
	groupsAtATime = 200

	// moveTime is how long a new member waits for its group's members at the source to leave. moveLook is how often the
	// source is asked, and sourceLostTime how long it may fail to answer.
	moveTime, moveLook, sourceLostTime = time.Minute, 250 * time.Millisecond, 5 * time.Second
	// maxMoves is how many groups may be moving at a time, maxMoved how many a broker remembers that have moved.
	maxMoves, maxMoved = 256, 100_000
)

// committed is a group's offset in a partition.
type committed struct {
	offset   int64
	metadata *string
}

type groupOffsets map[partition]committed

// syncGroups copies the offsets that the source's groups have in these topics.
func (l *link) syncGroups(ctx context.Context, topics []string, renew bool) error {
	resp, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, l.source)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return err
	}
	img := l.Node.Image()
	var groups []string
	for _, g := range resp.Groups {
		if _, moved := img.LinkNote(l.Name, movedNote+g.Group); !moved && !strings.EqualFold(g.GroupType, "share") {
			groups = append(groups, g.Group)
		}
	}
	slices.Sort(groups)
	var first error
	for some := range slices.Chunk(slices.Compact(groups), groupsAtATime) {
		theirs, err := l.offsetsAtSource(ctx, some, topics)
		first = cmp.Or(first, err)
		ends := l.copiedEnds(ctx, theirs)
		for group, offsets := range theirs {
			if _, err := l.copyOffsets(ctx, group, offsets, ends, renew); err != nil && first == nil {
				first = fmt.Errorf("%s: %w", group, err)
			}
		}
	}
	return first
}

// offsetsAtSource returns the offsets of those groups that have any in these topics, which are sorted.
func (l *link) offsetsAtSource(ctx context.Context, groups, topics []string) (map[string]groupOffsets, error) {
	r := kmsg.NewPtrOffsetFetchRequest()
	for _, group := range groups {
		g := kmsg.NewOffsetFetchRequestGroup()
		g.Group = group
		r.Groups = append(r.Groups, g)
	}
	parts, err := askInParts(ctx, l.source, r)
	all, img := map[string]groupOffsets{}, l.Node.Image()
	for _, part := range parts {
		for _, g := range part.(*kmsg.OffsetFetchResponse).Groups {
			if g.ErrorCode != kerr.GroupIDNotFound.Code {
				err = cmp.Or(err, kerr.ErrorForCode(g.ErrorCode))
			}
			offsets := offsetsOf(img, g)
			for tp := range offsets {
				if _, found := slices.BinarySearch(topics, tp.Topic); !found {
					delete(offsets, tp)
				}
			}
			if len(offsets) > 0 {
				all[g.Group] = offsets
			}
		}
	}
	return all, err
}

func offsetsOf(img *metadata.Image, g kmsg.OffsetFetchResponseGroup) groupOffsets {
	offsets := groupOffsets{}
	for _, t := range g.Topics {
		name := t.Topic
		if known := img.TopicByID(t.TopicID); name == "" && known != nil { // copies have the source's ids
			name = known.Name
		}
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 && p.Offset >= 0 && img.Partition(name, p.Partition) != nil {
				offsets[partition{Topic: name, Partition: p.Partition}] = committed{p.Offset, p.Metadata}
			}
		}
	}
	return offsets
}

// copiedEnds returns up to where the partitions of these groups have the source's records.
func (l *link) copiedEnds(ctx context.Context, groups map[string]groupOffsets) map[partition]listed {
	img, ask, sealed := l.Node.Image(), map[partition]int32{}, map[partition]listed{}
	followed := map[string]metadata.Followed{}
	for _, offsets := range groups {
		for tp := range offsets {
			f, known := followed[tp.Topic]
			if !known {
				f, _ = img.Followed(tp.Topic)
				followed[tp.Topic] = f
			}
			switch {
			case f.State == metadata.Stopped: // the source's offsets may be those of another topic
				sealed[tp] = listed{}
			case f.State.Copy():
				ask[tp] = -1
			case int(tp.Partition) < len(f.Ends):
				sealed[tp] = listed{offset: f.Ends[tp.Partition]}
			}
		}
	}
	ends := l.listHere(ctx, ask, latest)
	for tp, end := range sealed {
		ends[tp] = end
	}
	return ends
}

// copyOffsets commits a group's offsets here, cut to the ends, where they are above those that it has. whole says that
// no copy is still behind one of them.
func (l *link) copyOffsets(ctx context.Context, group string, theirs groupOffsets, ends map[partition]listed,
	renew bool) (whole bool, err error) {
	coordinator, has, err := l.offsetsHere(ctx, group)
	if err != nil {
		return false, err
	}
	img, next := l.Node.Image(), groupOffsets{}
	whole = true
	for tp, o := range theirs {
		end, known := ends[tp]
		state, _ := img.FollowState(tp.Topic)
		if end.err != nil {
			err = end.err
		}
		if !known || end.err != nil || state == metadata.Stopped {
			continue
		}
		whole = whole && (o.offset <= end.offset || !state.Copy())
		o.offset = min(o.offset, end.offset)
		if own, ok := has[tp]; !ok || o.offset > own.offset || renew && o.offset == own.offset {
			next[tp] = o
		}
	}
	refused := commit(ctx, coordinator, group, next)
	if errors.Is(refused, kerr.UnknownMemberID) || errors.Is(refused, kerr.RebalanceInProgress) {
		return true, l.note(ctx, map[string]string{movedNote + group: "moved"}) // it has members here
	}
	return whole && err == nil, cmp.Or(refused, err)
}

// offsetsHere returns a group's coordinator in this cluster, and its offsets.
func (s *Service) offsetsHere(ctx context.Context, group string) (ownBroker, groupOffsets, error) {
	id, err := s.Coordinator(ctx, metadata.ConsumerOffsetsTopic, group)
	coordinator := ownBroker{s, id}
	if err != nil {
		return coordinator, nil, err
	}
	r, g := kmsg.NewPtrOffsetFetchRequest(), kmsg.NewOffsetFetchRequestGroup()
	g.Group = group
	r.Version, r.Groups = 8, []kmsg.OffsetFetchRequestGroup{g}
	resp, err := r.RequestWith(ctx, coordinator)
	if err != nil || len(resp.Groups) != 1 {
		return coordinator, nil, cmp.Or(err, errNoAnswer)
	}
	return coordinator, offsetsOf(s.Node.Image(), resp.Groups[0]), kerr.ErrorForCode(resp.Groups[0].ErrorCode)
}

// commit commits as a client that is no member, which a group with members refuses. It names no leader epoch: Java's
// consumer would wait for a leader that has reached it.
func commit(ctx context.Context, coordinator ownBroker, group string, offsets groupOffsets) error {
	if len(offsets) == 0 {
		return nil
	}
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Version, r.Group = 8, group
	for topic, numbers := range byTopic(offsets) {
		t := kmsg.OffsetCommitRequestTopic{Topic: topic}
		for _, n := range numbers {
			o := offsets[partition{Topic: topic, Partition: n}]
			t.Partitions = append(t.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: n, Offset: o.offset,
				LeaderEpoch: -1, Metadata: o.metadata})
		}
		r.Topics = append(r.Topics, t)
	}
	resp, err := r.RequestWith(ctx, coordinator)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
		}
	}
	return err
}

// groupMoves knows which groups have asked to join at this broker.
type groupMoves struct {
	mu     sync.Mutex
	moving map[string]bool
	// moved also has groups that the source doesn't know, for which there is no note.
	moved map[string]bool
}

// HoldsJoin says whether a new member has to wait. A group's first member here does until the group has no members at
// the source and its last offsets are copied, so that no record is processed on both sides.
func (s *Service) HoldsJoin(group string) (holds bool) {
	img := s.Node.Image()
	for _, l := range *s.links.Load() {
		if _, moved := img.LinkNote(l.Name, movedNote+group); l.Groups && !l.Ending && !moved && l.holds(group) {
			holds = true
		}
	}
	return holds
}

func (l *link) holds(group string) bool {
	m := &l.moves
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.moved[group] || m.moving[group] || len(m.moving) == maxMoves {
		return !m.moved[group]
	}
	if m.moving == nil {
		m.moving, m.moved = map[string]bool{}, map[string]bool{}
	}
	group = strings.Clone(group)
	m.moving[group] = true
	l.spawn(func(ctx context.Context) {
		l.moveGroup(ctx, group)
		m.mu.Lock()
		defer m.mu.Unlock()
		if delete(m.moving, group); len(m.moved) == maxMoved {
			clear(m.moved)
		}
		m.moved[group] = true
	})
	return true
}

// moveGroup returns when the group may have members here.
func (l *link) moveGroup(ctx context.Context, group string) {
	began, answered, known := time.Now(), time.Now(), false
	for {
		waitsFor, has, err := l.tryMove(ctx, group)
		if known = known || has; err == nil {
			answered = time.Now()
		} else {
			waitsFor = inWords(err)
		}
		if waitsFor != "" && (time.Since(began) > moveTime || time.Since(answered) > sourceLostTime) {
			l.log.Warn("a group gets members here before it has moved; records may be processed twice", "group", group,
				"reason", waitsFor)
			waitsFor, known = "", true
		}
		if waitsFor == "" && (!known || l.note(ctx, map[string]string{movedNote + group: "moved"}) == nil) {
			return
		}
		if !sleep(ctx, moveLook, nil) {
			return
		}
	}
}

// tryMove copies a group's offsets once more. It returns what the move still waits for, and whether the source has the
// group. Members are asked for first: offsets that are read after the last one has left are its last.
func (l *link) tryMove(ctx context.Context, group string) (waitsFor string, known bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, sourceLostTime)
	defer cancel()
	active, err := l.activeAtSource(ctx, group)
	if err != nil {
		return "", false, err
	}
	theirs, err := l.offsetsAtSource(ctx, []string{group}, l.Node.Image().FollowedTopics(l.Name))
	if errors.Is(err, kerr.GroupAuthorizationFailed) {
		return "", false, nil
	}
	if err != nil {
		return "", false, err
	}
	whole := true
	if known = len(theirs[group]) > 0; known {
		if whole, err = l.copyOffsets(ctx, group, theirs[group], l.copiedEnds(ctx, theirs), false); err != nil {
			return "", known, err
		}
	}
	switch {
	case active:
		return "it still has members at the source", true, nil
	case !whole && !l.Paused:
		return "the copy hasn't reached its offsets", true, nil
	}
	return "", known, nil
}

// activeAtSource says whether a group of any protocol has members there.
func (l *link) activeAtSource(ctx context.Context, group string) (bool, error) {
	described, err := (&kmsg.DescribeGroupsRequest{Groups: []string{group}}).RequestWith(ctx, l.source)
	if errors.Is(err, kerr.GroupAuthorizationFailed) {
		return false, nil
	}
	if err != nil || len(described.Groups) != 1 {
		return false, cmp.Or(err, errNoAnswer)
	}
	g := described.Groups[0]
	if err := kerr.ErrorForCode(g.ErrorCode); kerr.IsRetriable(err) {
		return false, err
	}
	if g.ErrorCode == 0 && g.State != "Dead" {
		return len(g.Members) > 0, nil
	}
	listed, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, l.source) // newer kinds of groups aren't described
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(listed.Groups, func(g kmsg.ListGroupsResponseGroup) bool {
		return g.Group == group && !slices.Contains([]string{"", "Empty", "Dead"}, g.GroupState)
	}), nil
}
