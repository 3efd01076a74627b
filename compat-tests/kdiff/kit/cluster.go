package kit

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
)

// CreatePlaced builds a request to create one topic whose partitions have these replicas.
func CreatePlaced(name string, replicas [][]int32, configs ...string) *kmsg.CreateTopicsRequest {
	req := CreateTopic(name, -1, configs...)
	req.Topics[0].ReplicationFactor = -1
	for i, ids := range replicas {
		a := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
		a.Partition, a.Replicas = int32(i), ids
		req.Topics[0].ReplicaAssignment = append(req.Topics[0].ReplicaAssignment, a)
	}
	return req
}

// PlacedTopic is NewTopic in a cluster, with the replicas of each partition, the
// leader first.
func PlacedTopic(t *diff.T, name string, replicas [][]int32, configs ...string) Topic {
	var topic Topic
	t.Quiet(func() {
		resp := diff.Do(t.Dial(), "create topic", 7, CreatePlaced(t.Name(name), replicas, configs...))
		if len(resp.Topics) != 1 || resp.Topics[0].ErrorCode != 0 {
			t.Fail("set-up: cannot create a topic: %s", diff.ErrorName(resp.Topics[0].ErrorCode))
		}
		topic = Topic{Name: resp.Topics[0].Topic, ID: resp.Topics[0].TopicID}
		AwaitLeaders(t, topic.Name)
	})
	return topic
}

// AwaitLeaders waits until every running node names leaders for all partitions
// of a topic, and knows whether it is one.
func AwaitLeaders(t *diff.T, name string) {
	conns := map[int32]*diff.Conn{}
	for _, id := range t.Nodes() {
		conns[id] = t.DialNode(id)
	}
	t.Until("leaders known", 20*time.Second, func() bool {
		for id, c := range conns {
			if !knowsLeaders(c, id, name) {
				return false
			}
		}
		return true
	})
}

func knowsLeaders(c *diff.Conn, id int32, name string) bool {
	resp := diff.Do(c, "metadata", 9, Metadata(name))
	if _, ok := led(resp); !ok {
		return false
	}
	for _, p := range resp.Topics[0].Partitions {
		code := diff.Do(c, "latest", 5, ListOffsets(Topic{Name: name}, p.Partition, -1)).Topics[0].Partitions[0].ErrorCode
		want := int16(notLeader)
		if p.Leader == id {
			want = 0
		}
		if code != want {
			return false
		}
	}
	return true
}

const notLeader = 6

// AwaitReplicas waits until these nodes serve a partition's records up to an offset. Followers learn the high watermark
// from their next fetch.
func AwaitReplicas(t *diff.T, topic Topic, partition int32, end int64, nodes ...int32) {
	t.Quiet(func() {
		for _, id := range nodes {
			c := t.DialNode(id)
			t.Until("replica has it", 10*time.Second, func() bool {
				row := diff.Do(c, "fetch", 12, Fetch(topic, partition, 0)).Topics[0].Partitions[0]
				return row.ErrorCode == 0 && row.HighWatermark >= end
			})
		}
	})
}

// AwaitInSync waits until every running node knows that a partition has these
// replicas and no others, all in sync: what a reassignment leads to.
func AwaitInSync(t *diff.T, topic Topic, partition int32, replicas ...int32) {
	conns := make([]*diff.Conn, 0, len(t.Nodes()))
	for _, id := range t.Nodes() {
		conns = append(conns, t.DialNode(id))
	}
	t.Until("in sync", 30*time.Second, func() bool {
		return !slices.ContainsFunc(conns, func(c *diff.Conn) bool { return !inSync(c, topic, partition, replicas) })
	})
}

func inSync(c *diff.Conn, topic Topic, partition int32, replicas []int32) bool {
	for _, tp := range diff.Do(c, "metadata", 9, Metadata(topic.Name)).Topics {
		for _, p := range tp.Partitions {
			if p.Partition == partition {
				return slices.Equal(p.Replicas, replicas) && len(p.ISR) == len(replicas) && p.ErrorCode == 0
			}
		}
	}
	return false
}

// Reassign builds a request to reassign a partition. Without replicas, it cancels the reassignment in progress.
func Reassign(topic string, partition int32, replicas ...int32) *kmsg.AlterPartitionAssignmentsRequest {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = 5000
	tp := kmsg.NewAlterPartitionAssignmentsRequestTopic()
	tp.Topic = topic
	p := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
	p.Partition, p.Replicas = partition, replicas
	tp.Partitions = append(tp.Partitions, p)
	req.Topics = append(req.Topics, tp)
	return req
}

// Elect builds a request for leader elections in partitions of one topic.
func Elect(kind int8, topic string, partitions ...int32) *kmsg.ElectLeadersRequest {
	req := kmsg.NewPtrElectLeadersRequest()
	req.ElectionType, req.TimeoutMillis = kind, 5000
	req.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: topic, Partitions: partitions}}
	return req
}

// MoveLeader makes the first of replicas the leader of partition 0, unrecorded. replicas are the partition's current
// replicas in a new order.
func MoveLeader(t *diff.T, topic Topic, replicas ...int32) {
	t.Quiet(func() {
		c := t.Dial()
		diff.Do(c, "another order", 0, Reassign(topic.Name, 0, replicas...))
		diff.Do(c, "elect", 2, Elect(0, topic.Name, 0))
		AwaitLeaders(t, topic.Name)
		if leader := diff.Do(c, "metadata", 9, Metadata(topic.Name)).Topics[0].Partitions[0].Leader; leader != replicas[0] {
			t.Fail("set-up: the leader is %d", leader)
		}
	})
}
