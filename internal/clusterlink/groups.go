package clusterlink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/base/offsetspec"
)

const (
	// offsetRenewalInterval is how often unchanged offsets are committed again, because the offsets of an empty group
	// expire.
	offsetRenewalInterval = 12 * time.Hour
	// maxGroupsPerRequest limits the number of groups in one OffsetFetch request.
	maxGroupsPerRequest = 200
	// probeGroup is a made-up group name that is used to test permissions. If the link's user may describe this group, it
	// can be assumed to have a wildcard ACL for all groups.
	probeGroup = "~kbroker-follow-probe"
)

type groupSyncOptions struct {
	// If renew is set, unchanged offsets are committed too. If stable is set, the sync fails while a transaction at the
	// source has pending offset commits.
	renew, stable bool
	// joining is set if a member is about to join here, and the group has none at the source.
	joining bool
}

// groupSync is the result of syncing all groups.
type groupSync struct {
	// states holds the status of each group that has, or may have, committed offsets in the synced topics.
	states map[string]GroupStatus
	// hidden is set if the source may have groups that the link's user cannot list.
	hidden bool
}

// problems describes the differences between the groups in this cluster and at the source.
func (s groupSync) problems() (problems []string) {
	if s.hidden {
		problems = append(problems, "the link's user cannot list all groups. Grant it Describe on the cluster or on all "+
			"groups at the source, or update the link with --no-groups")
	}
	for _, name := range mapkeys.Sorted(s.states) {
		if g := s.states[name]; g.State.IsProblem() {
			problems = append(problems, "group "+name+": "+g.Detail)
		}
	}
	return problems
}

// syncGroups copies the committed offsets of the source's groups for the given topics. topics must be sorted.
func (l *link) syncGroups(ctx context.Context, topics []string, o groupSyncOptions) (groupSync, error) {
	result := groupSync{states: map[string]GroupStatus{}}
	listed, err := l.listSourceGroups(ctx)
	if err != nil {
		return result, err
	}
	var groups []string
	for _, g := range listed {
		if !strings.EqualFold(g.GroupType, "share") {
			groups = append(groups, g.Group)
		} else if l.shareGroupReads(ctx, g.Group, topics) {
			result.states[g.Group] = GroupStatus{State: metadata.GroupNotCopied, Detail: "share group offsets are not copied"}
		}
	}
	// A failing source omits groups from its list, so only their coordinators can say that known ones are gone.
	for name, g := range l.state().Groups() {
		if _, isShare := result.states[name]; !isShare && g.State != metadata.GroupNotCopied {
			groups = append(groups, name)
		}
	}
	slices.Sort(groups)
	var first error
	for some := range slices.Chunk(slices.Compact(groups), maxGroupsPerRequest) {
		for name, g := range l.copyGroups(ctx, some, topics, o) {
			switch {
			case isAuthError(g.err):
				result.states[name] = GroupStatus{State: metadata.GroupNotCopied, Detail: describe(g.err)}
			case g.err != nil:
				first = cmp.Or(first, fmt.Errorf("group %s: %w", name, g.err))
			case g.state.State != "":
				result.states[name] = g.state
			}
		}
	}
	result.hidden, err = l.groupsAreHidden(ctx)
	return result, cmp.Or(first, err)
}

func (l *link) listSourceGroups(ctx context.Context) ([]kmsg.ListGroupsResponseGroup, error) {
	resp, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, l.source)
	return resp.Groups, cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
}

// groupsAreHidden reports whether ListGroups may omit groups. Without Describe on the cluster, ListGroups silently
// lists only the groups that the user may describe. DescribeAcls fails without Describe on the cluster, so it is used
// as the test.
func (l *link) groupsAreHidden(ctx context.Context) (bool, error) {
	resp, err := probeACLs().RequestWith(ctx, l.source)
	if err == nil && (resp.ErrorCode == 0 || resp.ErrorCode == kerr.SecurityDisabled.Code) {
		return false, nil
	}
	err = l.sourceOffsets(ctx, []string{probeGroup}, nil, false)[probeGroup].err
	if isAuthError(err) {
		return true, nil
	}
	return false, err
}

// shareGroupReads reports whether a share group has consumed, or may have consumed, any of the topics.
func (l *link) shareGroupReads(ctx context.Context, group string, topics []string) bool {
	r := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}}
	resp, err := r.RequestWith(ctx, l.source)
	return err != nil || len(resp.Groups) != 1 || resp.Groups[0].ErrorCode != 0 ||
		slices.ContainsFunc(resp.Groups[0].Topics, func(t kmsg.DescribeShareGroupOffsetsResponseGroupTopic) bool {
			return slices.Contains(topics, t.Topic)
		})
}

