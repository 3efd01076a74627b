package cluster

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// A broker with a slow disk is stopped, and the new coordinator continues a producer's work before the old one has
// learned of the handover. The old one must not reject the producer for that.
func TestRollingRestart_a_coordinator_with_a_slow_disk_sends_no_fatal_error_after_its_handover(t *testing.T) {
	t.Parallel()
	c := proc.NewCluster(t, proc.ClusterConfig{Nodes: 3, Args: []string{"--durability", "fsync",
		"--set", "transaction.state.log.num.partitions=3", "--set", "transaction.state.log.replication.factor=3"}})
	for _, b := range c.Nodes {
		b.SlowDisk(t, 0)
	}
	proc.StartTogether(t, c.Nodes...)
	awaitWell(t, c)
	cl := client(t, c)

	// The old coordinator must not be the controller, because the controller's metadata never lags.
	s, err := c.Nodes[0].Status(t.Context())
	testkit.Check(t, err)
	old := s.Controller%3 + 1
	id := ""
	for i := 0; id == ""; i++ {
		if candidate := fmt.Sprint("orders-", i); awaitCoordinator(t, cl.Broker(int(old)), candidate, -1) == old {
			id = candidate
		}
	}
	awaitWell(t, c)
	oldBroker := cl.Broker(int(old))
	fenced := initProducer(t, oldBroker, id)
	initProducer(t, oldBroker, id)
	initProducer(t, oldBroker, id) // with only one bump, the old epoch would look like a retry
	var code int16
	testkit.Await(t, patience, "a final response to the fenced producer", func() bool {
		code, err = abort(t, oldBroker, id, fenced)
		return err == nil && code != kerr.NotCoordinator.Code
	})
	expect.ErrorCode(t, "EndTxn of a fenced producer in the healthy cluster", code, kerr.ProducerFenced)

	slow := c.Nodes[old-1]
	slow.SlowDisk(t, time.Second)
	var stopping sync.WaitGroup
	defer stopping.Wait()
	stopping.Go(func() { slow.Stop() })
	next := awaitCoordinator(t, cl.Broker(int(s.Controller)), id, old)
	current := initProducer(t, cl.Broker(int(next)), id)
	slow.SlowDisk(t, 0) // the fsync that has already begun is still slow

	code, err = abort(t, oldBroker, id, current)
	if err != nil {
		t.Skipf("the old coordinator has exited before the request could reach it: %v", err)
	}
	expect.ErrorCode(t, "EndTxn of the current producer on the old coordinator", code, kerr.NotCoordinator)
}

// awaitCoordinator asks a broker for the coordinator of a transactional ID, until it names one other than except.
func awaitCoordinator(t *testing.T, b *kgo.Broker, id string, except int32) (node int32) {
	t.Helper()
	testkit.Check(t, testkit.Retry(t.Context(), patience, func() error {
		resp, err := (&kmsg.FindCoordinatorRequest{CoordinatorType: 1, CoordinatorKeys: []string{id}}).RequestWith(
			t.Context(), b)
		if err != nil {
			return err
		}
		if node = resp.Coordinators[0].NodeID; node == except {
			return errors.New("the coordinator hasn't moved")
		}
		return kerr.ErrorForCode(resp.Coordinators[0].ErrorCode)
	}))
	return node
}

func initProducer(t *testing.T, b *kgo.Broker, id string) (resp *kmsg.InitProducerIDResponse) {
	t.Helper()
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &id, 60_000
	testkit.Check(t, testkit.Retry(t.Context(), patience, func() (err error) {
		if resp, err = req.RequestWith(t.Context(), b); err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	}))
	return resp
}

// abort sends one EndTxn, and returns its error code.
func abort(t *testing.T, b *kgo.Broker, id string, producer *kmsg.InitProducerIDResponse) (int16, error) {
	resp, err := (&kmsg.EndTxnRequest{TransactionalID: id, ProducerID: producer.ProducerID,
		ProducerEpoch: producer.ProducerEpoch}).RequestWith(t.Context(), b)
	if err != nil {
		return 0, err
	}
	return resp.ErrorCode, nil
}
