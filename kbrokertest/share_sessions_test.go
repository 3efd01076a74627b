package kbrokertest_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/share"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// shareMember reads partition 0 of the topic jobs for the group workers. Like Java's and librdkafka's consumers, it
// keeps its share session when it is removed from the group. Its session includes an idle partition too.
type shareMember struct {
	t      *testing.T
	c      *kbrokertest.Cluster
	cl     *kgo.Client
	topic  [16]byte
	leader *kgo.Broker
	epoch  int32
}

// withShareMember runs a test in virtual time. The member has joined, and the group starts at the earliest record.
func withShareMember(t *testing.T, brokers int, test func(*shareMember)) {
	synctest.Test(t, func(t *testing.T) {
		c := kbrokertest.StartCluster(t, brokers, kbrokertest.NoPort(), kbrokertest.Topic("jobs", 4),
			kbrokertest.Set("offsets.topic.num.partitions", "1"),
			kbrokertest.Set("transaction.state.log.num.partitions", "1"),
			kbrokertest.Set("share.coordinator.state.topic.num.partitions", "1"))
		m := &shareMember{t: t, c: c, cl: bubbleClient(t, c.Addrs(), c.Dial)}
		m.configure("share.auto.offset.reset", "earliest")

		// The coordinator can be the last to learn of the new offsets topic, and sends NOT_COORDINATOR until then.
		// franz-go retries an OffsetFetch after that error, but not a heartbeat.
		admin := kadm.NewClient(m.cl)
		testkit.Must(admin.FetchOffsets(t.Context(), "workers"))
		m.join()

		// In a cluster, the partition's leader isn't the group's coordinator.
		coordinator := admin.FindGroupCoordinators(t.Context(), "workers")["workers"].NodeID
		leader := coordinator%int32(brokers) + 1
		if brokers > 1 {
			c.MoveLeader(t, "jobs", 0, leader)
			c.MoveLeader(t, "jobs", 1, leader)
		}
		m.leader = m.cl.Broker(int(leader))
		m.topic = testkit.Must(admin.ListTopics(t.Context(), "jobs"))["jobs"].ID
		test(m)
	})
}

func (m *shareMember) configure(name, value string) {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig,
		ResourceName: "workers", Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}}}}
	resp := testkit.Must(req.RequestWith(m.t.Context(), m.cl))
	expect.ErrorCode(m.t, "setting "+name, resp.Resources[0].ErrorCode, nil)
}

func (m *shareMember) join() {
	req := kmsg.NewPtrShareGroupHeartbeatRequest()
	req.GroupID, req.MemberID, req.SubscribedTopicNames = "workers", "m", []string{"jobs"}
	expect.ErrorCode(m.t, "joining", testkit.Must(req.RequestWith(m.t.Context(), m.cl)).ErrorCode, nil)
}

func (m *shareMember) produce(records int) {
	for range records {
		m.c.Produce(m.t, "jobs", kbrokertest.NewRecord{Partition: new(int32(0))})
	}
}

func (m *shareMember) setOffset(offset string) {
	m.c.SetShareOffsets(m.t, "workers", kbrokertest.NewOffset{Topic: "jobs", Partition: new(int32(0)), Offset: offset})
}

// shareFetchWait is longer than anything that a test does meanwhile.
const shareFetchWait = 20 * time.Second

// fetch returns the offsets that one ShareFetch has acquired.
func (m *shareMember) fetch() (offsets []int64) {
	req := kmsg.NewPtrShareFetchRequest()
	req.GroupID, req.MemberID, req.ShareSessionEpoch = new("workers"), new("m"), m.epoch
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = int32(shareFetchWait.Milliseconds()), 1, 1<<20
	req.MaxRecords, req.BatchSize = 500, 500
	req.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: m.topic,
		Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: 0}, {Partition: 1}}}}
	m.epoch++
	resp := testkit.Must(req.RequestWith(m.t.Context(), m.leader))
	expect.ErrorCode(m.t, "ShareFetch", resp.ErrorCode, nil)
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			expect.ErrorCode(m.t, "a partition of ShareFetch", p.ErrorCode, nil)
			for _, acquired := range p.AcquiredRecords {
				for offset := acquired.FirstOffset; offset <= acquired.LastOffset; offset++ {
					offsets = append(offsets, offset)
				}
			}
		}
	}
	return offsets
}

