package hosting

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage"
)

// configure applies changed configs to the hosted partitions (rule LOG-15 in docs/contributing/kafka-rules.md). It
// reports whether a log may have become due for compaction.
func (r *Replicas) configure(d metadata.Delta, img *metadata.Image) (mayCompact bool) {
	if d.ChangesBrokerSettings(r.nodeID) {
		r.cordon(img)
		for name, t := range r.topics.Load().All() {
			r.configureTopic(img, name, t)
		}
		return true
	}
	for _, resource := range d.Configs {
		name, affectsLogs := configuredTopic(img, resource)
		if t := r.topic(name); affectsLogs && t != nil {
			r.configureTopic(img, name, t)
			mayCompact = mayCompact || slices.ContainsFunc(t.partitions, hasRecordsToCompact)
		}
	}
	return mayCompact
}

// configuredTopic returns the topic whose logs depend on a resource: the topic itself, its losses, or its mirror state.
func configuredTopic(img *metadata.Image, resource metadata.ConfigResource) (name string, ok bool) {
	if t := img.TopicOfLosses(resource); t != nil {
		return t.Name, true
	}
	_, isMirrorState := metadata.MirrorTopicOf(resource)
	return resource.Name, resource.Type == metadata.ResourceTopic || isMirrorState
}

func hasRecordsToCompact(p *replica.Partition) bool {
	return p != nil && p.Cleanable() != nil && p.OpenedLog().Size() > 0
}

func (r *Replicas) configureTopic(img *metadata.Image, name string, t *hostedTopic) {
	layers := r.layers(img, name)
	minISR := metadata.MinInSyncReplicasOf(layers)
	settings := replica.LogSettings{
		Log:                  logConfig(img, name, layers),
		ProducerExpiryMillis: metadata.ProducerExpiryMillis(layers),
	}
	for i, p := range t.partitions {
		info := img.Partition(name, int32(i))
		if p == nil || info == nil {
			continue
		}
		settings.Losses = img.LogLosses(t.id, int32(i))
		p.Configure(new(settings))
		p.Update(info, minISR)
	}
}

// logConfig returns the log config of a topic. A mirror topic (one that a cluster link copies from another cluster) has
// no retention of its own: it follows the source topic's log start offset.
func logConfig(img *metadata.Image, topic string, layers config.Layers) storage.LogConfig {
	c := metadata.LogConfig(layers)
	if state, _ := img.MirrorState(topic); state.IsMirror() {
		c.RetentionMillis, c.RetentionBytes, c.Tiering = -1, -1, storage.TieringConfig{}
	}
	return c
}

// cordon applies cordoned.log.dirs, which lists the directories in which no new partitions may be placed.
func (r *Replicas) cordon(img *metadata.Image) {
	r.cfg.Manager.Cordon(r.layers(img, "").List(config.Broker, "cordoned.log.dirs"))
}