// copiedGroup is the result of copying one group's offsets.
type copiedGroup struct {
	groupView
	// readsOthers is set if the group has offsets in topics other than the requested ones.
	readsOthers bool
	// state is empty after an error, and if the group has nothing to do with the source's requested topics.
	state GroupStatus
	err   error
}

// copyGroups copies the groups' committed offsets for the given topics, and returns a result for each group.
func (l *link) copyGroups(ctx context.Context, groups, topics []string, o groupSyncOptions) map[string]*copiedGroup {
	all := l.sourceOffsets(ctx, groups, topics, o.stable)
	ranges, failures := l.mirroredRanges(ctx, all)
	for _, name := range mapkeys.Sorted(all) {
		g := all[name]
		g.ranges = ranges
		for tp := range g.source {
			g.err = cmp.Or(g.err, failures[tp])
		}
		switch {
		case g.err != nil:
		case len(g.source) > 0:
			if g.err = l.copyGroup(ctx, name, g, topics, o); g.err == nil {
				g.state = g.status()
			}
		case !g.readsOthers:
			g.state, g.err = l.deleteCopy(ctx, name)
		}
	}
	if len(topics) == len(l.Node.Image().MirrorTopics(l.Name)) {
		_ = l.recordCopies(ctx, all) // if this fails, the next sync stores the states
	}
	return all
}

func (l *link) copyGroup(ctx context.Context, name string, g *copiedGroup, topics []string, o groupSyncOptions) error {
	if err := l.releaseDeletedGroup(ctx, name); err != nil {
		return err
	}
	g.baseline, g.moved = l.state().Baseline(name)
	if g.moved && len(g.lateTopics()) == 0 {
		return nil
	}
	coordinator, local, err := l.localOffsets(ctx, name)
	if err != nil {
		return err
	}
	g.local = local
	if g.moved {
		return l.copyLateTopics(ctx, coordinator, name, g)
	}
	if len(g.exceedingTopics()) > 0 {
		if err := l.confirmRewind(ctx, name, g, topics, o); err != nil {
			return err
		}
	}
	if g.baseline, g.moved = l.state().Baseline(name); g.moved { // a client has just committed
		return nil
	}
	g.foreign = g.foreign || !l.state().Group(name).State.HoldsCopies()
	// Committing unchanged offsets shows whether the group has members here, before those offsets count as copies.
	err = commit(ctx, coordinator, name, g.offsetsToCommit(o.renew || g.foreign))
	if !hasSubscribers(err) {
		return err
	}
	if err := l.catchUpWithMoves(ctx); err != nil {
		return err
	}
	if g.baseline, g.moved = l.state().Baseline(name); g.moved { // a member has just joined
		return nil
	}

	// The members joined while the link wasn't copying groups, or before the source had the group. They may be left over
	// from a rehearsal, so only a further join moves the group, with the offsets that it has here.
	if !o.joining {
		g.foreign, g.inUse = true, true
		return nil
	}
	g.moved, g.baseline = true, groupView{source: local, ranges: g.ranges}.currentBaseline()
	if err := l.change(ctx, l.state().JoinGroup(name, g.baseline)); err != nil {
		return err
	}
	return l.copyLateTopics(ctx, coordinator, name, g)
}

// confirmRewind updates g, and this broker's metadata, to rule out the other causes of an offset that is higher here
// than at the source.
func (l *link) confirmRewind(ctx context.Context, name string, g *copiedGroup, topics []string,
	o groupSyncOptions) error {
	// Another broker may have copied newer offsets since the source's were read.
	again := l.sourceOffsets(ctx, []string{name}, topics, o.stable)[name]
	if again.err != nil {
		return again.err
	}
	maps.Copy(g.source, again.source)
	rewound := g.exceedingTopics()
	if len(rewound) == 0 {
		return nil
	}

	// The offsets may belong to a re-created topic whose mirror has not been stopped yet.
	originals, err := l.originalsOf(ctx, rewound)
	if err != nil {
		return err
	}
	maps.DeleteFunc(g.source, func(tp partition, _ committed) bool {
		_, exists := originals[tp.Topic]
		return !exists && slices.Contains(rewound, tp.Topic)
	})

	if g.foreign, err = l.hasLeftSource(ctx, g.groupView); err != nil {
		return err
	}
	return l.catchUpWithMoves(ctx)
}

