package control

import (
	"context"
	"maps"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// declareTopics creates missing topics. For an existing topic, it adds any missing partitions and sets the declared
// configs.
func (c *Control) declareTopics(ctx context.Context, topics []NewTopic) error {
	if len(topics) == 0 {
		return nil
	}
	existing, err := c.CreateTopics(ctx, topics)
	if err != nil {
		return err
	}
	b, err := c.latestBroker()
	if err != nil {
		return err
	}
	for i, t := range topics {
		if err := addPartitions(ctx, b, t, existing[i]); err != nil {
			return problemFor("failed to add partitions to topic "+t.Name, err)
		}
		if err := setConfigs(ctx, b, t, existing[i]); err != nil {
			return problemFor("failed to set the configs of topic "+t.Name, err)
		}
	}
	return nil
}

func addPartitions(ctx context.Context, b Broker, want NewTopic, has Topic) error {
	if int(want.Partitions) <= len(has.Partitions) {
		return nil
	}
	result, err := b.Node().Do(ctx,
		metadata.CreatePartitions{Topics: []metadata.MorePartitions{{Topic: want.Name, Total: want.Partitions}}})
	if err != nil {
		return err
	}
	if rejected := result.([]metadata.GrownTopic)[0].Err; rejected != nil {
		return rejected
	}
	return nil
}

func setConfigs(ctx context.Context, b Broker, want NewTopic, has Topic) error {
	change := metadata.ConfigAlteration{Resource: metadata.ConfigResource{Type: metadata.ResourceTopic, Name: want.Name}}
	for _, key := range slices.Sorted(maps.Keys(want.Config)) {
		if value := want.Config[key]; has.Config[key] != value {
			change.Changes = append(change.Changes, metadata.ConfigChange{Key: key, Op: metadata.ConfigSet, Value: &value})
		}
	}
	if len(change.Changes) == 0 {
		return nil
	}
	result, err := b.Node().Do(ctx, metadata.AlterConfigs{Incremental: true, NodeID: b.Node().NodeID(),
		Resources: []metadata.ConfigAlteration{change}})
	if err != nil {
		return err
	}
	if rejected := result.([]*metadata.APIError)[0]; rejected != nil {
		return rejected
	}
	return nil
}
