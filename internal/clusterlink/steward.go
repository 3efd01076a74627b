package clusterlink

import (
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
	"github.com/kbroker/kbroker/internal/config"
)

const (
	// partNote, with a part's name, says how the last round went for it: wellDone, or what is wrong.
	partNote = "part/"
	wellDone = "ok"
	// refusedNote, with a topic's name, says why there is no copy of it.
	refusedNote = "refused/"

	// topicsAtATime and partitionsAtATime bound one request for settings, and one change of the metadata.
	topicsAtATime, partitionsAtATime = 200, 5000
)

// steward copies everything but records, while it is this broker's turn. Each part has its own outcome: a source that
// refuses one must not stop the others.
func (l *link) steward(ctx context.Context) {
	var due, committed time.Time
	var pause time.Duration
	for {
		news := l.news.Wait()
		if l.isSteward(l.Node.Image()) && !l.Ending && !time.Now().Before(due) {
			renew := time.Since(committed) > renewOffsets
			if l.round(ctx, renew) {
				pause, due = 0, time.Now().Add(l.interval())
				if renew {
					committed = time.Now()
				}
			} else {
				pause = longer(pause)
				due = time.Now().Add(min(pause, l.interval()))
			}
		}
		wait := time.Until(due)
		if wait <= 0 {
			wait = l.interval()
		}
		if !sleep(ctx, wait, news) {
			return
		}
	}
}

// round returns false if the topics have to be asked for again soon.
func (l *link) round(ctx context.Context, renewOffsets bool) bool {
	tell := func(part string, err error) {
		text := wellDone
		if err != nil {
			text = inWords(err)
		}
		if was, _ := l.Node.Image().LinkNote(l.Name, partNote+part); was != text && ctx.Err() == nil {
			if err != nil && !errors.Is(err, kerr.UnsupportedVersion) {
				l.log.Warn("a part of the link doesn't work", "part", part, "reason", text)
			}
			_ = l.note(ctx, map[string]string{partNote + part: text}) // the next round tries again
		}
	}
	settings, err := l.syncTopics(ctx)
	if err == nil {
		tell("settings", settings)
	}
	if tell("topics", err); err != nil {
		return false
	}
	if l.Groups {
		tell("groups", l.syncGroups(ctx, l.Node.Image().FollowedTopics(l.Name), renewOffsets))
	}
	if l.Rights {
		tell("acls", l.syncACLs(ctx))
		tell("quotas", l.syncQuotas(ctx))
		tell("users", l.syncUsers(ctx))
	}
	l.watchLateRecords(ctx)
	return true
}

// syncTopics makes copies of the source's new topics, and gives all their partitions, epochs and settings. settings
// says why some settings aren't known.
func (l *link) syncTopics(ctx context.Context) (settings, err error) {
	all, err := l.source.topics(ctx, nil)
	if err != nil {
		return nil, err
	}
	img := l.Node.Image()
	var names []string
	for name, t := range all {
		f, followed := img.Followed(name)
		switch {
		case t.err != nil || t.internal || !l.choice.has(name):
		case !followed || f.Link != l.Name:
			names = append(names, name)
		case f.State != metadata.Following && f.State != metadata.Promoting:
		case madeAnew(f, t) != "":
			l.stopTopic(ctx, name, madeAnew(f, t))
		default:
			names = append(names, name)
		}
	}
	slices.Sort(names)
	wanted, settings := l.settingsOf(ctx, img, names)
	var changed []metadata.SourceTopic
	for _, name := range names {
		t := metadata.SourceTopic{Name: name, ID: all[name].id, LeaderEpochs: all[name].epochs, Configs: wanted[name]}
		if img.Topic(name) == nil && t.Configs == nil { // nothing is removed for want of knowing better
			t.Configs = map[string]string{"retention.ms": "-1", "retention.bytes": "-1", "cleanup.policy": "delete"}
		}
		if differs(img, l.Name, t) {
			changed = append(changed, t)
		}
	}
	refused, err := l.followTopics(ctx, changed)
	if err != nil {
		return settings, err
	}
	notes, before := map[string]string{}, img.LinkNotes(l.Name, refusedNote)
	for name := range before {
		notes[refusedNote+name] = ""
	}
	for name, why := range refused {
		if notes[refusedNote+name] = why; before[name] != why {
			l.log.Warn("a topic isn't copied", "topic", name, "reason", why)
		}
	}
	return settings, l.note(ctx, notes)
}

// differs says whether the controller has anything to decide about a topic.
func differs(img *metadata.Image, link string, t metadata.SourceTopic) bool {
	has := img.Topic(t.Name)
	if _, of := img.FollowState(t.Name); of != link || has == nil || len(has.Partitions) < len(t.LeaderEpochs) {
		return true
	}
	for n, epoch := range t.LeaderEpochs {
		if epoch > has.Partitions[n].LeaderEpoch {
			return true
		}
	}
	return t.Configs != nil && len(metadata.ChangedSettings(img, t.Name, t.Configs)) > 0
}