// hasLeftSource reports whether the end offsets of a promotion show that a group's higher offsets aren't copies of what
// the source has now. Unlike a mirror, a promoted topic doesn't follow its source back.
func (l *link) hasLeftSource(ctx context.Context, v groupView) (bool, error) {
	topics, promoted := v.exceedingTopics(), map[partition]int32{}
	for tp := range v.source {
		if v.ranges[tp].sealed && slices.Contains(topics, tp.Topic) {
			promoted[tp] = -1
		}
	}
	if len(promoted) == 0 {
		return false, nil
	}

	sourceEnds := l.listSource(ctx, promoted, offsetspec.Latest)
	for tp := range promoted {
		end := v.ranges[tp].end
		usedHere := v.local[tp].offset > end // a copy is capped at the end
		// The source was restored from a backup, or has re-created a topic that has no ID.
		rolledBack := sourceEnds[tp].err == nil && sourceEnds[tp].offset < end
		if usedHere || rolledBack {
			return true, nil
		}
	}
	return false, firstError(sourceEnds, "at the source")
}

// originalsOf returns the source's topics of which the named topics are or were mirrors. It omits a topic that the
// source has deleted, re-created or hidden.
func (l *link) originalsOf(ctx context.Context, names []string) (map[string]sourceTopic, error) {
	topics, err := l.source.topics(ctx, names)
	for name, t := range topics {
		if kerr.IsRetriable(t.err) && !errors.Is(t.err, kerr.UnknownTopicOrPartition) {
			return nil, t.err
		}
		f, _ := l.Node.Image().MirrorTopic(name)
		if f.Link != l.Name || t.err != nil || wasRecreated(f, t) {
			delete(topics, name)
		}
	}
	return topics, err
}

// catchUpWithMoves updates this broker's metadata after it has read a group's local offsets. If a client has committed
// them, the group's move was recorded before that.
func (l *link) catchUpWithMoves(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return l.Node.CatchUp(ctx)
}

// hasSubscribers reports whether a commit was rejected because the group's members read one of its topics.
func hasSubscribers(err error) bool {
	return errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.RebalanceInProgress)
}

// copyLateTopics copies a moved group's offsets for the partitions that it has never used in this cluster, and adds
// them to its baseline.
func (l *link) copyLateTopics(ctx context.Context, coordinator localBroker, name string, g *copiedGroup) error {
	state := l.state()
	for _, topic := range g.lateTopics() {
		unused, mirrored := g.unusedOffsets(topic)
		if len(unused) == 0 || !mirrored {
			continue
		}
		err := commit(ctx, coordinator, name, unused)
		if hasSubscribers(err) {
			continue // the status reports a conflict
		}
		if err != nil {
			return err
		}

		sum := groupView{source: unused, ranges: g.ranges}.currentBaseline()[topic]
		if err := l.change(ctx, state.AddLateTopic(name, g.baseline, topic, sum)); err != nil {
			return err
		}
		g.baseline[topic] = sum
	}
	return nil
}

// sourceOffsets returns each group's committed offsets at the source for the given topics. topics must be sorted.
func (l *link) sourceOffsets(ctx context.Context, groups, topics []string, stable bool) map[string]*copiedGroup {
	r, all := kmsg.NewPtrOffsetFetchRequest(), make(map[string]*copiedGroup, len(groups))
	r.RequireStable = stable
	for _, name := range groups {
		g := kmsg.NewOffsetFetchRequestGroup()
		g.Group = name
		r.Groups, all[name] = append(r.Groups, g), &copiedGroup{err: errOmitted}
	}
	img := l.Node.Image()
	wanted := func(tp partition) bool {
		_, found := slices.BinarySearch(topics, tp.Topic)
		return found && img.Partition(tp.Topic, tp.Partition) != nil
	}
	for _, shard := range requestSharded(ctx, l.source, r) {
		if shard.Err != nil {
			failed := cmp.Or(shard.Req, kmsg.Request(r)).(*kmsg.OffsetFetchRequest)
			all[failed.Group] = &copiedGroup{err: shard.Err} // before OffsetFetch v8, each request covers one group
			for _, g := range failed.Groups {
				all[g.Group] = &copiedGroup{err: shard.Err}
			}
			continue
		}
		for _, g := range shard.Resp.(*kmsg.OffsetFetchResponse).Groups {
			result := &copiedGroup{}
			result.source, result.readsOthers, result.err = offsetsOf(g, wanted)
			all[g.Group] = result
		}
	}
	maps.DeleteFunc(all, func(name string, _ *copiedGroup) bool { return !slices.Contains(groups, name) })
	return all
}

