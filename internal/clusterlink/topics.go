package clusterlink

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/mapkeys"
)

const (
	// maxTopicsPerRequest limits the topics in one DescribeConfigs request or metadata change. maxPartitionsPerWrite
	// limits the partitions in one metadata change.
	maxTopicsPerRequest, maxPartitionsPerWrite = 200, 5000
	// claimTimeout is how long a topic creation request waits while the link checks whether the topic exists at the
	// source.
	claimTimeout = 5 * time.Second
)

// The reasons why mirroring of a topic stops. nextTopicState and Resume compare stored reasons with these texts.
const (
	reasonRecreated  = "the topic was deleted and re-created at the source. Delete it here to mirror the new one"
	reasonDeleted    = "the topic was deleted at the source. Delete it here too, or keep it with promote --accept-loss"
	reasonDeselected = "the link no longer selects the topic. Delete it here, or keep it with promote --accept-loss"
)

// topicSync is the result of syncing topics.
type topicSync struct {
	// rejected holds, by topic, the reason why a selected topic has no mirror.
	rejected map[string]string
	// settings holds, by topic, how its configs differ from the source's.
	settings map[string]string
	// unmatched are the link's patterns that match no topic.
	unmatched []string
	// hidden describes the selected topics that ACLs hide from the link's user.
	hidden []string
	// absent are the selected topics that aren't here, and get no mirror in the link's stage.
	absent []string
	// skipped are the topics that aren't selected only because their names start with an underscore.
	skipped []string
}

func (s topicSync) settingsOf(topics []string) (differences []string) {
	for _, name := range topics {
		if s.settings[name] != "" {
			differences = append(differences, name+": "+s.settings[name])
		}
	}
	return differences
}

func (s topicSync) unmatchedPatterns() (differences []string) {
	for _, pattern := range s.unmatched {
		differences = append(differences, fmt.Sprintf("no topic that the link's user is authorized to "+
			"describe matches %q", pattern))
	}
	return append(differences, s.hidden...)
}

// syncTopics creates mirrors for the source's new topics, and updates the partition count, leader epochs and configs of
// all mirrors to match the source.
func (l *link) syncTopics(ctx context.Context) (topicSync, error) {
	m, err := l.source.metadata(ctx, nil, false)
	if err != nil {
		return topicSync{}, err
	}
	img := l.Node.Image()
	if isSelf(img, l.Name, m) {
		return topicSync{}, errSelf
	}
	followed := img.MirrorTopics(l.Name)
	for _, name := range followed {
		f, _ := img.MirrorTopic(name)
		t, listed := m.topics[name]
		state, reason := nextTopicState(f, t, listed, l.selection.has(name))
		if state == f.State && reason == f.Reason {
			continue
		}
		if err := l.moveTopic(ctx, img.LinkState(l.Name), name, state, reason); err != nil {
			return topicSync{}, err
		}
	}
	result, err := l.mirrorTopics(ctx, m.topics)
	if err == nil && len(result.absent) > 0 && l.runs(createMirrors) { // a new mirror has started the next wave
		result, err = l.mirrorTopics(ctx, m.topics)
	}
	if err != nil {
		return result, err
	}
	result.unmatched = l.selection.unmatched(append(mapkeys.Sorted(m.topics), followed...))
	if result.hidden, err = l.hiddenTopics(ctx, m.topics); err != nil {
		return result, err
	}
	result.skipped = slices.DeleteFunc(mapkeys.Sorted(m.topics), func(name string) bool {
		return m.topics[name].internal || !l.selection.skips(name)
	})
	for name, reason := range result.rejected {
		if l.state().Rejection(name) != reason {
			l.log.Warn("topic is not mirrored", "topic", name, "reason", reason)
		}
	}
	state := img.LinkState(l.Name)
	return result, l.change(ctx, state.ReachSource(l.source.knownBrokers()), state.RejectTopics(result.rejected),
		state.SetReport(metadata.ReportAbsent, "", nameList(result.absent)),
		state.SetReport(metadata.ReportSkipped, "", nameList(result.skipped)))
}

var errSelf = errors.New("the source is this cluster itself: it has the same cluster ID and the same topics")

