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

func TestCluster_an_unclean_election_ends_the_transactions_whose_markers_it_drops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kbrokertest.StartCluster(t, 3, kbrokertest.NoPort(),
			kbrokertest.Set("transaction.state.log.num.partitions", "1"))
		dial := func(opts ...kgo.Opt) *kgo.Client { return bubbleClient(t, c.Addrs(), c.Dial, opts...) }
		cl := dial()
		testkit.CreateTopic(t, cl, "t", 1, 2, "min.insync.replicas=1", "unclean.leader.election.enable=true")
		replicas := testkit.Must(kadm.NewClient(cl).ListTopics(t.Context(), "t"))["t"].Partitions[0].Replicas
		leader, follower := int(replicas[0]), int(replicas[1])
		begin := func(id string, opts ...kgo.Opt) *kgo.Client {
			producer := dial(append(opts, kgo.TransactionalID(id), kgo.TransactionTimeout(15*time.Minute))...)
			testkit.Check(t, producer.BeginTransaction())
			send(t, producer, "t", id)
			return producer
		}
		aborted, committed := begin("aborted"), begin("committed")
		unknown := begin("unknown", kgo.MaxVersions(kversion.V3_0_0()))
		open := begin("open")

		// The follower has the records, and misses three markers.
		c.CutOffFromBrokers(follower)
		time.Sleep(time.Minute)
		send(t, cl, "t", "dropped") // it completes a fetch that the follower may have left
		testkit.Check(t, aborted.EndTransaction(t.Context(), kgo.TryAbort))
		testkit.Check(t, committed.EndTransaction(t.Context(), kgo.TryCommit))
		testkit.Check(t, unknown.EndTransaction(t.Context(), kgo.TryCommit))
		time.Sleep(time.Second)
		c.Kill(leader)
		c.Connect(follower)
		time.Sleep(time.Minute)

		expect.RequireEqual(t, "last stable offset", stableOffsets(t, dial(), "t")[0], 3)
		testkit.Check(t, open.EndTransaction(t.Context(), kgo.TryCommit))
		values := testkit.Poll(t, dial(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted())), 2)
		expect.Equal(t, "committed records", values, []string{"committed", "open"})
	})
}