// offsetsOf returns a group's offsets in the wanted partitions, and reports whether the group also has offsets in other
// partitions.
func offsetsOf(g kmsg.OffsetFetchResponseGroup, wanted func(partition) bool) (_ groupOffsets, others bool, err error) {
	offsets := groupOffsets{}
	if g.ErrorCode != kerr.GroupIDNotFound.Code {
		err = kerr.ErrorForCode(g.ErrorCode)
	}
	for _, t := range g.Topics {
		for _, p := range t.Partitions {
			switch tp := (partition{Topic: t.Topic, Partition: p.Partition}); {
			case !wanted(tp):
				others = true
			case p.ErrorCode != 0:
				err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
			case p.Offset >= 0:
				offsets[tp] = committed{p.Offset, p.Metadata}
			}
		}
	}
	return offsets, others, err
}

// mirroredRanges returns the mirrored offset range of each partition in which the groups have offsets, and the error
// for each partition whose range is unknown.
func (l *link) mirroredRanges(ctx context.Context, groups map[string]*copiedGroup) (
	ranges map[partition]mirroredRange, failures map[partition]error) {
	lowest := map[partition]int64{}
	for _, g := range groups {
		for tp, o := range g.source {
			if known, ok := lowest[tp]; !ok || o.offset < known {
				lowest[tp] = o.offset
			}
		}
	}
	img, growing := l.Node.Image(), map[partition]int32{}
	ranges, failures = map[partition]mirroredRange{}, map[partition]error{}
	for topic, numbers := range byTopic(lowest) {
		f, _ := img.MirrorTopic(topic)
		for _, n := range numbers {
			switch tp := (partition{Topic: topic, Partition: n}); {
			case f.State == metadata.Stopped:
			case f.State.IsMirror():
				growing[tp] = -1
			case int(n) < len(f.Ends):
				ranges[tp] = mirroredRange{end: f.Ends[n], sealed: true}
			}
		}
	}
	starts, ends := l.listLocal(ctx, growing, offsetspec.Earliest), l.listLocal(ctx, growing, offsetspec.Latest)
	unread := map[partition]int32{}
	for tp := range growing {
		ranges[tp] = mirroredRange{start: starts[tp].offset, end: ends[tp].offset}
		failures[tp] = cmp.Or(starts[tp].err, ends[tp].err)
		if lowest[tp] < starts[tp].offset {
			unread[tp] = -1
		}
	}
	for tp, start := range l.listSource(ctx, unread, offsetspec.Earliest) {
		r := ranges[tp]
		r.sourceStart = start.offset
		ranges[tp], failures[tp] = r, cmp.Or(failures[tp], start.err)
	}
	return ranges, failures
}

// localOffsets returns a group's coordinator and its committed offsets in this cluster.
func (s *Service) localOffsets(ctx context.Context, group string) (localBroker, groupOffsets, error) {
	id, err := s.Coordinator(ctx, metadata.ConsumerOffsetsTopic, group)
	coordinator := localBroker{s, id}
	if err != nil {
		return coordinator, nil, err
	}
	r, g := kmsg.NewPtrOffsetFetchRequest(), kmsg.NewOffsetFetchRequestGroup()
	g.Group = group
	r.Version, r.Groups = 8, []kmsg.OffsetFetchRequestGroup{g}
	resp, err := r.RequestWith(ctx, coordinator)
	if err != nil || len(resp.Groups) != 1 {
		return coordinator, nil, cmp.Or(err, errOmitted)
	}
	offsets, _, err := offsetsOf(resp.Groups[0], func(partition) bool { return true })
	return coordinator, offsets, err
}

// commit commits offsets as a non-member, which fails if a member subscribes to one of the topics. It sends no leader
// epoch, because a Java consumer that reads the source's epoch from a committed offset would wait until the local
// leader has at least that epoch.
func commit(ctx context.Context, coordinator localBroker, group string, offsets groupOffsets) error {
	if len(offsets) == 0 {
		return nil
	}
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Version, r.Group = 8, group
	r.Generation = groups.LinkGeneration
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
