package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// All brokers lose power, and with it the ends of a partition's logs: both lose a commit marker, and the preferred
// replica also the transaction's record. The other replica leads first, and hands the partition back while the
// coordinator is still down. The new leader must end that transaction, and leave the one that is really open.
func TestAllAtOnce_a_later_leader_ends_a_transaction_whose_marker_is_lost(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Key: key, Args: []string{"--durability", "os",
		"--set", "transaction.state.log.num.partitions=1", "--set", "transaction.state.log.replication.factor=1",
		"--set", "transaction.state.log.min.isr=1", "--set", "replica.high.watermark.checkpoint.interval.ms=3600000"}})
	completed := client(t, c, kgo.TransactionalID("completed"))
	open := client(t, c, kgo.TransactionalID("open"), kgo.TransactionTimeout(10*time.Minute))
	admin := kadm.NewClient(client(t, c))
	_, _, err := completed.ProducerID(t.Context())
	testkit.Check(t, err)
	coordinator := testkit.Must(admin.DescribeTransactions(t.Context(), "completed"))["completed"].Coordinator
	replicas := slices.DeleteFunc([]int32{1, 2, 3}, func(id int32) bool { return id == coordinator })
	preferred, other := c.Nodes[replicas[0]-1], c.Nodes[replicas[1]-1]

	testkit.CreateAssignedTopic(t, open, "t", [][]int32{replicas})
	segment := func(b *proc.Broker) string { return filepath.Join(b.Dir, "t-0", fmt.Sprintf("%020d.log", 0)) }
	record := func(value string) *kgo.Record { return &kgo.Record{Topic: "t", Value: []byte(value)} }
	synced := map[*proc.Broker]int64{}

	testkit.Produce(t, client(t, c), record("plain"))
	synced[preferred] = testkit.Must(os.Stat(segment(preferred))).Size()
	testkit.Check(t, completed.BeginTransaction())
	testkit.Produce(t, completed, record("completed"))
	testkit.Check(t, open.BeginTransaction())
	testkit.Produce(t, open, record("open"))
	synced[other] = testkit.Must(os.Stat(segment(other))).Size()
	testkit.Check(t, completed.EndTransaction(t.Context(), kgo.TryCommit))
	testkit.Await(t, patience, "the transaction's completion", func() bool {
		described, _ := admin.DescribeTransactions(t.Context(), "completed")
		return described["completed"].State == "CompleteCommit"
	})

	for _, b := range c.Nodes {
		testkit.Check(t, b.Pause())
	}
	for _, b := range c.Nodes {
		b.Kill()
	}
	for b, size := range synced {
		testkit.Check(t, os.Truncate(segment(b), size))
	}
	proc.StartTogether(t, preferred, other)
	testkit.Await(t, patience, "the preferred replica's election", func() bool {
		_, _ = admin.ElectLeaders(t.Context(), kadm.ElectPreferredReplica, kadm.TopicsSet{"t": {0: {}}})
		m, _ := admin.Metadata(t.Context(), "t")
		p := m.Topics["t"].Partitions[0]
		return p.Leader == replicas[0] && len(p.ISR) == 2
	})
	c.Nodes[coordinator-1].Restart(t)

	consumer := client(t, c, kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	expect.Equal(t, "the committed records", testkit.Poll(t, consumer, 2), []string{"plain", "completed"})
	testkit.Check(t, open.EndTransaction(t.Context(), kgo.TryCommit))
	expect.Equal(t, "the record of the transaction that was open", testkit.Poll(t, consumer, 1), []string{"open"})
}
