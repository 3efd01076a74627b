package spread

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Ask sends a request, whose version must be set, to a broker and returns the answer.
type Ask func(ctx context.Context, r kmsg.Request) (kmsg.Response, error)

// requestMillis bounds how long the controller may take for a change.
const requestMillis = 30_000

const (
	minISRKey        = "min.insync.replicas"
	leaderListKey    = "leader.replication.throttled.replicas"
	followerListKey  = "follower.replication.throttled.replicas"
	leaderRateKey    = "leader.replication.throttled.rate"
	followerRateKey  = "follower.replication.throttled.rate"
	describedAtATime = 500
)

// kafkaError converts an error code and its message to an error; nil if there is none.
func kafkaError(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	if err != nil && message != nil && *message != "" {
		return fmt.Errorf("%s (%w)", *message, err)
	}
	return err
}

// newTopic holds the defaults for new topics.
type newTopic struct{ replicas, minISR int }

// askNewTopic finds these defaults: it asks a broker to validate a new topic, without creating it.
func (s *spreader) askNewTopic(ctx context.Context) (n newTopic, err error) {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version, req.ValidateOnly, req.TimeoutMillis = 7, true, requestMillis
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = "kbroker-cluster-spread-looks-what-a-new-topic-gets", 1, -1
	req.Topics = append(req.Topics, topic)
	resp, err := s.ask(ctx, req)
	if err != nil {
		return n, err
	}
	for _, row := range resp.(*kmsg.CreateTopicsResponse).Topics {
		if err := kafkaError(row.ErrorCode, row.ErrorMessage); err != nil {
			return n, fmt.Errorf("the cluster's defaults can't be had: %w", err)
		}
		n.replicas = int(row.ReplicationFactor)
		for _, c := range row.Configs {
			if c.Name == minISRKey && c.Value != nil {
				n.minISR, err = strconv.Atoi(strings.TrimSpace(*c.Value))
			}
		}
	}
	if err == nil && (n.replicas < 1 || n.minISR < 1) {
		err = errors.New("the broker doesn't say what a new topic gets")
	}
	return n, err
}

// state is the current state of the cluster.
type state struct {
	brokers    []broker
	partitions []Partition
	inSync     map[place]int
	internal   map[string]bool
	// moving holds the partitions whose replicas are being changed, with the replicas that are being added.
	moving map[place][]int32
}

// place identifies a partition.
type place struct {
	topic     string
	partition int32
}

func (p Partition) place() place { return place{p.Topic, p.Partition} }

func (s *spreader) look(ctx context.Context) (*state, error) {
	st := &state{inSync: map[place]int{}, internal: map[string]bool{}, moving: map[place][]int32{}}
	brokers := kmsg.NewPtrDescribeClusterRequest()
	brokers.Version, brokers.EndpointType, brokers.IncludeFencedBrokers = 2, 1, true
	resp, err := s.ask(ctx, brokers)
	if err != nil {
		return nil, err
	}
	for _, b := range resp.(*kmsg.DescribeClusterResponse).Brokers {
		broker := broker{ID: b.NodeID, Away: b.IsFenced}
		if b.Rack != nil {
			broker.Rack = *b.Rack
		}
		st.brokers = append(st.brokers, broker)
	}
	moves := kmsg.NewPtrListPartitionReassignmentsRequest()
	moves.TimeoutMillis = requestMillis
	if resp, err = s.ask(ctx, moves); err != nil {
		return nil, err
	}
	if err := kafkaError(resp.(*kmsg.ListPartitionReassignmentsResponse).ErrorCode,
		resp.(*kmsg.ListPartitionReassignmentsResponse).ErrorMessage); err != nil {
		return nil, err
	}
	for _, t := range resp.(*kmsg.ListPartitionReassignmentsResponse).Topics {
		for _, p := range t.Partitions {
			st.moving[place{t.Topic, p.Partition}] = p.AddingReplicas
		}
	}
	topics := kmsg.NewPtrMetadataRequest()
	topics.Version, topics.Topics = 12, nil // nil: all topics
	if resp, err = s.ask(ctx, topics); err != nil {
		return nil, err
	}
	for _, t := range resp.(*kmsg.MetadataResponse).Topics {
		if t.Topic == nil {
			continue
		}
		st.internal[*t.Topic] = t.IsInternal
		for _, p := range t.Partitions {
			at := Partition{Topic: *t.Topic, Partition: p.Partition, Replicas: p.Replicas}
			st.partitions = append(st.partitions, at)
			st.inSync[at.place()] = len(p.ISR)
		}
	}
	slices.SortFunc(st.partitions, func(a, b Partition) int {
		if a.Topic != b.Topic {
			return strings.Compare(a.Topic, b.Topic)
		}
		return int(a.Partition) - int(b.Partition)
	})
	return st, nil
}

