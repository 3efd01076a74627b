package reassign

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/reassign/balance"
)

const (
	// requestTimeoutMillis is the TimeoutMillis field of requests that the controller handles.
	requestTimeoutMillis = 30_000
	// maxDescribedTopics is the maximum number of topics per DescribeConfigs request.
	maxDescribedTopics = 500
)

// kafkaError converts an error code and its message to an error. It returns nil for error code 0.
func kafkaError(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	if err != nil && message != nil && *message != "" {
		return fmt.Errorf("%s (%w)", *message, err)
	}
	return err
}

// state is a snapshot of the cluster.
type state struct {
	brokers []balance.Broker // sorted by ID
	fenced  []int32
	// addresses has the brokers' addresses on the listener that the command uses.
	addresses map[int32]string
	// partitions is sorted. A partition that is being reassigned is listed with its target replicas.
	partitions []balance.Partition
	details    map[partitionID]partitionDetail
	// internal maps every topic name to whether the topic is internal.
	internal map[string]bool
	// moving has the partitions that are being reassigned.
	moving map[partitionID]balance.Move
	// logs holds the log directories of the running brokers. describeLogs sets it.
	logs map[int32]brokerLogs
}

type partitionDetail struct {
	replicas []int32 // the target replicas, if the partition is being reassigned
	leader   int32
	inSync   int
}

type partitionID struct {
	topic     string
	partition int32
}

func (p partitionID) String() string { return fmt.Sprintf("%s-%d", p.topic, p.partition) }

func idOf(p balance.Partition) partitionID { return partitionID{p.Topic, p.Partition} }

func (st *state) registered(id int32) bool {
	return slices.ContainsFunc(st.brokers, func(b balance.Broker) bool { return b.ID == id })
}

// describe returns the state of the cluster, except for partition sizes and which brokers are cordoned. describeLogs
// adds that information.
func (r *run) describe(ctx context.Context) (*state, error) {
	st := &state{details: map[partitionID]partitionDetail{}, internal: map[string]bool{},
		moving: map[partitionID]balance.Move{}}
	for _, step := range []func(context.Context, *state) error{r.describeBrokers, r.listReassignments, r.describeTopics} {
		if err := step(ctx, st); err != nil {
			return nil, err
		}
	}
	return st, nil
}

func (r *run) describeBrokers(ctx context.Context, st *state) error {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.Version, req.EndpointType, req.IncludeFencedBrokers = 2, 1, true
	resp, err := send[*kmsg.DescribeClusterResponse](ctx, r, AnyBroker, req)
	if err != nil {
		return err
	}
	st.addresses = map[int32]string{}
	for _, b := range resp.Brokers {
		st.addresses[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
		broker := balance.Broker{ID: b.NodeID, Unavailable: b.IsFenced}
		if b.Rack != nil {
			broker.Rack = *b.Rack
		}
		st.brokers = append(st.brokers, broker)
		if b.IsFenced {
			st.fenced = append(st.fenced, b.NodeID)
		}
	}
	slices.SortFunc(st.brokers, func(a, b balance.Broker) int { return cmp.Compare(a.ID, b.ID) })
	slices.Sort(st.fenced)
	return kafkaError(resp.ErrorCode, resp.ErrorMessage)
}

func (r *run) listReassignments(ctx context.Context, st *state) error {
	req := kmsg.NewPtrListPartitionReassignmentsRequest()
	req.TimeoutMillis = requestTimeoutMillis
	resp, err := send[*kmsg.ListPartitionReassignmentsResponse](ctx, r, AnyBroker, req)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			from := balance.Partition{Topic: t.Topic, Partition: p.Partition, Replicas: without(p.Replicas, p.AddingReplicas)}
			st.moving[idOf(from)] = balance.Move{Partition: from, To: without(p.Replicas, p.RemovingReplicas)}
		}
	}
	return kafkaError(resp.ErrorCode, resp.ErrorMessage)
}