// isSelf reports whether a source is this cluster. The cluster ID alone is not enough, because an imported or restored
// cluster has the same ID as the original.
func isSelf(img *metadata.Image, link string, m sourceMetadata) bool {
	for name, t := range m.topics {
		local := img.Topic(name)
		_, owner := img.MirrorState(name)
		if owner == link || local == nil {
			return false
		}
		if t.id != (metadata.TopicID{}) && t.id != local.ID {
			return false
		}
	}
	return m.clusterID == img.ClusterID
}

// nextTopicState returns the state and reason that a link's topic should have, given the source's list of topics. A
// topic that is not listed may just be hidden by an ACL; the mirrorManager finds out whether it was deleted.
func nextTopicState(f metadata.MirrorTopic, t sourceTopic, listed, selected bool) (metadata.MirrorState, string) {
	forcePromoted := f.State == metadata.Promoting && f.Promotion.Force
	if !f.State.IsMirror() || forcePromoted {
		return f.State, f.Reason
	}

	stopped := f.State == metadata.Stopped
	switch {
	case wasRecreated(f, t):
		return metadata.Stopped, reasonRecreated
	case !selected && !stopped:
		return metadata.Stopped, reasonDeselected
	case selected && stopped && f.Reason == reasonDeselected,
		selected && stopped && f.Reason == reasonDeleted && listed && t.id != metadata.TopicID{}:
		return metadata.Following, ""
	}
	return f.State, f.Reason
}

// wasRecreated reports whether a source topic has a different topic ID than the one that was mirrored.
func wasRecreated(f metadata.MirrorTopic, t sourceTopic) bool {
	none := metadata.TopicID{}
	return t.err == nil && t.id != none && f.SourceID != none && t.id != f.SourceID
}

// stopTopic stops mirroring a topic. The topic keeps its records.
func (l *link) stopTopic(ctx context.Context, topic, reason string) {
	if img := l.Node.Image(); isMirrored(img, topic) {
		// If this fails, the next refresh repeats it.
		_ = l.moveTopic(ctx, img.LinkState(l.Name), topic, metadata.Stopped, reason)
	}
}

// moveTopic stops or resumes a mirror.
func (l *link) moveTopic(ctx context.Context, from metadata.LinkState, topic string, to metadata.MirrorState,
	reason string) error {
	if to == metadata.Following {
		_, err := l.do(ctx, from.ResumeTopics(topic))
		return err
	}
	_, err := l.do(ctx, from.StopTopic(topic, reason))
	if err == nil {
		l.log.Warn("stopped mirroring topic", "topic", topic, "reason", reason)
	}
	return err
}

// mirrorTopics creates or updates the mirrors for those of the topics that the link selects.
func (l *link) mirrorTopics(ctx context.Context, topics map[string]sourceTopic) (topicSync, error) {
	img, rejected := l.Node.Image(), map[string]string{}
	createsAll, wave := runs(img, l.Link, createMirrors), l.completedWave(img)
	var names, absent []string
	for _, name := range mapkeys.Sorted(topics) {
		startsNextWave := wave.selection != nil && !wave.selects(name)
		creates := createsAll || startsNextWave
		switch _, link := img.MirrorState(name); {
		case topics[name].internal || !l.selection.has(name):
		case link == l.Name:
			if topics[name].err == nil && isMirrored(img, name) {
				names = append(names, name)
			}
		case name == schemasTopic && l.importsSchemas(img):
		case !creates && img.Topic(name) == nil:
			absent = append(absent, name)
		case !creates:
			// A conflict from before the promotion remains. A local topic that was created later is none.
			if reason := l.state().Rejection(name); reason != "" {
				rejected[name] = reason
			}
		case topics[name].err != nil:
			rejected[name] = describe(topics[name].err)
		case isOwnTopic(img, l.Name, name, topics[name]):
			rejected[name] = reasonSameTopic
		default:
			names = append(names, name)
		}
	}
	settings, differences := l.sourceSettings(ctx, img, names)
	var changed []metadata.SourceTopic
	for _, name := range names {
		t := metadata.SourceTopic{Name: name, ID: topics[name].id, LeaderEpochs: topics[name].epochs, Configs: settings[name]}
		if f, followed := img.MirrorTopic(name); followed && !wasRecreated(f, topics[name]) {
			// Keep the stored ID, even if the source has since been upgraded and has given the topic an ID.
			t.ID = f.SourceID
		}
		// If the source's configs are unknown, disable retention, so that the mirror deletes no records.
		if img.Topic(name) == nil && t.Configs == nil {
			t.Configs = map[string]string{"retention.ms": "-1", "retention.bytes": "-1", "cleanup.policy": "delete"}
		}
		if differs(img, l.Name, t) {
			changed = append(changed, t)
		}
	}
	failed, err := l.applyTopics(ctx, changed)
	maps.Copy(rejected, failed)
	return topicSync{rejected: rejected, settings: differences, absent: absent}, err
}

