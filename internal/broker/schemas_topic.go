package broker

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/broker/status"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/registry"
)

// strayRecordsInterval is how often a broker looks for records in the other partitions of the schemas topic, if the
// topic has several.
const strayRecordsInterval = time.Second

var _ status.RegistrySource = statusSource{}

// SchemasTopicWarnings implements status.RegistrySource.
func (s statusSource) SchemasTopicWarnings(ctx context.Context) []registry.TopicWarning {
	live := s.b.live()
	if live == nil || !s.b.cfg.Registry.On {
		return nil
	}
	img := live.node.Image()
	found, elsewhere := live.findStrayRecords(img)
	return live.schemasTopicWarnings(img, found || live.anyHasRecords(ctx, elsewhere))
}

// SharedSchemaIDs implements status.RegistrySource.
func (s statusSource) SharedSchemaIDs(ctx context.Context) (_ registry.TopicWarning, found bool) {
	live := s.b.live()
	if live == nil || !s.b.cfg.Registry.On {
		return registry.TopicWarning{}, false
	}
	img := live.node.Image()
	if p := img.Partition(s.b.registry.topic, 0); p == nil || p.Leader < 0 { // an offline partition is a problem already
		return registry.TopicWarning{}, false
	}
	shared := s.b.registry.service.SharedIDs(ctx)
	if len(shared) == 0 {
		return registry.TopicWarning{}, false
	}
	return live.schemasTopicState(img).ExplainSharedIDs(shared), true
}

func (s *state) schemasTopicWarnings(img *metadata.Image, hasStrayRecords bool) []registry.TopicWarning {
	if img.Topic(s.broker.cfg.Registry.Topic) == nil {
		return nil
	}
	t := s.schemasTopicState(img)
	t.HasStrayRecords = hasStrayRecords
	return t.Warnings()
}

func (s *state) schemasTopicState(img *metadata.Image) registry.TopicState {
	cfg, name := s.broker.cfg, s.broker.cfg.Registry.Topic
	t := registry.TopicState{Name: name,
		CleanupPolicy: img.Layers(cfg.Static, cfg.NodeID, name).List(config.Topic, "cleanup.policy")}
	if mirror, link := img.MirrorState(name); mirror.IsMirror() {
		t.MirroredBy = link
	}
	return t
}

// findStrayRecords reports whether this broker leads a partition of the schemas topic, other than 0, that has records.
// If not, it also returns those partitions that it doesn't lead.
func (s *state) findStrayRecords(img *metadata.Image) (found bool, elsewhere []httpapi.PartitionID) {
	t := img.Topic(s.broker.cfg.Registry.Topic)
	for i := int32(1); t != nil && int(i) < len(t.Partitions); i++ {
		p, err := s.node.Partition(t.Name, i)
		if err != nil || p.Serving() != nil {
			elsewhere = append(elsewhere, httpapi.PartitionID{Topic: t.Name, Partition: i})
		} else if start, end, _ := p.OffsetsNoSync(); start < end {
			return true, nil
		}
	}
	return false, elsewhere
}

// anyHasRecords asks the leaders of other brokers' partitions, and reports whether one has confirmed before ctx ends
// that its partition has records.
func (s *state) anyHasRecords(ctx context.Context, partitions []httpapi.PartitionID) bool {
	if len(partitions) == 0 {
		return false
	}
	confirmed := make(chan bool, 1)
	go func() {
		ends := s.remoteEndOffsets(partitions)
		starts := s.remoteLogStarts(slices.Collect(maps.Keys(ends)))
		confirmed <- slices.ContainsFunc(partitions, func(id httpapi.PartitionID) bool {
			start, known := starts[id]
			return known && start < ends[id]
		})
	}()
	select {
	case found := <-confirmed:
		return found
	case <-ctx.Done():
		return false
	}
}

// startSchemasTopicWarnings keeps the schemas topic's policy stored, and logs each warning about the topic when it
// begins to apply. Records in the wrong partition are logged by that partition's leader.
func (s *state) startSchemasTopicWarnings() {
	if !s.broker.cfg.Registry.On {
		return
	}
	ctx := s.handlers.Context
	s.running.Go(func() error {
		var logged []registry.TopicWarning
		for {
			img := s.node.Image()
			s.storeSchemasTopicPolicy(ctx, img)
			found, _ := s.findStrayRecords(img)
			warnings := s.schemasTopicWarnings(img, found)
			for _, w := range warnings {
				if !slices.Contains(logged, w) {
					s.broker.log.Warn("the schema registry can lose schemas and assign their IDs again", "cause", w.Cause,
						"remedy", w.Remedy)
				}
			}
			logged = warnings

			if !s.awaitSchemasTopicChange(ctx, img) {
				return nil
			}
		}
	})
}

// storeSchemasTopicPolicy makes the compaction that this broker implies a config of the topic. It then also holds on
// brokers without a registry, and in backups. A failure is retried when the metadata changes.
func (s *state) storeSchemasTopicPolicy(ctx context.Context, img *metadata.Image) {
	cfg := s.broker.cfg
	if img.Topic(cfg.Registry.Topic) == nil || !img.ImpliesCompaction(cfg.Static, cfg.Registry.Topic) {
		return
	}
	if err := registry.SetCleanupPolicy(ctx, s.node, cfg.Registry.Topic); err != nil {
		s.broker.log.Debug("cannot store the cleanup policy of the schemas topic", "error", err)
	}
}

// awaitSchemasTopicChange waits until the warnings may differ from those for an image. It returns false if the broker
// stops.
func (s *state) awaitSchemasTopicChange(ctx context.Context, seen *metadata.Image) bool {
	if t := seen.Topic(s.broker.cfg.Registry.Topic); t != nil && len(t.Partitions) > 1 {
		return wake.Sleep(ctx, strayRecordsInterval)
	}
	return s.node.AwaitImage(ctx, func(img *metadata.Image) bool { return img != seen }) == nil
}
