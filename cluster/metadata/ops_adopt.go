package metadata

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
)

// AdoptedTopic is a topic that is imported from another broker's data directory (kbroker adopt). Its logs are already
// in this node's data directories.
type AdoptedTopic struct {
	Name string
	ID   TopicID
	// Configs are the topic-level config overrides.
	Configs map[string]string
	// LeaderEpochs holds the new leader epoch of each partition, which is higher than every epoch in its log.
	LeaderEpochs []int32
}

// AdoptTopics atomically registers imported topics whose partitions are all on this node. A topic that already exists
// with the same ID and partition count is left unchanged, so the operation can be repeated. The result is the number of
// topics created. If the operation is rejected, the error is an *APIError.
type AdoptTopics struct {
	Topics []AdoptedTopic
	// Expected are topics that aren't imported yet, but have committed offsets in the imported __consumer_offsets.
	Expected map[string]ExpectedTopic
	// NextProducerID is higher than every producer ID in the logs. New producer IDs are allocated starting at this value.
	NextProducerID int64
	// Incomplete is set if the import may lack records that its source had acknowledged. See Image.RecoveryID.
	Incomplete bool
}

// NeedsSync returns true: the logs are already in place, so their metadata must survive a power loss.
func (op AdoptTopics) NeedsSync() bool { return true }

// Decide returns the topics' records.
func (op AdoptTopics) Decide(img *Image, env Env) (Decision, error) {
	var d Decision
	if op.Incomplete {
		d.Records = append(d.Records, incompleteImportRecord(img))
	}
	added, total := 0, img.NumPartitions()
	names, collisions := map[string]bool{}, map[string]string{}
	for _, t := range op.Topics {
		known, r := t.check(img)
		if r == nil && names[t.Name] {
			r = NewAPIError(kerr.InvalidRequest, "Topic '%s' is listed twice.", t.Name)
		}
		if key, ok := collisionKey(t.Name); ok && r == nil {
			if other, taken := collisions[key]; taken {
				r = NewAPIError(kerr.InvalidTopicException, "Topic '%s' collides with topic '%s', which is also being imported.",
					t.Name,
					other)
			}
			collisions[key] = t.Name
		}
		names[t.Name] = true
		total += len(t.LeaderEpochs)
		if r == nil && !known && total > MaxPartitionsPerCluster {
			r = NewAPIError(kerr.InvalidPartitions, "The cluster would have %d partitions; the limit is %d.", total,
				MaxPartitionsPerCluster)
		}
		if r != nil {
			return Decision{}, r
		}
		if known {
			total -= len(t.LeaderEpochs)
			continue
		}
		added++
		d.Records = append(d.Records, t.records(env.NodeID)...)
		if _, expected := img.ExpectedTopic(t.Name); expected {
			d.Records = append(d.Records, removeExpectedTopic(t.Name))
		}
	}
	if len(op.Expected) > 0 {
		if n := img.numOf(resourceExpectedTopic) + len(op.Expected); n > maxExpectedTopics {
			return Decision{}, NewAPIError(kerr.PolicyViolation,
				"Consumer groups would have committed offsets for %d topics that are not imported; the limit is %d.",
				n, maxExpectedTopics)
		}
		for _, name := range mapkeys.Sorted(op.Expected) {
			if img.Topic(name) == nil && !names[name] {
				d.Records = append(d.Records, expectTopic(name, op.Expected[name]))
			}
		}
	}
	if op.NextProducerID > img.NextProducerID {
		d.Records = append(d.Records, ProducerIDsRecord{Next: op.NextProducerID})
	}
	d.Result = added
	return d, nil
}

// check reports whether the topic was already imported. It returns an error if the topic can't be imported.
func (t AdoptedTopic) check(img *Image) (known bool, r *APIError) {
	if t.Name == ClusterMetadataTopic {
		return false, NewAPIError(kerr.InvalidRequest, "%s is the metadata log and cannot be imported as a topic.", t.Name)
	}
	if r := CheckTopicName(t.Name); r != nil {
		return false, r
	}
	if r := checkTopicConfigs(t.Configs); r != nil {
		return false, &APIError{Kafka: r.Kafka, Message: "Topic '" + t.Name + "': " + r.Message}
	}
	if len(t.LeaderEpochs) == 0 {
		return false, NewAPIError(kerr.InvalidPartitions, "Topic '%s' has no partitions.", t.Name)
	}
	if is := img.Topic(t.Name); is != nil {
		switch {
		case is.ID != t.ID:
			return false, NewAPIError(kerr.TopicAlreadyExists, "Topic '%s' already exists, with another id.", t.Name)
		case len(is.Partitions) != len(t.LeaderEpochs):
			return false, NewAPIError(kerr.TopicAlreadyExists, "Topic '%s' already exists, with %d partitions instead of %d.",
				t.Name, len(is.Partitions), len(t.LeaderEpochs))
		}
		return true, nil
	}
	if other := img.TopicByID(t.ID); other != nil {
		return false, NewAPIError(kerr.TopicAlreadyExists, "Topic '%s' has the id of the topic '%s', which already exists.",
			t.Name,
			other.Name)
	}
	if other := img.collidingTopic(t.Name); other != "" {
		return false, NewAPIError(kerr.InvalidTopicException, "Topic '%s' collides with existing topic: %s", t.Name, other)
	}
	return false, nil
}

func (t AdoptedTopic) records(node int32) []Record {
	records := []Record{TopicRecord{Name: t.Name, ID: t.ID}}
	for _, key := range mapkeys.Sorted(t.Configs) {
		value := t.Configs[key]
		records = append(records, ConfigRecord{Resource: ConfigResource{Type: ResourceTopic, Name: t.Name}, Key: key,
			Value: &value})
	}
	on := []int32{node}
	for n, epoch := range t.LeaderEpochs {
		records = append(records, PartitionRecord{TopicID: t.ID, Partition: int32(n), PartitionInfo: PartitionInfo{
			Replicas: slices.Clone(on), ISR: slices.Clone(on), Leader: node, LeaderEpoch: epoch,
		}})
	}
	return records
}
