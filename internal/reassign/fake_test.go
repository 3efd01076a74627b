package reassign

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/interbroker"
)

// fakeCluster has one topic, "t". Its reassignments complete when the run sleeps.
type fakeCluster struct {
	brokers    map[int32]bool // whether each is running
	racks      map[int32]*string
	voters     []int32
	partitions []*fakePartition
	// configs has the settings by "TYPE NAME KEY".
	configs map[string]string
	// before is called before each request. An error is returned in place of the response.
	before func(kmsg.Request) error
	// budgets holds the brokers' disk limits. other is the size of their logs outside the topic.
	budgets, other map[int32]int64
	// editDirs may change the data directories that a broker reports.
	editDirs func(broker int32, resp *kmsg.DescribeLogDirsResponse)
	// hidden is a topic that Metadata responses omit. It has one partition, whose only replica is on broker hiddenOn.
	hidden   string
	hiddenOn int32
	// unthrottled counts the copies that were started without a throttle.
	unthrottled int
	out         strings.Builder
}

type fakePartition struct {
	replicas, target []int32 // target is nil unless a reassignment is in progress
	leader           int32
	bytes            int64
}

// newFakeCluster returns running brokers with IDs from 1. The partitions are on the first three.
func newFakeCluster(brokers int32, partitions int) *fakeCluster {
	f := &fakeCluster{brokers: map[int32]bool{}, voters: []int32{1, 2, 3}, configs: map[string]string{},
		budgets: map[int32]int64{}, other: map[int32]int64{}, before: func(kmsg.Request) error { return nil }}
	for id := range brokers {
		f.brokers[id+1] = true
	}
	for range partitions {
		f.partitions = append(f.partitions, &fakePartition{replicas: []int32{1, 2, 3}, leader: 1})
	}
	return f
}

func (f *fakeCluster) run() *run {
	r := newRun(Options{Send: f.send, Throttle: 1000, Out: &f.out})
	r.CountPartitions = func(context.Context) (int, error) { return len(f.partitions) + min(len(f.hidden), 1), nil }
	r.sleep = func(context.Context, time.Duration) bool {
		f.advance()
		return true
	}
	return r
}

func (f *fakeCluster) advance() {
	for _, p := range f.partitions {
		if p.target != nil && !slices.ContainsFunc(p.target, func(id int32) bool { return !f.brokers[id] }) {
			p.replicas, p.target = p.target, nil
			if !slices.Contains(p.replicas, p.leader) {
				p.leader = p.replicas[len(p.replicas)-1]
			}
		}
	}
	f.voters = slices.Sorted(maps.Keys(f.brokers))[:3]
}

// loads returns "ID:REPLICAS/LEADERS" for each broker that has a replica.
func (f *fakeCluster) loads() string {
	replicas, leaders := map[int32]int{}, map[int32]int{}
	for _, p := range f.partitions {
		leaders[p.leader]++
		for _, id := range p.all() {
			replicas[id]++
		}
	}
	var loads []string
	for _, id := range slices.Sorted(maps.Keys(replicas)) {
		loads = append(loads, fmt.Sprintf("%d:%d/%d", id, replicas[id], leaders[id]))
	}
	return strings.Join(loads, " ")
}

func (p *fakePartition) all() []int32 { return slices.Concat(p.target, without(p.replicas, p.target)) }

func configKey(kind kmsg.ConfigResourceType, name, key string) string {
	return kind.String() + " " + name + " " + key
}

func cordonOf(broker int32) string {
	return configKey(kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(broker)), cordonKey)
}

func (f *fakeCluster) send(_ context.Context, broker int32, request kmsg.Request) (kmsg.Response, error) {
	if err := f.before(request); err != nil {
		return nil, err
	}
	if broker != AnyBroker && !f.brokers[broker] {
		return nil, errors.New("connection refused")
	}
	response := request.ResponseKind()
	f.read(broker, request, response)
	f.change(request, response)
	return response, nil
}

