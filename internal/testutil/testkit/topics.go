package testkit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// unreachableTimeout is how long a broker may take to respond before it counts as paused or cut off.
const unreachableTimeout = 5 * time.Second

// CreateTopic creates a topic, and waits until every broker that the client can reach has it. settings are topic
// configs as NAME=VALUE.
func CreateTopic(t testing.TB, cl *kgo.Client, name string, partitions int32, replicas int16, settings ...string) {
	t.Helper()
	awaitTopic(t, cl, create(t, cl, newTopic(name, partitions, replicas, settings)))
}

// CreateAssignedTopic is like CreateTopic, with the replicas of each partition. The first of them leads.
func CreateAssignedTopic(t testing.TB, cl *kgo.Client, name string, assignment [][]int32, settings ...string) {
	t.Helper()
	topic := newTopic(name, -1, -1, settings)
	for partition, replicas := range assignment {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment,
			kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(partition), Replicas: replicas})
	}
	awaitTopic(t, cl, create(t, cl, topic))
}

// CreateTopicWithoutWaiting is for tests of what clients see while only some brokers have a new topic (META-32).
func CreateTopicWithoutWaiting(t testing.TB, cl *kgo.Client, name string, partitions int32, replicas int16,
	settings ...string) {
	t.Helper()
	create(t, cl, newTopic(name, partitions, replicas, settings))
}

func newTopic(name string, partitions int32, replicas int16, settings []string) kmsg.CreateTopicsRequestTopic {
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: partitions, ReplicationFactor: replicas}
	values := map[string]*string{} // a later setting replaces an earlier one
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		values[key] = &value
	}
	for key, value := range values {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: value})
	}
	return topic
}

func create(t testing.TB, cl *kgo.Client, topic kmsg.CreateTopicsRequestTopic) kmsg.CreateTopicsResponseTopic {
	t.Helper()
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = append(request.Topics, topic)
	response, err := request.RequestWith(Within(t, clientTimeout), cl)
	Check(t, err)

	created := response.Topics[0]
	if err := kerr.ErrorForCode(created.ErrorCode); err != nil {
		t.Fatalf("creating topic %s: %v %s", topic.Topic, err, *cmp.Or(created.ErrorMessage, new("")))
	}
	return created
}

// awaitTopic waits until each broker has the topic or is unreachable. It lists the brokers for each attempt, because a
// broker that is cut off from the controller never gets the topic, but is fenced.
func awaitTopic(t testing.TB, cl *kgo.Client, created kmsg.CreateTopicsResponseTopic) {
	t.Helper()
	ctx := Within(t, clientTimeout)
	done := map[int32]bool{}
	Check(t, Retry(ctx, clientTimeout, func() error {
		listed, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, cl)
		if err != nil {
			return err
		}
		for _, b := range listed.Brokers {
			if done[b.NodeID] {
				continue
			}
			if err := checkTopic(ctx, cl.Broker(int(b.NodeID)), created); err != nil {
				return fmt.Errorf("topic %s on broker %d: %w", created.Topic, b.NodeID, err)
			}
			done[b.NodeID] = true
		}
		return nil
	}))
}

// checkTopic returns an error if a broker responds and doesn't have the topic.
func checkTopic(ctx context.Context, b *kgo.Broker, created kmsg.CreateTopicsResponseTopic) error {
	ctx, cancel := context.WithTimeout(ctx, unreachableTimeout)
	defer cancel()
	request := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &created.Topic}}}
	response, err := request.RequestWith(ctx, b)
	if err != nil { // the connection may date from before a restart
		response, err = request.RequestWith(ctx, b)
	}
	if err != nil {
		return nil // the broker is unreachable
	}

	topic := response.Topics[0]
	if err := kerr.ErrorForCode(topic.ErrorCode); err != nil {
		return err
	}
	var noID [16]byte // in old versions of either response
	if topic.TopicID != noID && created.TopicID != noID && topic.TopicID != created.TopicID {
		return errors.New("the broker still has a deleted topic of that name")
	}
	return nil
}
