package java

import (
	"encoding/binary"
	"hash/crc32"
	"math"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// stage is brokers that a script of testdata/own runs against. logs is the folder of their data.
type stage struct{ addr, logs string }

// client connects until the test ends. Its records go to the partition that they name.
func (s stage) client(t *testing.T, opts ...kgo.Opt) *kgo.Client {
	return testkit.Client(t, append(opts, kgo.SeedBrokers(s.addr), kgo.AllowAutoTopicCreation(),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
}

func oneBroker(t *testing.T, settings ...string) stage {
	t.Helper()
	var args []string
	for _, s := range settings {
		args = append(args, "--set", s)
	}
	b := proc.Start(t, args...)
	return stage{b.Addr, b.Dir}
}

func threeBrokers(t *testing.T) stage {
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Args: []string{"--set", "min.insync.replicas=1",
		"--set", "auto.leader.rebalance.enable=false"}})
	s := stage{c.Nodes[0].Addr, filepath.Dir(c.Nodes[0].Dir)}
	client := s.client(t)
	testkit.CreateAssignedTopic(t, client, "slow", [][]int32{{1}})
	for range 12 {
		testkit.Check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "slow", Value: make([]byte, 500_000)}).FirstErr())
	}
	return s
}

func twoDisks(t *testing.T) stage {
	dir := t.TempDir()
	return stage{proc.Start(t, "--data-dir", filepath.Join(dir, "a")+","+filepath.Join(dir, "b")).Addr, dir}
}

func withTokens(t *testing.T) stage {
	b := proc.Start(t, "--user", "alice:secret", "--set", "delegation.token.secret.key=key")
	return stage{b.Addr, b.Dir}
}

// transact writes a record to orders in a transaction that stays open.
func (s stage) transact(t *testing.T, id string) *kgo.Client {
	t.Helper()
	client := s.client(t, kgo.TransactionalID(id), kgo.TransactionTimeout(5*time.Minute))
	testkit.Check(t, client.BeginTransaction())
	testkit.Check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte(id)}).FirstErr())
	return client
}

// commit ends a transaction, and waits until its coordinator has noted the end.
func commit(t *testing.T, client *kgo.Client, id string) {
	t.Helper()
	testkit.Check(t, client.EndTransaction(t.Context(), kgo.TryCommit))
	for state := ""; state != "CompleteCommit"; {
		described, err := kadm.NewClient(client).DescribeTransactions(t.Context(), id)
		testkit.Check(t, err)
		state = described[id].State
	}
}

func withTransactions(t *testing.T) stage {
	s := oneBroker(t, "transaction.partition.verification.enable=false")
	commit(t, s.transact(t, "done"), "done")
	s.transact(t, "open")
	// With an older version of Produce, a broker that doesn't verify takes a transaction that no coordinator knows.
	old := s.client(t, kgo.MaxVersions(kversion.V3_0_0()))
	record, now := kmsg.Record{Length: 6}, time.Now().UnixMilli()
	batch := kmsg.RecordBatch{Magic: 2, Attributes: 0x10, FirstTimestamp: now, MaxTimestamp: now, ProducerID: 4242,
		NumRecords: 1, Records: record.AppendTo(nil)}
	raw := batch.AppendTo(nil)
	binary.BigEndian.PutUint32(raw[8:], uint32(len(raw)-12))
	binary.BigEndian.PutUint32(raw[17:], crc32.Checksum(raw[21:], crc32.MakeTable(crc32.Castagnoli)))
	request := kmsg.NewPtrProduceRequest()
	request.TransactionID, request.Acks = kmsg.StringPtr("lost"), -1
	request.Topics = []kmsg.ProduceRequestTopic{{Topic: "orders",
		Partitions: []kmsg.ProduceRequestTopicPartition{{Records: raw}}}}
	response, err := request.RequestWith(t.Context(), old.SeedBrokers()[0])
	testkit.Check(t, err)
	if p := response.Topics[0].Partitions[0]; p.ErrorCode != 0 || p.BaseOffset != 3 {
		t.Fatalf("the transaction without a coordinator: %+v", p)
	}
	testkit.Check(t, old.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("behind them")}).FirstErr())
	return s
}

// withOddRecords has records of each kind in the internal topics, and numbers and windows in others.
func withOddRecords(t *testing.T) stage {
	s := oneBroker(t, "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
		"share.coordinator.state.topic.num.partitions=1", "group.share.heartbeat.interval.ms=100",
		"group.share.min.heartbeat.interval.ms=100")
	long := func(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }
	var records []*kgo.Record
	for _, f := range []float64{0, math.Copysign(0, -1), 1, -1.5, 0.1, 0.001, 0.0009, 9999999, 1e7, -12345678.125, 1e-30,
		math.NaN(), math.Inf(1), math.Inf(-1)} {
		records = append(records, &kgo.Record{Topic: "doubles", Value: long(math.Float64bits(f)),
			Key: binary.BigEndian.AppendUint32(nil, math.Float32bits(float32(f)))})
	}
	for _, value := range [][]byte{{1}, {0}, {7}, {1}} {
		records = append(records, &kgo.Record{Topic: "small", Key: []byte("a\\ \x00\xff~"), Value: value,
			Headers: []kgo.RecordHeader{{Key: "h", Value: []byte{1, 2}}}})
	}
	records = append(records, &kgo.Record{Topic: "windows", Key: append([]byte("word"), long(120)...),
		Value: slices.Concat(long(7), long(200), long(100))})
	client := s.client(t)
	testkit.Check(t, client.ProduceSync(t.Context(), records...).FirstErr())
	commit(t, s.transact(t, "done"), "done")
	s.transact(t, "done") // the next producer of an id has all about the last one written

	member := s.client(t, kgo.ConsumerGroup("classic"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	testkit.Check(t, member.PollFetches(t.Context()).Err())
	testkit.Check(t, member.CommitUncommittedOffsets(t.Context()))
	member.Close()
	admin := kadm.NewClient(client)
	_, err := admin.DeleteGroup(t.Context(), "classic")
	testkit.Check(t, err)

	setting := kmsg.NewPtrIncrementalAlterConfigsRequest()
	setting.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig,
		ResourceName: "sharing", Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: kmsg.StringPtr("earliest")}}}}
	_, err = setting.RequestWith(t.Context(), client)
	testkit.Check(t, err)
	sharer := s.client(t, kgo.ShareGroup("sharing"), kgo.ConsumeTopics("small"))
	fetches := sharer.PollFetches(t.Context())
	testkit.Check(t, fetches.Err())
	fetches.Records()[0].Ack(kgo.AckRelease)
	sharer.Close()
	return s
}
