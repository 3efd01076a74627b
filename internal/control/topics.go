package control

import (
	"context"
	"encoding/base64"
	"errors"
	"maps"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/control/rest"
)

func (c *Control) topicRoutes() []rest.Route {
	return []rest.Route{
		rest.Call("GET", "/topics", "Lists the topics with their offsets.", c.ListTopics),
		rest.Call("POST", "/topics", "Creates topics with configs and records. Existing topics are left unchanged.",
			c.CreateTopics),
		rest.Call("GET", "/topics/{topic}", "Describes a topic.", c.showTopic),
		rest.Call("DELETE", "/topics/{topic}", "Deletes a topic.", c.DeleteTopic),
		rest.Call("POST", "/topics/{topic}/empty", "Deletes a topic's records. Offsets are not reset.", c.EmptyTopic),
		rest.Call("POST", "/topics/{topic}/compact",
			"Compacts a topic with cleanup.policy=compact, keeping the latest record of each key.", c.CompactTopic),
		rest.Call("POST", "/topics/{topic}/retain",
			"Applies a topic's retention.ms and retention.bytes now, instead of at the broker's next periodic check.", c.RetainTopic),
		rest.Call("POST", "/topics/{topic}/roll", "Starts a new log segment in each partition of a topic.", c.RollTopic),
	}
}

// Topic describes a topic.
type Topic struct {
	Name       string            `json:"name"`
	ID         string            `json:"id"`
	Config     map[string]string `json:"config,omitempty" jsonschema:"the topic's config overrides"`
	Partitions []Partition       `json:"partitions"`
}

// Partition is a partition of a topic.
type Partition struct {
	Partition int32   `json:"partition"`
	Leader    int32   `json:"leader" jsonschema:"node ID of the leader; -1 if there is none"`
	Replicas  []int32 `json:"replicas"`
	InSync    []int32 `json:"inSync"`
	// StartOffset and EndOffset are -1 if no broker in this process leads the partition.
	StartOffset int64 `json:"startOffset" jsonschema:"the log start offset; -1 if unknown"`
	EndOffset   int64 `json:"endOffset" jsonschema:"the offset of the next record; -1 if unknown"`
}

// TopicFilter selects topics.
type TopicFilter struct {
	Internal bool `json:"internal,omitempty" jsonschema:"lists Kafka's internal topics too"`
}

// ListTopics lists the topics, ordered by name.
func (c *Control) ListTopics(_ context.Context, f TopicFilter) ([]Topic, error) {
	brokers, all := c.cfg.Brokers(), []Topic{}
	if len(brokers) == 0 {
		return all, nil
	}
	img := withLatestMetadata(brokers).Node().Image()
	for _, name := range img.TopicNames() {
		if f.Internal || !metadata.IsInternalTopic(name) {
			all = append(all, describeTopic(brokers, img, img.Topic(name)))
		}
	}
	return all, nil
}

func describeTopic(brokers []Broker, img *metadata.Image, t *metadata.TopicInfo) Topic {
	d := Topic{Name: t.Name, ID: base64.RawURLEncoding.EncodeToString(t.ID[:]),
		Partitions: make([]Partition, len(t.Partitions)),
		Config:     maps.Clone(img.Configs(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: t.Name}))}
	for i, info := range t.Partitions {
		d.Partitions[i] = Partition{Partition: int32(i), Leader: info.Leader, Replicas: info.Replicas, InSync: info.ISR,
			StartOffset: -1, EndOffset: -1}
		if p, err := leaderOf(brokers, t.Name, int32(i)); err == nil {
			d.Partitions[i].StartOffset, d.Partitions[i].EndOffset, _ = p.Offsets()
		}
	}
	return d
}

// TopicName identifies a topic.
type TopicName struct {
	Topic string `json:"topic"`
}

// showTopic describes a topic.
func (c *Control) showTopic(_ context.Context, n TopicName) (Topic, error) {
	brokers, img, err := c.view()
	if err != nil {
		return Topic{}, err
	}
	t, err := topicNamed(img, n.Topic)
	if err != nil {
		return Topic{}, err
	}
	return describeTopic(brokers, img, t), nil
}

