package scrub

import (
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// transactAcrossARoll creates topic t with the records 0 to 4. They are in three transactions, whose markers are in the
// active segment with the last record. It returns the producers, which have different coordinators in a cluster.
func transactAcrossARoll(t *testing.T, addrs string, replicas int16, end kgo.TransactionEndTry) (all []*kgo.Client) {
	testkit.CreateTopic(t, client(t, addrs), "t", 1, replicas, smallSegments)
	for _, id := range []string{"a", "b", "c"} {
		cl := client(t, addrs, kgo.TransactionalID(id))
		testkit.Check(t, cl.BeginTransaction())
		all = append(all, cl)
	}
	for i, r := range recordsOf(0, 4) {
		testkit.Produce(t, all[i%len(all)], r)
	}
	for _, cl := range all {
		testkit.Check(t, cl.EndTransaction(t.Context(), end))
	}
	return all
}

// awaitNewRecord produces record 99, and waits until consumers receive it after the other keys.
func awaitNewRecord(t *testing.T, addrs string, keys ...string) {
	t.Helper()
	testkit.Produce(t, client(t, addrs), record("t", 99))
	wantKeys(t, addrs, "", append(keys, "99")...)
}

func TestALostMarker_stops_no_consumer_of_a_killed_broker(t *testing.T) {
	t.Parallel()
	b := proc.Start(t, "--durability", "fsync") // without it, no producer snapshot is trusted after a crash
	producers := transactAcrossARoll(t, b.Addr, 1, kgo.TryCommit)
	// After the next transaction, a restarted coordinator doesn't write the marker again.
	testkit.CreateTopic(t, producers[0], "other", 1, 1)
	for _, cl := range producers {
		testkit.Transact(t, cl, kgo.TryCommit, record("other", 0))
	}
	b.Kill()
	removeFiles(t, logFiles(b)...)
	b.Restart(t)
	awaitNewRecord(t, b.Addr)
	acceptLoss(t, b)
	wantKeys(t, b.Addr, "", "99")
}

func TestALostMarker_stops_no_consumer_of_a_cluster(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Args: []string{"--set",
		"transaction.state.log.num.partitions=3"}})
	transactAcrossARoll(t, c.Addrs(), 3, kgo.TryCommit)
	for _, b := range c.Nodes {
		b.Stop()
		removeFiles(t, logFiles(b)...)
	}
	proc.StartTogether(t, c.Nodes...)
	awaitNewRecord(t, c.Addrs())
	acceptLoss(t, c.Nodes[0])
	wantKeys(t, c.Addrs(), "", "99")
}

func TestALostMarker_is_written_again_with_the_outcome_that_the_coordinator_knows(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		end       kgo.TransactionEndTry
		surviving []string
	}{"commit": {kgo.TryCommit, []string{"0", "1", "2", "3"}}, "abort": {end: kgo.TryAbort}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := proc.Start(t)
			transactAcrossARoll(t, b.Addr, 1, c.end)
			b.Stop()
			removeSegment(t, logFiles(b)[2])
			removeFiles(t, testkit.Must(filepath.Glob(filepath.Join(b.Dir, "t-0", "*.snapshot")))...)
			b.Restart(t)
			awaitNewRecord(t, b.Addr, c.surviving...)
		})
	}
}

func TestAnOpenTransaction_outlasts_the_loss_of_a_segment(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Args: []string{"--set",
		"transaction.state.log.num.partitions=3"}})
	keys := fillOn(t, c, 2, 1)
	cl := client(t, c.Addrs(), kgo.TransactionalID("tx"), kgo.TransactionTimeout(2*timeout))
	testkit.Check(t, cl.BeginTransaction())
	testkit.Produce(t, cl, record("t", 2))
	for _, r := range recordsOf(3, 6) {
		testkit.Produce(t, client(t, c.Addrs()), r)
	}
	first := c.Nodes[0]
	first.Stop()
	removeSegment(t, segment(t, first, "t-0", 2))
	first.Restart(t)
	acceptLoss(t, first) // by now, the leader has asked the coordinators

	testkit.Check(t, cl.EndTransaction(t.Context(), kgo.TryCommit))
	wantKeys(t, c.Addrs(), "", append(keys, "2", "3", "6")...)
}