// followTopics sends topics to the controller, and returns why it has refused some.
func (l *link) followTopics(ctx context.Context, topics []metadata.SourceTopic) (map[string]string, error) {
	refused := map[string]string{}
	for len(topics) > 0 {
		n, partitions := 1, len(topics[0].LeaderEpochs)
		for ; n < min(len(topics), topicsAtATime) && partitions+len(topics[n].LeaderEpochs) <= partitionsAtATime; n++ {
			partitions += len(topics[n].LeaderEpochs)
		}
		result, err := l.do(ctx, metadata.FollowTopics{Link: l.Name, Topics: topics[:n]})
		if err != nil {
			return nil, err
		}
		for i, r := range result.([]*metadata.Refusal) {
			if r != nil {
				refused[topics[i].Name] = r.Message
			}
		}
		topics = topics[n:]
	}
	return refused, nil
}

// settingsOf returns the settings that copies are to have. Topics whose settings the source doesn't tell are missing.
func (l *link) settingsOf(ctx context.Context, img *metadata.Image, topics []string) (map[string]map[string]string,
	error) {
	all, defaults := map[string]map[string]string{}, img.Layers(l.Static, l.Node.NodeID(), "")
	var first error
	for some := range slices.Chunk(topics, topicsAtATime) {
		r := kmsg.NewPtrDescribeConfigsRequest()
		for _, name := range some {
			r.Resources = append(r.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic,
				ResourceName: name})
		}
		resp, err := r.RequestWith(ctx, l.source)
		if err != nil {
			return all, err
		}
		for _, t := range resp.Resources {
			if err := kerr.ErrorForCode(t.ErrorCode); err == nil {
				all[t.ResourceName] = copiedSettings(t.Configs, defaults)
			} else if first == nil {
				first = fmt.Errorf("%s: %s", t.ResourceName, inWords(err))
			}
		}
	}
	return all, first
}

// decisive are the settings that say what a topic keeps and takes. Other sources than Kafka may call any value a
// default.
var decisive = []string{"cleanup.policy", "retention.ms", "retention.bytes", "max.message.bytes",
	"message.timestamp.type"}

// copiedSettings returns a topic's own settings, and those of the source's brokers that differ from this cluster's.
// Left out is what depends on the source's brokers and disks, and what has no meaning here.
func copiedSettings(entries []kmsg.DescribeConfigsResponseResourceConfig, defaults config.Layers) map[string]string {
	settings := map[string]string{}
	for _, e := range entries {
		k, known := config.Lookup(config.Topic, e.Name)
		if !known || e.Value == nil || k.Check(*e.Value) != nil || e.Name == metadata.MinInsyncReplicas ||
			strings.HasSuffix(e.Name, ".throttled.replicas") || strings.HasPrefix(e.Name, "remote.") ||
			strings.HasPrefix(e.Name, "local.retention.") {
			continue
		}
		chosen := e.Source != kmsg.ConfigSourceDefaultConfig || slices.Contains(decisive, e.Name)
		if e.Source == kmsg.ConfigSourceDynamicTopicConfig || chosen && *e.Value != defaults.Effective(config.Topic, e.Name) {
			settings[e.Name] = *e.Value
		}
	}
	return settings
}

const (
	// lateNote, with a topic's name, says what was written at the source after the promotion.
	lateNote = "late/"
	// lateWatch is how long after a promotion the source's ends are watched.
	lateWatch = time.Hour
)

// watchLateRecords tells of writers that have stayed behind.
func (l *link) watchLateRecords(ctx context.Context) {
	img, watched := l.Node.Image(), map[string]metadata.Followed{}
	for _, name := range img.FollowedTopics(l.Name) {
		f, _ := img.Followed(name)
		if f.State == metadata.Promoted && f.Promotion.Why == "" &&
			l.Node.WallMillis()-f.SealedMillis < lateWatch.Milliseconds() {
			watched[name] = f
		}
	}
	ends := listing{partitions: partitionsOf(img, slices.Collect(maps.Keys(watched))), timestamp: latest}.ask(ctx,
		l.source)
	notes := map[string]string{}
	for name, f := range watched {
		if late := lacking(name, f.Ends, ends); late != "" {
			if was, _ := img.LinkNote(l.Name, lateNote+name); was == "" {
				l.log.Warn("the source has records that came too late for the promotion", "topic", name, "offsets", late)
			}
			notes[lateNote+name] = late
		}
	}
	_ = l.note(ctx, notes) // the next round tries again
}

// partitionsNamed is how many partitions a text for people names.
const partitionsNamed = 8

// lacking names the source's offsets of a topic that come after the ends here; empty if there are none.
func lacking(topic string, here []int64, source map[partition]listed) string {
	var ranges []string
	total := int64(0)
	for n, end := range here {
		if s := source[partition{Topic: topic, Partition: int32(n)}]; s.err == nil && s.offset > end {
			total += s.offset - end
			ranges = append(ranges, fmt.Sprintf("partition %d: %d to %d", n, end, s.offset-1))
		}
	}
	if total == 0 {
		return ""
	}
	if len(ranges) > partitionsNamed {
		ranges = append(ranges[:partitionsNamed], "...")
	}
	return fmt.Sprintf("%d offsets are only at the source (%s)", total, strings.Join(ranges, ", "))
}