// NewTopic is a topic to create.
type NewTopic struct {
	Name       string            `json:"name"`
	Partitions int32             `json:"partitions,omitempty" jsonschema:"number of partitions; by default the broker's num.partitions"`
	Replicas   int16             `json:"replicas,omitempty" jsonschema:"replication factor; by default the broker's default.replication.factor"`
	Config     map[string]string `json:"config,omitempty" jsonschema:"topic configs such as cleanup.policy"`
	Records    []NewRecord       `json:"records,omitempty" jsonschema:"records to produce, unless the topic already exists"`
}

// Definition returns a topic in the form that the controller takes.
func Definition(t NewTopic) metadata.NewTopic {
	n := metadata.NewTopic{Name: t.Name, Partitions: orDefault(t.Partitions), ReplicationFactor: orDefault(t.Replicas),
		ClampReplicas: t.Replicas == 0}
	for _, name := range slices.Sorted(maps.Keys(t.Config)) {
		value := t.Config[name]
		n.Configs = append(n.Configs, metadata.ConfigValue{Key: name, Value: &value})
	}
	return n
}

// CreateTopics creates topics and produces their records. If any step fails, the new topics are not kept. An existing
// topic is left unchanged and gets no records.
func (c *Control) CreateTopics(ctx context.Context, topics []NewTopic) ([]Topic, error) {
	b, err := c.latestBroker()
	if err != nil {
		return nil, err
	}
	created := metadata.CreateTopics{ValidateOnly: true}
	for _, t := range topics {
		if b.Node().Image().Topic(t.Name) != nil {
			continue
		}
		for i := range t.Records {
			if err := t.Records[i].check(); err != nil {
				return nil, err
			}
		}
		created.Topics = append(created.Topics, Definition(keepingExports(b, t, inputsOf(t.Records))))
	}
	fresh := map[string]bool{}
	for _, created.ValidateOnly = range []bool{true, false} {
		if len(created.Topics) == 0 {
			break
		}
		result, err := b.Node().Do(ctx, created)
		if err != nil {
			return nil, problemFor("failed to create the topics", err)
		}
		for _, t := range result.([]metadata.CreatedTopic) {
			switch r := t.Err; {
			case r == nil:
				fresh[t.Name] = !created.ValidateOnly
			case !errors.Is(r, kerr.TopicAlreadyExists):
				return nil, problemFor("topic "+t.Name+" can't be created", r)
			}
		}
	}
	for _, t := range topics {
		if fresh[t.Name] && len(t.Records) > 0 {
			if _, err := c.Produce(ctx, Production{Topic: t.Name, Records: t.Records}); err != nil {
				c.deleteNewTopics(context.WithoutCancel(ctx), fresh)
				return nil, err
			}
		}
	}
	c.awaitMetadata(ctx, b.Node().Image().Index)
	all := []Topic{}
	for _, t := range topics {
		d, err := c.showTopic(ctx, TopicName{t.Name})
		if err != nil {
			return nil, err
		}
		all = append(all, d)
	}
	return all, nil
}

// deleteNewTopics deletes newly created topics after their records could not be produced. Otherwise a retry would find
// that the topics exist, and would not produce their records.
func (c *Control) deleteNewTopics(ctx context.Context, fresh map[string]bool) {
	for name, created := range fresh {
		if created {
			_, _ = c.DeleteTopic(ctx, TopicName{name})
		}
	}
}

// orDefault converts 0 to Kafka's -1, which means the broker's default.
func orDefault[N int16 | int32](n N) N {
	if n == 0 {
		return -1
	}
	return n
}

