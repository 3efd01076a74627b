package kbrokertest_test

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// These tests run the broker and the clients in a testing/synctest bubble. Its clock advances when all goroutines are
// blocked, so timeouts take no real time. A goroutine that waits for a mutex stops this clock; franz-go's auto-commit
// does so while its member waits to join the group.

type conn = net.Conn

// bubbleClient returns a client in the same bubble as the brokers that dial reaches.
func bubbleClient(t *testing.T, addrs []string, dial func(context.Context, string, string) (conn, error),
	opts ...kgo.Opt) *kgo.Client {
	return testkit.Client(t, append(opts, kgo.SeedBrokers(addrs...), kgo.Dialer(dial))...)
}

// A member that disappears without leaving the group loses its partitions after the session timeout, here 45 seconds.
func TestNoPort_a_session_times_out_in_virtual_time(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := kbrokertest.Start(t, kbrokertest.NoPort(), kbrokertest.Topic("orders", 1))
		alive := true
		member := func(dial func(context.Context, string, string) (conn, error)) *kgo.Client {
			return bubbleClient(t, []string{b.Addr()}, dial, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"),
				kgo.DisableAutoCommit(), kgo.SessionTimeout(45*time.Second), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		}
		var conns []conn
		var mu sync.Mutex // guards alive and conns; the client dials from several goroutines
		first := member(func(ctx context.Context, network, address string) (conn, error) {
			mu.Lock()
			defer mu.Unlock()
			if !alive {
				return nil, errors.New("the machine is gone")
			}
			c, err := b.Dial(ctx, network, address)
			conns = append(conns, c)
			return c, err
		})
		writer := bubbleClient(t, []string{b.Addr()}, b.Dial)
		send(t, writer, "orders", "one")
		if got := first.PollFetches(t.Context()).Records(); len(got) != 1 {
			t.Fatalf("the first member read %d records, want 1", len(got))
		}
		mu.Lock()
		alive = false
		mu.Unlock()
		for _, c := range conns {
			_ = c.Close()
		}
		send(t, writer, "orders", "two")
		gone := time.Now()
		if got := member(b.Dial).PollFetches(t.Context()).Records(); len(got) == 0 {
			t.Error("the second member read nothing")
		}
		if waited := time.Since(gone); waited < 40*time.Second || waited > time.Minute {
			t.Errorf("the second member got the partition after %v, want 40s to 1m", waited)
		}
	})
}

// A transaction that its producer leaves open is aborted after its timeout, here 10 minutes.
func TestNoPort_a_transaction_times_out_in_virtual_time(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := kbrokertest.Start(t, kbrokertest.NoPort(), kbrokertest.Topic("orders", 1))
		writer := bubbleClient(t, []string{b.Addr()}, b.Dial, kgo.DefaultProduceTopic("orders"), kgo.TransactionalID("shop"),
			kgo.TransactionTimeout(10*time.Minute))
		testkit.Check(t, writer.BeginTransaction())
		testkit.Produce(t, writer, kgo.StringRecord("never committed"))
		time.Sleep(11 * time.Minute)
		if at := stableOffsets(t, writer, "orders")[0]; at != 2 { // the record and the marker that aborts it
			t.Errorf("the last stable offset: got %d, want 2", at)
		}
		if err := writer.EndTransaction(t.Context(), kgo.TryCommit); err == nil {
			t.Error("committing after the timeout: got no error, want one")
		}
	})
}

// A partitioned broker keeps its partitions until its session expires. Then another broker becomes their leader.
func TestNoPort_a_cluster_replaces_a_lost_leader_in_virtual_time(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kbrokertest.StartCluster(t, 3, kbrokertest.NoPort(), kbrokertest.Topic("orders", 1))
		cl := bubbleClient(t, c.Addrs(), c.Dial, kgo.DefaultProduceTopic("orders"))
		leader := func() int {
			t.Helper()
			topics, err := kadm.NewClient(cl).ListTopics(t.Context(), "orders")
			testkit.Check(t, err)
			return int(topics["orders"].Partitions[0].Leader)
		}
		for _, lose := range []func(id int){c.Kill, c.Pause, c.CutOff} {
			lost := leader()
			lose(lost)
			testkit.Produce(t, cl, kgo.StringRecord("two of three have it"))
			if now := leader(); now == lost {
				t.Errorf("broker %d still leads", now)
			}
			c.Start(lost)
			c.Resume(lost)
			c.Connect(lost)
			time.Sleep(time.Minute) // until all replicas are in sync again
		}
	})
}
