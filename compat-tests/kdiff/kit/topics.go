// Package kit holds the building blocks that cases share: set-up that is not itself compared, hand-built record
// batches, and requests with one topic and one partition. Set-up requests are unrecorded, and end the case if they
// fail.
package kit

import (
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
)

// Topic is a topic that exists.
type Topic struct {
	Name string
	ID   [16]byte
}

// NewTopic creates a topic, unrecorded, with configs written "key=value".
func NewTopic(t *diff.T, c *diff.Conn, name string, partitions int32, configs ...string) Topic {
	var topic Topic
	if !t.Has(kmsg.Produce, 13) { // before Kafka 4.1, segment.bytes had no minimum
		configs = slices.Clone(configs)
		for i := range configs {
			configs[i] = strings.TrimPrefix(configs[i], "internal.")
		}
	}
	t.Quiet(func() {
		resp := diff.Do(c, "create topic", 7, CreateTopic(t.Name(name), partitions, configs...))
		if len(resp.Topics) != 1 || resp.Topics[0].ErrorCode != 0 {
			t.Fail("set-up: cannot create a topic: %s", diff.ErrorName(resp.Topics[0].ErrorCode))
		}
		topic = Topic{Name: resp.Topics[0].Topic, ID: resp.Topics[0].TopicID}
		AwaitTopic(t, c, topic.Name)
	})
	return topic
}

// SettledTopic is NewTopic for cases whose group coordinator must know the topic immediately. Coordinators receive new
// metadata after the partitions do.
func SettledTopic(t *diff.T, c *diff.Conn, name string, partitions int32, configs ...string) Topic {
	topic := NewTopic(t, c, name, partitions, configs...)
	t.Settle(250 * time.Millisecond)
	return topic
}

// AwaitTopic waits until every partition of a topic has a leader and the leader
// knows: Kafka's metadata is a little ahead of its replica manager.
func AwaitTopic(t *diff.T, c *diff.Conn, name string) {
	timeout := 10 * time.Second
	if t.StoreDir() != "" { // Kafka starts its remote log metadata manager with the first tiered topic
		timeout = time.Minute
	}
	t.Until("topic ready", timeout, func() bool {
		partitions, ok := led(diff.Do(c, "metadata", 9, Metadata(name)))
		if !ok {
			return false
		}
		for p := range partitions {
			resp := diff.Do(c, "latest", 5, ListOffsets(Topic{Name: name}, int32(p), -1))
			if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 || resp.Topics[0].Partitions[0].ErrorCode != 0 {
				return false
			}
		}
		return true
	})
}

// led counts the partitions of the one topic, if all of them have leaders.
func led(resp *kmsg.MetadataResponse) (partitions int, ok bool) {
	if len(resp.Topics) != 1 || resp.Topics[0].ErrorCode != 0 {
		return 0, false
	}
	for _, p := range resp.Topics[0].Partitions {
		if p.ErrorCode != 0 || p.Leader < 0 {
			return 0, false
		}
	}
	return len(resp.Topics[0].Partitions), len(resp.Topics[0].Partitions) > 0
}

// CreateTopic builds a request to create one topic with one replica.
func CreateTopic(name string, partitions int32, configs ...string) *kmsg.CreateTopicsRequest {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = 10000
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, partitions, 1
	for _, config := range configs {
		key, value, _ := strings.Cut(config, "=")
		c := kmsg.NewCreateTopicsRequestTopicConfig()
		c.Name, c.Value = key, &value
		topic.Configs = append(topic.Configs, c)
	}
	req.Topics = append(req.Topics, topic)
	return req
}

// DeleteTopic builds a request to delete topics by name, valid in every version.
func DeleteTopic(names ...string) *kmsg.DeleteTopicsRequest {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TimeoutMillis = 10000
	req.TopicNames = names
	for _, name := range names {
		topic := kmsg.NewDeleteTopicsRequestTopic()
		topic.Topic = &name
		req.Topics = append(req.Topics, topic)
	}
	return req
}

// Metadata builds a request for topics by name, without auto-creation. Without names it requests no topic.
func Metadata(names ...string) *kmsg.MetadataRequest {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	for _, name := range names {
		topic := kmsg.NewMetadataRequestTopic()
		topic.Topic = &name
		req.Topics = append(req.Topics, topic)
	}
	return req
}

// NodeID returns the id of the broker behind the connection. The request is unrecorded.
func NodeID(t *diff.T, c *diff.Conn) (id int32) {
	t.Quiet(func() {
		resp := diff.Do(c, "node id", 9, Metadata())
		if len(resp.Brokers) == 0 {
			t.Fail("set-up: metadata lists no broker")
		}
		id = resp.Brokers[0].NodeID
	})
	return id
}

// LeaderEpoch returns the leader epoch of a partition. The request is unrecorded.
func LeaderEpoch(t *diff.T, c *diff.Conn, topic Topic, partition int32) (epoch int32) {
	t.Quiet(func() {
		resp := diff.Do(c, "leader epoch", 9, Metadata(topic.Name))
		for _, tp := range resp.Topics {
			for _, p := range tp.Partitions {
				if p.Partition == partition {
					epoch = p.LeaderEpoch
				}
			}
		}
	})
	return epoch
}
