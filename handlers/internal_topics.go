package handlers

import (
	"context"
	"errors"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/twmb/franz-go/pkg/kerr"
)

// ensureInternalTopic returns the internal topic of a coordinator, and creates it if necessary. By the time it returns,
// the new topic's partitions on this broker are open.
func (h *Handlers) ensureInternalTopic(ctx context.Context, name string) (*metadata.TopicInfo, error) {
	if t := h.Metadata.Image().Topic(name); t != nil {
		return t, nil
	}
	h.internalTopicMu.Lock()
	defer h.internalTopicMu.Unlock()
	img := h.Metadata.Image()
	if t := img.Topic(name); t != nil {
		return t, nil
	}
	result, err := h.Metadata.Do(ctx, metadata.CreateTopics{Topics: []metadata.NewTopic{h.newTopic(name, img)}})
	if err != nil {
		return nil, err
	}
	created := result.([]metadata.CreatedTopic)[0]
	h.logCreated(created, "for a coordinator")
	if r := created.Err; r != nil && !errors.Is(r, kerr.TopicAlreadyExists) {
		return nil, r
	}
	t := h.Metadata.Image().Topic(name)
	if t == nil {
		return nil, kerr.UnknownTopicOrPartition // the topic was deleted right after its creation
	}
	return t, nil
}

// SeedTopic creates a topic that is configured to exist at startup. It does nothing if the topic already exists.
func (h *Handlers) SeedTopic(ctx context.Context, seed config.SeedTopic) error {
	img := h.Metadata.Image()
	if img.Topic(seed.Name) != nil {
		return nil
	}
	t := h.newTopic(seed.Name, img)
	if seed.Partitions > 0 {
		t.Partitions = seed.Partitions
	}
	if seed.Replicas > 0 {
		t.ReplicationFactor = seed.Replicas
	}
	if seed.Cleanup != "" {
		t.Configs = append(t.Configs, metadata.ConfigValue{Key: "cleanup.policy", Value: &seed.Cleanup})
	}
	result, err := h.Metadata.Do(ctx, metadata.CreateTopics{Topics: []metadata.NewTopic{t}})
	if err != nil {
		return err
	}
	created := result.([]metadata.CreatedTopic)[0]
	if created.Err != nil {
		return created.Err
	}
	h.logCreated(created, "at startup")
	return nil
}
