package broker

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/share/deadletter"
	"github.com/twmb/franz-go/pkg/kerr"
)

// deadLetterTopics finds the dead-letter topics of share groups and appends to them (deadletter.Cluster).
type deadLetterTopics struct {
	s *state
	// peers is a dedicated client for dead letters, because these produce requests wait for the commit and would block
	// other requests.
	peers interbroker.Requester
}

// deadLetterTopic returns the name of a group's dead-letter topic, "" if it has none.
func deadLetterTopic(group config.Layers) string {
	return group.Effective(config.Group, "errors.deadletterqueue.topic.name")
}

// Topic implements deadletter.Cluster.
func (t deadLetterTopics) Topic(ctx context.Context, group string) (deadletter.Topic, error) {
	img := t.s.node.Image()
	l := img.GroupLayers(t.s.broker.cfg.Static, t.s.broker.cfg.NodeID, group)
	name := deadLetterTopic(l)
	prefix := l.Effective(config.Broker, "errors.deadletterqueue.topic.name.prefix")
	switch {
	case name == "":
		return deadletter.Topic{}, errors.New("the group no longer has a dead-letter topic configured")
	case strings.HasPrefix(name, "__"):
		return deadletter.Topic{}, fmt.Errorf("topic %s is internal, so it can't be a dead-letter topic", name)
	case !strings.HasPrefix(name, prefix):
		return deadletter.Topic{}, fmt.Errorf("the name of dead-letter topic %s doesn't start with %s "+
			"(errors.deadletterqueue.topic.name.prefix)", name, prefix)
	}
	if img.Topic(name) == nil {
		if !l.Bool(config.Broker, "errors.deadletterqueue.auto.create.topics.enable") {
			return deadletter.Topic{}, fmt.Errorf("dead-letter topic %s doesn't exist; create it, or set "+
				"errors.deadletterqueue.auto.create.topics.enable=true", name)
		}
		if err := t.create(ctx, name); err != nil {
			return deadletter.Topic{}, fmt.Errorf("failed to create dead-letter topic %s: %w", name, err)
		}
		img = t.s.node.Image()
	}
	topic, of := img.Topic(name), img.Layers(t.s.broker.cfg.Static, t.s.broker.cfg.NodeID, name)
	if topic == nil || !of.Bool(config.Topic, "errors.deadletterqueue.group.enable") {
		return deadletter.Topic{}, fmt.Errorf("topic %s is not enabled as a dead-letter topic; set "+
			"errors.deadletterqueue.group.enable=true on it", name)
	}
	return deadletter.Topic{Name: name, Partitions: int32(len(topic.Partitions)),
		MaxBatchBytes: of.Int(config.Topic, "max.message.bytes"),
		CopyRecords:   l.Bool(config.Group, "errors.deadletterqueue.copy.record.enable")}, nil
}

func (t deadLetterTopics) create(ctx context.Context, name string) error {
	enabled, createTime := "true", "CreateTime"
	result, err := t.s.node.Do(ctx, metadata.CreateTopics{Topics: []metadata.NewTopic{{Name: name, Partitions: -1,
		ReplicationFactor: -1, ClampReplicas: t.s.broker.cfg.ClampReplicas, Configs: []metadata.ConfigValue{
			{Key: "errors.deadletterqueue.group.enable", Value: &enabled},
			{Key: "message.timestamp.type", Value: &createTime},
		}}}})
	if err != nil {
		return err
	}
	for _, row := range result.([]metadata.CreatedTopic) {
		if row.Err != nil && row.Err.Kafka != kerr.TopicAlreadyExists {
			return row.Err
		}
	}
	return nil
}

// TopicName implements deadletter.Cluster.
func (t deadLetterTopics) TopicName(id [16]byte) string {
	if topic := t.s.node.Image().TopicByID(id); topic != nil {
		return topic.Name
	}
	return base64.RawURLEncoding.EncodeToString(id[:])
}

// Append implements deadletter.Cluster.
func (t deadLetterTopics) Append(ctx context.Context, topic string, partition int32, raw []byte) error {
	return markRetriable(t.s.appendOnLeader(ctx, t.peers, topic, partition, raw))
}

// markRetriable marks an error as retriable if it was caused by a leader change.
func markRetriable(err error) error {
	if errors.Is(err, replica.ErrNotLeader) || errors.Is(err, kerr.NotLeaderForPartition) ||
		errors.Is(err, replica.ErrNotEnoughReplicas) || errors.Is(err, kerr.NotEnoughReplicas) ||
		errors.Is(err, errLeaderUnavailable) {
		return errors.Join(deadletter.ErrTryAgain, err)
	}
	return err
}
