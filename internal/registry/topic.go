package registry

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster"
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

// writableTopic returns the topic, after creating it or making it compacted if needed. An existing topic may have
// another policy of its own, under which retention would delete the schemas.
func (r *Registry) writableTopic(ctx context.Context, b Broker) (*metadata.TopicInfo, error) {
	img := b.Node.Image()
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
	if was == cleanupPolicy {
		return t, nil
	}
	if err := SetCleanupPolicy(ctx, b.Node, b.Topic); err != nil {
		return nil, err
	}
	r.cfg.Logger.Warn("changed the cleanup policy of the schemas topic to compact so that retention cannot "+
		"delete schemas", "topic", b.Topic, "was", was)
	return t, nil
}

// SetCleanupPolicy sets cleanup.policy=compact on the schemas topic.
func SetCleanupPolicy(ctx context.Context, node *cluster.Node, topic string) error {
	result, err := node.Do(ctx, metadata.AlterConfigs{Incremental: true, NodeID: node.NodeID(),
		Resources: []metadata.ConfigAlteration{{Resource: metadata.ConfigResource{Type: topicResource, Name: topic},
			Changes: []metadata.ConfigChange{{Key: "cleanup.policy", Value: new(cleanupPolicy)}}}}})
	if err != nil {
		return err
	}
	if rejection := result.([]*metadata.APIError)[0]; rejection != nil {
		return fmt.Errorf("failed to set cleanup.policy=compact on the schemas topic: %w", rejection)
	}
	return nil
}