// topicSetting is the value of a topic's setting. own says that it is set for the topic itself.
type topicSetting struct {
	value string
	own   bool
}

// settings returns the given settings of topics.
func (s *spreader) settings(ctx context.Context, topics []string, keys ...string) (map[string]map[string]topicSetting,
	error) {
	found := map[string]map[string]topicSetting{}
	for some := range slices.Chunk(topics, describedAtATime) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		req.Version = 4
		for _, name := range some {
			r := kmsg.NewDescribeConfigsRequestResource()
			r.ResourceType, r.ResourceName, r.ConfigNames = kmsg.ConfigResourceTypeTopic, name, keys
			req.Resources = append(req.Resources, r)
		}
		resp, err := s.ask(ctx, req)
		if err != nil {
			return nil, err
		}
		for _, r := range resp.(*kmsg.DescribeConfigsResponse).Resources {
			if r.ErrorCode != 0 { // the topic was deleted meanwhile
				continue
			}
			found[r.ResourceName] = map[string]topicSetting{}
			for _, c := range r.Configs {
				if c.Value != nil {
					found[r.ResourceName][c.Name] = topicSetting{*c.Value, c.Source == kmsg.ConfigSourceDynamicTopicConfig}
				}
			}
		}
	}
	return found, nil
}

// change is a new value for a setting. An empty value removes the setting.
type change struct {
	topic, key, value string // an empty topic means all brokers
}

func (s *spreader) set(ctx context.Context, changes ...change) error {
	if len(changes) == 0 {
		return nil
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Version = 1
	at := map[string]int{}
	for _, c := range changes {
		i, known := at[c.topic]
		if !known {
			r := kmsg.NewIncrementalAlterConfigsRequestResource()
			r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeTopic, c.topic
			if c.topic == "" {
				r.ResourceType = kmsg.ConfigResourceTypeBroker
			}
			i = len(req.Resources)
			at[c.topic], req.Resources = i, append(req.Resources, r)
		}
		row := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		row.Name, row.Op, row.Value = c.key, kmsg.IncrementalAlterConfigOpSet, &c.value
		if c.value == "" {
			row.Op, row.Value = kmsg.IncrementalAlterConfigOpDelete, nil
		}
		req.Resources[i].Configs = append(req.Resources[i].Configs, row)
	}
	resp, err := s.ask(ctx, req)
	if err != nil {
		return err
	}
	for _, r := range resp.(*kmsg.IncrementalAlterConfigsResponse).Resources {
		if err := kafkaError(r.ErrorCode, r.ErrorMessage); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
			// A topic that was deleted meanwhile is no error.
			return fmt.Errorf("the settings of %s can't be changed: %w", strings.TrimSpace("topic "+r.ResourceName), err)
		}
	}
	return nil
}

// begin starts to add replicas. refused holds the error for each partition that can't get any.
func (s *spreader) begin(ctx context.Context, moves []move) (refused map[place]error, err error) {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = requestMillis
	for _, m := range moves {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != m.Topic {
			t := kmsg.NewAlterPartitionAssignmentsRequestTopic()
			t.Topic = m.Topic
			req.Topics = append(req.Topics, t)
		}
		p := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
		p.Partition, p.Replicas = m.Partition.Partition, m.To
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	answer, err := s.ask(ctx, req)
	if err != nil {
		return nil, err
	}
	resp := answer.(*kmsg.AlterPartitionAssignmentsResponse)
	if err := kafkaError(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, err
	}
	refused = map[place]error{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := kafkaError(p.ErrorCode, p.ErrorMessage); err != nil {
				refused[place{t.Topic, p.Partition}] = err
			}
		}
	}
	return refused, nil
}
