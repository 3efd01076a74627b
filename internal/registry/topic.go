package registry

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/registry/catalog"
)

const (
	// replicas is the replication factor of the schemas topic, if there are enough brokers.
	replicas      = 3
	cleanupPolicy = "compact"
	topicResource = int8(kmsg.ConfigResourceTypeTopic)
	// canonicalFormHeader is the record header that marks a schema as being in kbroker's canonical form
	// (catalog.Record.OurForm). If the canonical form ever changes, the header's name must change too.
	canonicalFormHeader = "kbroker.form.2"
)

var errNoLeader = errors.New("the schemas topic has no leader")

// NewTopic returns the definition of a schemas topic. It applies whether the registry or a client's first use creates
// the topic.
func NewTopic(name string) metadata.NewTopic {
	return metadata.NewTopic{Name: name, Partitions: 1, ReplicationFactor: replicas, ClampReplicas: true,
		Configs: []metadata.ConfigValue{{Key: "cleanup.policy", Value: new(cleanupPolicy)}}}
}

// topic returns the schemas topic, or nil if it does not exist.
func (b Broker) topic(ctx context.Context) (*metadata.TopicInfo, error) {
	if t := b.Node.Image().Topic(b.Topic); t != nil || b.Call == nil {
		return t, nil
	}
	if err := b.Node.CatchUp(ctx); err != nil { // another broker may just have created it
		return nil, err
	}
	return b.Node.Image().Topic(b.Topic), nil
}

func (b Broker) leads(t *metadata.TopicInfo) bool {
	return t != nil && t.Partitions[0].Leader == b.Node.NodeID()
}

// writableTopic returns the topic, after creating it or making it compacted if needed. An existing topic may not be
// compacted if a user copied schemas into a topic with default configs. Retention would then delete the schemas.
func (r *Registry) writableTopic(ctx context.Context, b Broker) (*metadata.TopicInfo, error) {
	img, policy := b.Node.Image(), cleanupPolicy
	if img.Topic(b.Topic) == nil {
		result, err := b.Node.Do(ctx, metadata.CreateTopics{Topics: []metadata.NewTopic{NewTopic(b.Topic)}})
		if err != nil {
			return nil, err
		}
		switch created := result.([]metadata.CreatedTopic)[0]; {
		case created.Err == nil:
			r.cfg.Logger.Info("topic created", "how", "for the first schema", "topic", b.Topic, "replicas", created.Replicas)
		case created.Err.Kafka != kerr.TopicAlreadyExists:
			return nil, catalog.Errorf(catalog.StoreFailed, "Failed to create topic %s: %v", b.Topic, created.Err)
		}
		img = b.Node.Image()
	}
	t := img.Topic(b.Topic)
	if t == nil {
		return nil, errors.New("the schemas topic was deleted while the request was in progress")
	}
	was := img.Layers(b.Static, b.Node.NodeID(), b.Topic).Effective(config.Topic, "cleanup.policy")
	if was == policy {
		return t, nil
	}
	result, err := b.Node.Do(ctx, metadata.AlterConfigs{Incremental: true, NodeID: b.Node.NodeID(),
		Resources: []metadata.ConfigAlteration{{Resource: metadata.ConfigResource{Type: topicResource, Name: b.Topic},
			Changes: []metadata.ConfigChange{{Key: "cleanup.policy", Value: &policy}}}}})
	if err != nil {
		return nil, err
	}
	if rejection := result.([]*metadata.APIError)[0]; rejection != nil {
		return nil, fmt.Errorf("failed to set cleanup.policy=compact on the schemas topic: %w", rejection)
	}
	r.cfg.Logger.Warn("changed the cleanup policy of the schemas topic to compact so that retention cannot "+
		"delete schemas", "topic", b.Topic, "was", was)
	return t, nil
}