// DeleteTopic deletes a topic, if it exists. Its name can be reused immediately.
func (c *Control) DeleteTopic(ctx context.Context, n TopicName) (rest.Nothing, error) {
	b, err := c.latestBroker()
	if err != nil {
		return rest.Nothing{}, err
	}
	result, err := c.changesBy(ctx).Do(ctx, b.Node(), metadata.DeleteTopics{Topics: []metadata.TopicRef{{Name: &n.Topic}}})
	if err != nil {
		return rest.Nothing{}, problemFor("topic "+n.Topic+" can't be deleted", err)
	}
	for _, t := range result.([]metadata.DeletedTopic) {
		if t.Err != nil && !errors.Is(t.Err, kerr.UnknownTopicOrPartition) {
			return rest.Nothing{}, problemFor("topic "+n.Topic+" can't be deleted", t.Err)
		}
	}
	return rest.Nothing{}, nil
}

// EmptyTopic removes all records of a topic.
func (c *Control) EmptyTopic(ctx context.Context, n TopicName) (Topic, error) {
	t, err := c.showTopic(ctx, n)
	if err != nil {
		return Topic{}, err
	}
	c.warnings.BeforeDeletion(n.Topic)
	var deletions errgroup.Group
	deletions.SetLimit(replica.MaxConcurrentDeletions)
	for _, info := range t.Partitions {
		deletions.Go(func() error {
			return c.onLeader(ctx, n.Topic, info.Partition, func(p *replica.Partition) error {
				deleted, err := p.DeleteRecords(-1)
				if deleted.Advanced {
					c.changesBy(ctx).RecordsDeleted(n.Topic, info.Partition, deleted.Before)
				}
				return problemFor("topic "+n.Topic+" can't be emptied", err)
			})
		})
	}
	if err := deletions.Wait(); err != nil {
		return Topic{}, err
	}
	return c.showTopic(ctx, n)
}

// Upkeep is the result of running compaction, retention or a segment roll on a topic.
type Upkeep struct {
	Removed int64 `json:"removed" jsonschema:"number of records removed"`
	Topic   Topic `json:"topic"`
}

// CompactTopic compacts a topic.
func (c *Control) CompactTopic(ctx context.Context, n TopicName) (Upkeep, error) {
	brokers, _, err := c.view()
	if err != nil {
		return Upkeep{}, err
	}
	if p, err := leaderOf(brokers, n.Topic, 0); err == nil {
		if l, err := p.Log(); err == nil && !l.Config().Compact {
			return Upkeep{}, &rest.Problem{Status: http.StatusConflict,
				Text: "topic " + n.Topic + " isn't compacted: its cleanup.policy is delete"}
		}
	}
	return c.runMaintenance(ctx, n, func(node *cluster.Node) (cluster.RemovedRecords, error) {
		return node.CompactTopic(ctx, n.Topic)
	})
}

// RetainTopic applies retention to a topic.
func (c *Control) RetainTopic(ctx context.Context, n TopicName) (Upkeep, error) {
	return c.runMaintenance(ctx, n, func(node *cluster.Node) (cluster.RemovedRecords,
		error) {
		return node.RetainTopic(n.Topic)
	})
}

// RollTopic starts a new segment in each partition.
func (c *Control) RollTopic(ctx context.Context, n TopicName) (Topic, error) {
	u, err := c.runMaintenance(ctx, n, func(node *cluster.Node) (r cluster.RemovedRecords, err error) {
		return r, node.RollTopic(n.Topic)
	})
	return u.Topic, err
}

func (c *Control) runMaintenance(ctx context.Context, n TopicName,
	do func(*cluster.Node) (cluster.RemovedRecords, error)) (
	u Upkeep, err error) {
	t, err := c.showTopic(ctx, n)
	if err != nil {
		return u, err
	}
	// Wait until each partition has a leader, because only leaders count the removed records.
	for _, p := range t.Partitions {
		err := c.onLeader(ctx, t.Name, p.Partition, func(*replica.Partition) error { return nil })
		if err != nil && c.cfg.Operator != nil {
			return u, err
		}
	}
	for _, b := range c.cfg.Brokers() {
		removed, err := do(b.Node())
		if err != nil {
			return u, err
		}
		u.Removed += removed.Records
	}
	u.Topic, err = c.showTopic(ctx, n)
	return u, err
}