func (r *run) describeTopics(ctx context.Context, st *state) error {
	req := kmsg.NewPtrMetadataRequest()
	req.Version, req.Topics = 12, nil // null means all topics
	resp, err := send[*kmsg.MetadataResponse](ctx, r, AnyBroker, req)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		if t.Topic == nil {
			continue
		}
		if err := kafkaError(t.ErrorCode, nil); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
			return fmt.Errorf("cannot describe topic %s: %w", *t.Topic, err)
		}
		st.internal[*t.Topic] = t.IsInternal
		for _, row := range t.Partitions {
			p := balance.Partition{Topic: *t.Topic, Partition: row.Partition, Replicas: row.Replicas}
			if m, moving := st.moving[idOf(p)]; moving {
				p.Replicas = m.To
			}
			st.partitions = append(st.partitions, p)
			st.details[idOf(p)] = partitionDetail{p.Replicas, row.Leader, len(row.ISR)}
		}
	}
	slices.SortFunc(st.partitions, func(a, b balance.Partition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return nil
}

// describeLogs adds the sizes of the partitions to st, and marks cordoned brokers as unavailable.
func (r *run) describeLogs(ctx context.Context, st *state) error {
	largest := map[partitionID]int64{}
	st.logs = map[int32]brokerLogs{}
	for i, b := range st.brokers {
		if slices.Contains(st.fenced, b.ID) {
			continue
		}
		logs, err := r.describeLogDirs(ctx, b.ID)
		if err != nil {
			return err
		}
		st.logs[b.ID] = logs
		st.brokers[i].Unavailable = logs.cordoned
		for id, size := range logs.sizes {
			largest[id] = max(largest[id], size)
		}
	}
	for i, p := range st.partitions {
		st.partitions[i].Bytes = largest[idOf(p)]
		if m, moving := st.moving[idOf(p)]; moving {
			m.Bytes = largest[idOf(p)]
			st.moving[idOf(p)] = m
		}
	}
	return nil
}

// brokerLogs describes a broker's log directories.
type brokerLogs struct {
	// sizes holds the size of each replica. ACLs on topics don't hide any.
	sizes map[partitionID]int64
	// cordoned is true if all directories are cordoned.
	cordoned bool
	// spare is the result of spareBytes.
	spare *int64
	// dirs has the directory of each replica, and dirSpare the spare bytes of each directory whose size is known.
	dirs     map[partitionID]string
	dirSpare map[string]int64
}

// describeLogDirs describes a broker's log directories.
func (r *run) describeLogDirs(ctx context.Context, broker int32) (brokerLogs, error) {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Version, req.Topics = 5, nil
	resp, err := send[*kmsg.DescribeLogDirsResponse](ctx, r, broker, req)
	if err == nil {
		err = kafkaError(resp.ErrorCode, nil)
	}
	if err != nil {
		return brokerLogs{}, fmt.Errorf("cannot describe the log directories of broker %d: %w", broker, err)
	}
	logs := brokerLogs{sizes: map[partitionID]int64{}, cordoned: true, spare: spareBytes(resp),
		dirs: map[partitionID]string{}, dirSpare: map[string]int64{}}
	for _, dir := range resp.Dirs {
		logs.cordoned = logs.cordoned && (dir.IsCordoned || dir.ErrorCode != 0)
		if spare, known := spareInDir(dir); known {
			logs.dirSpare[dir.Dir] = spare
		}
		for _, t := range dir.Topics {
			for _, p := range t.Partitions {
				if !p.IsFuture {
					logs.sizes[partitionID{t.Topic, p.Partition}] = p.Size
					logs.dirs[partitionID{t.Topic, p.Partition}] = dir.Dir
				}
			}
		}
	}
	return logs, nil
}

// without returns the elements of ids that are not in others.
func without(ids, others []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return slices.Contains(others, id) })
}

// topicConfig is the value of a topic config. isOverride is true if the topic overrides the default.
type topicConfig struct {
	value      string
	isOverride bool
}