func (m *shareMember) accept(first, last int64) {
	req := kmsg.NewPtrShareAcknowledgeRequest()
	req.GroupID, req.MemberID, req.ShareSessionEpoch = new("workers"), new("m"), m.epoch
	req.Topics = []kmsg.ShareAcknowledgeRequestTopic{{TopicID: m.topic,
		Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{
			AcknowledgementBatches: []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{
				{FirstOffset: first, LastOffset: last, AcknowledgeTypes: []int8{share.Accept}}}}}}}
	m.epoch++
	resp := testkit.Must(req.RequestWith(m.t.Context(), m.leader))
	expect.ErrorCode(m.t, "ShareAcknowledge", resp.Topics[0].Partitions[0].ErrorCode, nil)
}

// getsAfter checks that the waiting member gets the given offsets after a change, before its fetch times out.
func (m *shareMember) getsAfter(change func(), want ...int64) {
	m.t.Helper()
	deadline := time.Now().Add(shareFetchWait)
	got := make(chan []int64)
	go func() {
		var offsets []int64
		for len(offsets) == 0 && time.Now().Before(deadline) {
			offsets = m.fetch()
		}
		got <- offsets
	}()
	time.Sleep(time.Second)
	change()
	expect.Equal(m.t, "acquired offsets", <-got, want)
	expect.Equal(m.t, "the records arrive before the fetch times out", time.Now().Before(deadline), true)
}

func TestShareSession_SHARE_22_follows_the_offsets_of_its_group(t *testing.T) {
	cases := map[string]func(*shareMember){
		"rewound": func(m *shareMember) {
			m.getsAfter(func() { m.setOffset("start") }, 0, 1, 2)
			m.join()
			m.accept(0, 2)
		},
		"rewound twice": func(m *shareMember) {
			m.getsAfter(func() { m.setOffset("start") }, 0, 1, 2)
			m.accept(0, 2)
			m.getsAfter(func() { m.setOffset("1") }, 1, 2)
		},
		"moved forward": func(m *shareMember) {
			m.produce(2)
			m.setOffset("4")
			m.join()
			expect.Equal(m.t, "acquired offsets", m.fetch(), []int64{4})
		},
		"offsets deleted": func(m *shareMember) {
			req := kmsg.NewPtrDeleteShareGroupOffsetsRequest()
			req.GroupID, req.Topics = "workers", []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "jobs"}}
			resp := testkit.Must(req.RequestWith(m.t.Context(), m.cl))
			expect.ErrorCode(m.t, "DeleteShareGroupOffsets", resp.Topics[0].ErrorCode, nil)
			m.getsAfter(m.join, 0, 1, 2)
		},
		"group deleted": func(m *shareMember) {
			m.c.DeleteGroup(m.t, "workers")
			m.getsAfter(m.join, 0, 1, 2)
		},
	}
	for name, test := range cases {
		for _, brokers := range []int{1, 3} {
			t.Run(fmt.Sprintf("%s/%d_brokers", name, brokers), func(t *testing.T) {
				t.Parallel()
				withShareMember(t, brokers, func(m *shareMember) {
					m.produce(3)
					expect.Equal(m.t, "offsets of the first fetch", m.fetch(), []int64{0, 1, 2})
					m.accept(0, 2)
					m.c.Evict(m.t, "workers", "")
					test(m)
				})
			})
		}
	}
}

func TestShareSession_gets_the_records_that_a_group_config_makes_available(t *testing.T) {
	t.Run("isolation level", func(t *testing.T) {
		withShareMember(t, 1, func(m *shareMember) {
			m.configure("share.isolation.level", "read_committed")
			writer := bubbleClient(m.t, m.c.Addrs(), m.c.Dial, kgo.DefaultProduceTopic("jobs"), kgo.TransactionalID("open"),
				kgo.RecordPartitioner(kgo.ManualPartitioner()))
			testkit.Check(m.t, writer.BeginTransaction())
			testkit.Produce(m.t, writer, kgo.StringRecord("not committed"))
			m.getsAfter(func() { m.configure("share.isolation.level", "read_uncommitted") }, 0)
		})
	})
	t.Run("limit on locks", func(t *testing.T) {
		withShareMember(t, 1, func(m *shareMember) {
			m.configure("share.partition.max.record.locks", "100")
			m.produce(100)
			expect.Equal(m.t, "number of acquired records", len(m.fetch()), 100)
			m.produce(1)
			m.getsAfter(func() { m.configure("share.partition.max.record.locks", "200") }, 100)
		})
	})
}
