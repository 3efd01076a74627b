package kbrokertest_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

const uncleanTxnTimeout = 5 * time.Minute

// uncleanCluster has a topic "t" with two replicas, whose follower wins an unclean election.
type uncleanCluster struct {
	*kbrokertest.Cluster
	t *testing.T
}

// withUncleanCluster runs a test in virtual time. Leadership never returns to a broker that was cut off, so the
// election's winner has to ask another broker for the transactions' outcomes.
func withUncleanCluster(t *testing.T, test func(*testing.T, uncleanCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := uncleanCluster{t: t, Cluster: kbrokertest.StartCluster(t, 3, kbrokertest.NoPort(),
			kbrokertest.Set("transaction.state.log.num.partitions", "1"),
			kbrokertest.Set("auto.leader.rebalance.enable", "false"))}
		testkit.CreateTopic(t, c.client(), "t", 1, 2, "min.insync.replicas=1", "unclean.leader.election.enable=true")
		test(t, c)
	})
}

func (c uncleanCluster) client(opts ...kgo.Opt) *kgo.Client {
	return bubbleClient(c.t, c.Addrs(), c.Dial, opts...)
}

// begin starts a producer, and a transaction with the transactional ID as its only record.
func (c uncleanCluster) begin(id, topic string, opts ...kgo.Opt) *kgo.Client {
	producer := c.client(append(opts, kgo.TransactionalID(id), kgo.TransactionTimeout(uncleanTxnTimeout))...)
	testkit.Check(c.t, producer.BeginTransaction())
	send(c.t, producer, topic, id)
	return producer
}

// drop lets the follower miss what a function writes to "t", and then lead.
func (c uncleanCluster) drop(write func()) {
	cl := c.client()
	replicas := testkit.Must(kadm.NewClient(cl).ListTopics(c.t.Context(), "t"))["t"].Partitions[0].Replicas
	leader, follower := int(replicas[0]), int(replicas[1])

	c.CutOffFromBrokers(follower)
	time.Sleep(time.Minute)
	send(c.t, cl, "t", "dropped") // it completes a fetch that the follower may have left
	write()
	time.Sleep(time.Second)
	c.Kill(leader)
	c.Connect(follower)
	time.Sleep(time.Minute)
}

func (c uncleanCluster) lastStableOffset() int64 { return stableOffsets(c.t, c.client(), "t")[0] }

func (c uncleanCluster) wantCommitted(values ...string) {
	c.t.Helper()
	send(c.t, c.client(), "t", "end")
	consumer := c.client(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	expect.Equal(c.t, "committed records", testkit.Poll(c.t, consumer, len(values)+1), append(values, "end"))
}

func withTxnVersion1() kgo.Opt { return kgo.MaxVersions(kversion.V3_0_0()) }

func TestCluster_an_unclean_election_ends_the_transactions_whose_markers_it_drops(t *testing.T) {
	withUncleanCluster(t, func(t *testing.T, c uncleanCluster) {
		aborted, committed := c.begin("aborted", "t"), c.begin("committed", "t")
		unknown := c.begin("unknown", "t", withTxnVersion1())
		open := c.begin("open", "t")
		c.drop(func() {
			testkit.Check(t, aborted.EndTransaction(t.Context(), kgo.TryAbort))
			testkit.Check(t, committed.EndTransaction(t.Context(), kgo.TryCommit))
			testkit.Check(t, unknown.EndTransaction(t.Context(), kgo.TryCommit))
		})
		expect.RequireEqual(t, "last stable offset once the known outcomes are written", c.lastStableOffset(), 2)
		testkit.Check(t, open.EndTransaction(t.Context(), kgo.TryCommit))

		time.Sleep(uncleanTxnTimeout - time.Minute - time.Second)
		expect.RequireEqual(t, "last stable offset within a timeout of the election", c.lastStableOffset(), 2)
		time.Sleep(time.Minute)
		c.wantCommitted("committed", "open")
	})
}

func TestCluster_an_unclean_election_does_not_commit_what_a_restarted_producer_had_aborted(t *testing.T) {
	withUncleanCluster(t, func(t *testing.T, c uncleanCluster) {
		testkit.CreateTopic(t, c.client(), "other", 1, 3)
		producer := c.begin("p", "t", withTxnVersion1())
		c.drop(func() {
			testkit.Check(t, producer.EndTransaction(t.Context(), kgo.TryAbort))
			restarted := c.begin("p", "other", withTxnVersion1())
			testkit.Check(t, restarted.EndTransaction(t.Context(), kgo.TryCommit))
		})

		time.Sleep(uncleanTxnTimeout)
		c.wantCommitted()
	})
}

func TestCluster_an_unclean_election_keeps_the_transaction_of_a_producer_that_commits_again(t *testing.T) {
	withUncleanCluster(t, func(t *testing.T, c uncleanCluster) {
		producer := c.begin("first", "t", withTxnVersion1())
		c.drop(func() { testkit.Check(t, producer.EndTransaction(t.Context(), kgo.TryCommit)) })

		testkit.Check(t, producer.BeginTransaction())
		send(t, producer, "t", "second")
		testkit.Check(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
		c.wantCommitted("first", "second")
	})
}