// topicConfigs returns the given configs of the topics.
func (r *run) topicConfigs(ctx context.Context, topics []string, keys ...string) (map[string]map[string]topicConfig,
	error) {
	found := map[string]map[string]topicConfig{}
	for some := range slices.Chunk(topics, maxDescribedTopics) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		req.Version = 4
		for _, name := range some {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name, ConfigNames: keys})
		}
		resp, err := send[*kmsg.DescribeConfigsResponse](ctx, r, AnyBroker, req)
		if err != nil {
			return nil, err
		}
		for _, t := range resp.Resources {
			if err := kafkaError(t.ErrorCode, t.ErrorMessage); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
				return nil, fmt.Errorf("cannot read the configuration of topic %s: %w", t.ResourceName, err)
			}
			found[t.ResourceName] = map[string]topicConfig{}
			for _, c := range t.Configs {
				if c.Value != nil {
					found[t.ResourceName][c.Name] = topicConfig{*c.Value, c.Source == kmsg.ConfigSourceDynamicTopicConfig}
				}
			}
		}
	}
	return found, nil
}

// change is a new value for a config. An empty value deletes the config.
type change struct {
	resource, key, value string
}

// alterConfigs alters topic or broker configs. For brokers, the resource name "" means the cluster-wide default. A
// topic that was deleted in the meantime is not an error.
func (r *run) alterConfigs(ctx context.Context, broker int32, kind kmsg.ConfigResourceType, changes ...change) error {
	if len(changes) == 0 {
		return nil
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Version = 1
	at := map[string]int{}
	for _, c := range changes {
		if _, known := at[c.resource]; !known {
			at[c.resource] = len(req.Resources)
			req.Resources = append(req.Resources,
				kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: c.resource})
		}
		row := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: c.key, Op: kmsg.IncrementalAlterConfigOpDelete}
		if c.value != "" {
			row.Op, row.Value = kmsg.IncrementalAlterConfigOpSet, &c.value
		}
		resource := &req.Resources[at[c.resource]]
		resource.Configs = append(resource.Configs, row)
	}
	resp, err := send[*kmsg.IncrementalAlterConfigsResponse](ctx, r, broker, req)
	if err != nil {
		return err
	}
	for _, row := range resp.Resources {
		if err := kafkaError(row.ErrorCode, row.ErrorMessage); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
			return fmt.Errorf("cannot change the configuration of %s %q: %w", kind, row.ResourceName, err)
		}
	}
	return nil
}

// reassign starts the moves. It returns the error of each partition that the controller rejects.
func (r *run) reassign(ctx context.Context, moves []balance.Move) (rejected map[partitionID]error, err error) {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = requestTimeoutMillis
	for _, m := range moves {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != m.Topic {
			req.Topics = append(req.Topics, kmsg.AlterPartitionAssignmentsRequestTopic{Topic: m.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions,
			kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: m.Partition.Partition, Replicas: m.To})
	}
	resp, err := send[*kmsg.AlterPartitionAssignmentsResponse](ctx, r, AnyBroker, req)
	if err != nil {
		return nil, err
	}
	rejected = map[partitionID]error{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := kafkaError(p.ErrorCode, p.ErrorMessage); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
				rejected[partitionID{t.Topic, p.Partition}] = err
			}
		}
	}
	return rejected, kafkaError(resp.ErrorCode, resp.ErrorMessage)
}

// electPreferred requests preferred leader elections. It ignores per-partition errors.
func (r *run) electPreferred(ctx context.Context, sorted []partitionID) error {
	if len(sorted) == 0 {
		return nil // an empty request would mean all partitions
	}
	req := kmsg.NewPtrElectLeadersRequest()
	req.Version, req.TimeoutMillis = 2, requestTimeoutMillis
	for _, id := range sorted {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != id.topic {
			req.Topics = append(req.Topics, kmsg.ElectLeadersRequestTopic{Topic: id.topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, id.partition)
	}
	resp, err := send[*kmsg.ElectLeadersResponse](ctx, r, AnyBroker, req)
	if err != nil {
		return err
	}
	return kafkaError(resp.ErrorCode, nil)
}