func (f *fakeCluster) read(broker int32, request kmsg.Request, response kmsg.Response) {
	switch resp := response.(type) {
	case *kmsg.DescribeClusterResponse:
		for id, up := range f.brokers {
			resp.Brokers = append(resp.Brokers, kmsg.DescribeClusterResponseBroker{NodeID: id, IsFenced: !up,
				Rack: f.racks[id]})
		}
	case *kmsg.ListPartitionReassignmentsResponse:
		t := kmsg.ListPartitionReassignmentsResponseTopic{Topic: "t"}
		for n, p := range f.partitions {
			if p.target != nil {
				t.Partitions = append(t.Partitions, kmsg.ListPartitionReassignmentsResponseTopicPartition{Partition: int32(n),
					Replicas: p.all(), AddingReplicas: without(p.target, p.replicas),
					RemovingReplicas: without(p.replicas, p.target)})
			}
		}
		resp.Topics = append(resp.Topics, t)
	case *kmsg.MetadataResponse:
		t := kmsg.MetadataResponseTopic{Topic: new("t")}
		for n, p := range f.partitions {
			t.Partitions = append(t.Partitions, kmsg.MetadataResponseTopicPartition{Partition: int32(n), Leader: p.leader,
				Replicas: p.all(), ISR: p.replicas})
		}
		resp.Topics = append(resp.Topics, t)
	case *kmsg.DescribeLogDirsResponse:
		resp.Dirs = []kmsg.DescribeLogDirsResponseDir{{IsCordoned: f.configs[cordonOf(broker)] != "", Topics: f.logs(broker)}}
		interbroker.SetDiskLimit(resp, f.budgets[broker])
		if f.editDirs != nil {
			f.editDirs(broker, resp)
		}
	case *kmsg.DescribeConfigsResponse:
		for _, r := range request.(*kmsg.DescribeConfigsRequest).Resources {
			row := kmsg.DescribeConfigsResponseResource{ResourceName: r.ResourceName}
			for _, key := range r.ConfigNames {
				if value, set := f.configs[configKey(r.ResourceType, r.ResourceName, key)]; set {
					row.Configs = append(row.Configs, kmsg.DescribeConfigsResponseResourceConfig{Name: key, Value: &value,
						Source: kmsg.ConfigSourceDynamicTopicConfig})
				}
			}
			resp.Resources = append(resp.Resources, row)
		}
	case *kmsg.CreateTopicsResponse:
		resp.Topics = []kmsg.CreateTopicsResponseTopic{{ReplicationFactor: 3,
			Configs: []kmsg.CreateTopicsResponseTopicConfig{{Name: minISRKey, Value: new("1")}}}}
	case *kmsg.DescribeQuorumResponse:
		var p kmsg.DescribeQuorumResponseTopicPartition
		for _, id := range f.voters {
			p.CurrentVoters = append(p.CurrentVoters, kmsg.DescribeQuorumResponseTopicPartitionReplicaState{ReplicaID: id})
		}
		for _, id := range without(slices.Collect(maps.Keys(f.brokers)), f.voters) {
			p.Observers = append(p.Observers, kmsg.DescribeQuorumResponseTopicPartitionReplicaState{ReplicaID: id})
		}
		resp.Topics = []kmsg.DescribeQuorumResponseTopic{{Partitions: []kmsg.DescribeQuorumResponseTopicPartition{p}}}
	}
}

// logs lists a broker's replicas. Those that a reassignment is adding are still empty.
func (f *fakeCluster) logs(broker int32) []kmsg.DescribeLogDirsResponseDirTopic {
	type row = kmsg.DescribeLogDirsResponseDirTopicPartition
	topics := []kmsg.DescribeLogDirsResponseDirTopic{{Topic: "t",
		Partitions: []row{{IsFuture: true, Size: f.other[broker]}}}}
	for n, p := range f.partitions {
		if slices.Contains(p.replicas, broker) {
			topics[0].Partitions = append(topics[0].Partitions, row{Partition: int32(n), Size: p.bytes})
		}
	}
	if f.hidden != "" && broker == f.hiddenOn {
		topics = append(topics, kmsg.DescribeLogDirsResponseDirTopic{Topic: f.hidden, Partitions: make([]row, 1)})
	}
	return topics
}

func (f *fakeCluster) change(request kmsg.Request, response kmsg.Response) {
	switch req := request.(type) {
	case *kmsg.IncrementalAlterConfigsRequest:
		for _, r := range req.Resources {
			for _, c := range r.Configs {
				key := configKey(r.ResourceType, r.ResourceName, c.Name)
				delete(f.configs, key)
				if c.Value != nil {
					f.configs[key] = *c.Value
				}
			}
		}
	case *kmsg.AlterPartitionAssignmentsRequest:
		list := strings.Split(f.configs[configKey(kmsg.ConfigResourceTypeTopic, "t", followerListKey)], ",")
		rate := f.configs[configKey(kmsg.ConfigResourceTypeBroker, "", followerRateKey)]
		for _, row := range req.Topics[0].Partitions {
			p := f.partitions[row.Partition]
			p.target = row.Replicas
			for _, id := range without(p.target, p.replicas) {
				if rate == "" || list[0] != "*" && !slices.Contains(list, fmt.Sprintf("%d:%d", row.Partition, id)) {
					f.unthrottled++
				}
			}
		}
	case *kmsg.ElectLeadersRequest:
		for _, n := range req.Topics[0].Partitions {
			f.partitions[n].leader = f.partitions[n].replicas[0]
		}
	case *kmsg.UnregisterBrokerRequest:
		if f.configs[cordonOf(req.BrokerID)] != "" && strings.Contains(" "+f.loads(), fmt.Sprintf(" %d:", req.BrokerID)) {
			response.(*kmsg.UnregisterBrokerResponse).ErrorCode = kerr.PolicyViolation.Code
			return
		}
		delete(f.brokers, req.BrokerID)
		delete(f.configs, cordonOf(req.BrokerID))
	}
}

// spread runs Spread for the topics whose names have a prefix.
func (f *fakeCluster) spread(ctx context.Context, prefix string) error {
	s := &spreader{run: f.run()}
	s.Topics = func(name string) bool { return strings.HasPrefix(name, prefix) }
	return s.spread(ctx)
}
