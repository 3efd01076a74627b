package clusterlink

import (
	"context"
	"maps"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/offsetspec"
)

// lateTopicReason says why a topic that appeared at the source after the promotion is not copied.
func (l *link) lateTopicReason() string {
	return "it has records at the source, but was not part of the promotion. Copy it with another link " +
		"('kbroker follow start' with --topic and --no-acls), or exclude it" + l.exclusionsReminder()
}

// uncopiedTopics returns the selected topics whose records are only at the source, each with the reason.
func (l *link) uncopiedTopics(ctx context.Context) (map[string]string, error) {
	topics, err := l.source.topics(ctx, nil)
	if err != nil {
		return nil, err
	}
	img := l.Node.Image()
	wave := l.completedWave(img)
	maps.DeleteFunc(topics, func(name string, t sourceTopic) bool {
		selected := !t.internal && name != schemasTopic && l.selection.has(name)
		return !selected || l.isHere(img, name, t) || wave.covers(name, t)
	})

	partitions := sourcePartitions(topics)
	starts, ends := l.listSource(ctx, partitions, offsetspec.Earliest), l.listSource(ctx, partitions, offsetspec.Latest)
	maps.DeleteFunc(partitions, func(tp partition, _ int32) bool {
		return starts[tp].err == nil && ends[tp].err == nil && starts[tp].offset == ends[tp].offset
	})
	withRecords, reasons := byTopic(partitions), map[string]string{}
	for name, t := range topics {
		switch {
		case t.err == nil && withRecords[name] == nil:
		case wave.selects(name):
			reasons[name] = l.lateTopicReason()
		case l.state().Rejection(name) != "":
			reasons[name] = l.state().Rejection(name)
		case img.Topic(name) != nil:
			reasons[name] = "it has records at the source, and the topic of that name here is a different one"
		default:
			reasons[name] = "it has records at the source, and gets its mirror at the link's next sync"
		}
	}
	return reasons, nil
}

// isHere reports whether this cluster has a source's topic, through this link or in another way.
func (l *link) isHere(img *metadata.Image, name string, t sourceTopic) bool {
	f, linked := img.MirrorTopic(name)
	switch local := img.Topic(name); {
	case local == nil:
		return false
	case linked && f.Link == l.Name:
		return !wasRecreated(f, t)
	case linked && f.SourceID == t.id:
		return true
	default:
		return local.ID == t.id
	}
}

// lateTopics returns those of the uncopiedTopics that get no mirror, because the wave is complete.
func (l *link) lateTopics(ctx context.Context) (map[string]string, error) {
	if !isWaveComplete(l.Node.Image(), l.Link) {
		return nil, nil
	}
	reasons, err := l.uncopiedTopics(ctx)
	maps.DeleteFunc(reasons, func(_, reason string) bool { return reason != l.lateTopicReason() })
	return reasons, err
}