// differs reports whether the local topic has to be created or updated to match the source's.
func differs(img *metadata.Image, link string, t metadata.SourceTopic) bool {
	local := img.Topic(t.Name)
	if _, owner := img.MirrorState(t.Name); owner != link || local == nil || len(local.Partitions) < len(t.LeaderEpochs) {
		return true
	}
	for n, epoch := range t.LeaderEpochs {
		if epoch > local.Partitions[n].LeaderEpoch {
			return true
		}
	}
	return t.Configs != nil && len(metadata.ChangedSettings(img, t.Name, t.Configs)) > 0
}

// applyTopics sends topics to the controller, and returns the reason for each topic that the controller rejected.
func (l *link) applyTopics(ctx context.Context, topics []metadata.SourceTopic) (map[string]string, error) {
	rejected := map[string]string{}
	for len(topics) > 0 {
		n, partitions := 0, 0
		for ; n < min(len(topics), maxTopicsPerRequest); n++ {
			partitions += len(topics[n].LeaderEpochs)
			if n > 0 && partitions > maxPartitionsPerWrite {
				break
			}
		}
		result, err := l.do(ctx, metadata.FollowTopics{Link: l.Name, Topics: topics[:n]})
		if err != nil {
			return nil, err
		}
		for i, r := range result.([]*metadata.APIError) {
			if r != nil {
				rejected[topics[i].Name] = r.Message
			}
		}
		topics = topics[n:]
	}
	return rejected, nil
}

// ClaimTopics is called before topics are created in this cluster. It creates mirrors for the topics that a link
// selects and that exist at its source. It returns the names that may be used for local topics. If a link selects a
// name and its source cannot be queried, that name is not returned, because the topic may exist there. If autoCreate is
// set, a forwarding link auto-creates the topics at the source, so that writes to them can be forwarded.
func (s *Service) ClaimTopics(ctx context.Context, names []string, autoCreate bool) (free []string) {
	img := s.Node.Image()
	free = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return img.Topic(name) != nil })
	if len(free) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	for _, spec := range img.Links() {
		selected, _ := newSelection(spec)
		claimed := slices.DeleteFunc(slices.Clone(free), func(name string) bool {
			return !selected.has(name) || metadata.CheckTopicName(name) != nil
		})
		if len(claimed) == 0 || !runs(img, spec, dependOnSource) {
			continue
		}
		if l := s.runningLinks()[spec.Name]; l != nil && !l.knownUnreachable() {
			claimed = l.claim(ctx, claimed, autoCreate && spec.Forward)
		}
		free = slices.DeleteFunc(free, func(name string) bool { return slices.Contains(claimed, name) })
	}
	return free
}

// claim mirrors those of the topics that exist at the source, and returns the names that are reserved for the link.
func (l *link) claim(ctx context.Context, names []string, createAtSource bool) []string {
	m, err := l.source.metadata(ctx, names, createAtSource)
	if err != nil {
		return names
	}
	_, _ = l.mirrorTopics(ctx, m.topics) // the next sync reports any error
	return slices.DeleteFunc(names, func(name string) bool {
		err := m.topics[name].err
		return !createAtSource && (errors.Is(err, kerr.UnknownTopicOrPartition) || isAuthError(err))
	})
}
