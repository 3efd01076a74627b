package kbrokertest_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// The coordinator, the partition leaders and their followers are on different brokers. All have finished their work
// when advancing the clock returns.
func TestClock_Advance_completes_the_due_work_on_every_broker(t *testing.T) {
	t.Parallel()
	c := kbrokertest.StartCluster(t, 3)
	other := clusterClient(t, c)
	admin := kadm.NewClient(other)
	newClusterTopic(t, other, "t", 6)
	const rounds = 10
	for i := range rounds {
		cl := clusterClient(t, c, kgo.TransactionalID(fmt.Sprint("x", i)), kgo.TransactionTimeout(time.Minute),
			kgo.RecordPartitioner(kgo.ManualPartitioner()))
		testkit.Check(t, cl.BeginTransaction())
		for p := range int32(6) {
			testkit.Produce(t, cl, &kgo.Record{Topic: "t", Partition: p, Value: []byte("v")})
		}
		expect.Equal(t, "due after the transaction's timeout", c.Clock().Advance(t, time.Minute),
			kbrokertest.Due{TransactionsAborted: 1})
		for p, at := range stableOffsets(t, other, "t") {
			if want := int64(2 * (i + 1)); at != want { // a record and a marker in each round
				t.Errorf("round %d: partition %d is stable up to %d, want %d", i, p, at, want)
			}
		}
	}
	offsets := kadm.Offsets{}
	for p := range int32(6) {
		offsets.AddOffset("t", p, 1, -1)
	}
	testkit.Check(t, admin.CommitAllOffsets(t.Context(), "g", offsets))
	if due := c.Clock().Advance(t, 7*day+10*time.Minute); due.SegmentsDeleted != 3*6 || due.OffsetsExpired != 6 {
		t.Errorf("due after a week: got %v, want one segment of each of the 18 replicas, and 6 offsets", due)
	}
	for p, start := range testkit.Offsets(t, admin.ListStartOffsets, "t") {
		if start != 2*rounds {
			t.Errorf("the log start offset of partition %d after retention: got %d, want %d", p, start, 2*rounds)
		}
	}
	if got, err := admin.FetchOffsets(t.Context(), "g"); err != nil || len(got) != 0 {
		t.Errorf("committed offsets after a week: got %v, %v, want none", got, err)
	}
}

// If the coordinator stops before a transaction times out, the next coordinator aborts the transaction at its timeout.
func TestClock_TXN_27_a_new_coordinator_keeps_the_deadline_of_a_transaction(t *testing.T) {
	t.Parallel()
	c := kbrokertest.StartCluster(t, 3)
	cl := clusterClient(t, c, kgo.TransactionalID("x"), kgo.TransactionTimeout(time.Minute))
	other := clusterClient(t, c)
	newClusterTopic(t, other, "t", 1)
	testkit.Check(t, cl.BeginTransaction())
	testkit.Produce(t, cl, &kgo.Record{Topic: "t", Value: []byte("v")})
	c.Clock().Advance(t, 40*time.Second)
	c.Stop(coordinatorOf(t, other, 1, "x"))
	until(t, "another coordinator has loaded the transaction", func() bool {
		describe := &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"x"}}
		resp, err := describe.RequestWith(t.Context(), other.Broker(coordinatorOf(t, other, 1, "x")))
		return err == nil && resp.TransactionStates[0].State == "Ongoing"
	})
	if due := c.Clock().Advance(t, 20*time.Second); due.TransactionsAborted != 1 {
		t.Errorf("due at the timeout: got %v, want 1 aborted transaction", due)
	}
}
