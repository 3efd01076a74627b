package cluster

import (
	"context"
	"errors"
	"net"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// slowRecovery returns a node after kill -9 that has begun to recover the log of partition slow-0. The recovery
// continues once release is called. Partition quick-0 needs no such wait.
func slowRecovery(t *testing.T, change ...func(*Config)) (n *testNode, release func()) {
	t.Helper()
	n = runNode(t, newMem())
	n.create("slow", 1)
	n.create("quick", 1)
	for range 3 {
		mustAppend(t, n.partition("slow", 0), "a")
	}
	fs := n.kill().(*vfs.Mem)
	begun, released := make(chan struct{}), make(chan struct{})
	begin := sync.OnceFunc(func() { close(begun) })
	release = sync.OnceFunc(func() { close(released) })
	fs.SetFault(func(op vfs.Op) error {
		if op.Kind == vfs.OpRead && strings.Contains(op.Name, "/slow-0/") && strings.HasSuffix(op.Name, ".log") {
			begin()
			<-released
		}
		return nil
	})
	n = runNode(t, fs, change...)
	t.Cleanup(release) // must run before the node stops, which waits for the recovery
	<-begun
	return n, release
}

// soon does an operation, and fails the test if that waits for the recovery.
func soon(t *testing.T, n *testNode, what string, op metadata.Operation) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	_, err := n.Do(ctx, op)
	expect.RequireNoError(t, what+" during the recovery", err)
}

// leading returns an operation that makes a broker the leader of a topic's only partition, which brokers 1,
// 2 and 3 have.
func (n *testNode) leading(topic string, leader, epoch int32) metadata.Operation {
	all := []int32{1, 2, 3}
	return metadatatest.Records(metadata.PartitionRecord{TopicID: n.Image().Topic(topic).ID,
		PartitionInfo: metadata.PartitionInfo{Replicas: all, ISR: all, Leader: leader, LeaderEpoch: epoch,
			PartitionEpoch: epoch}})
}

// When a log's recovery ends, the latest metadata of its partition apply. Until then nothing else waits for it, least
// of all other partitions.
func TestNode_a_log_that_is_being_recovered_holds_up_no_metadata(t *testing.T) {
	n, release := slowRecovery(t)
	lead := n.leading
	maxBytes := "100"

	soon(t, n, "election of another leader", lead("slow", 2, 7))
	soon(t, n, "election of this broker", lead("slow", 1, 8))
	soon(t, n, "config change", metadatatest.Records(
		metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceTopic,
			Name: "slow"}, Key: "max.message.bytes", Value: &maxBytes}))
	soon(t, n, "election in another partition", lead("quick", 2, 9))
	quick := n.partition("quick", 0)
	expect.Equal(t, "leader epoch of the other partition", quick.LeaderEpoch(), 9)
	expect.ErrorIs(t, "Serving of the other partition", quick.Serving(), replica.ErrNotLeader)

	release()
	p := n.partition("slow", 0)
	for p.Recovering() {
		runtime.Gosched()
	}
	info, err := p.Append(replica.AppendRequest{Batch: testBatch("b"), Acks: 1})
	expect.ErrorIs(t, "append after the recovery", err, nil)
	expect.Equal(t, "offset of the append", info.FirstOffset, 3)
	expect.Equal(t, "leader epoch of the append", p.EpochOf(3), 8)
	_, err = p.Append(replica.AppendRequest{Batch: testBatch(strings.Repeat("b", 100)), Acks: 1})
	expect.ErrorIs(t, "append above the limit that was set during the recovery", err, storage.ErrMessageTooLarge)
}

// Clients wait for a log that will be recovered soon. If it takes longer, their other requests must not be held up.
func TestNode_a_log_that_is_being_recovered_holds_up_no_clients_for_long(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, release := slowRecovery(t)
		p := n.partition("slow", 0)
		ask := map[string]func() error{
			"append": func() error {
				_, err := p.Append(replica.AppendRequest{Batch: testBatch("b"), Acks: 1})
				return err
			},
			"read":    func() error { _, err := p.Read(fetch(0)); return err },
			"Serving": p.Serving,
		}

		const enough = replica.RecoveryWait / 2
		responses := make(chan error, len(ask))
		for _, f := range ask {
			go func() { responses <- f() }()
		}
		time.Sleep(enough)
		synctest.Wait()
		if len(responses) > 0 {
			t.Errorf("a request completed (%v) after half of the recovery wait, want all to wait", <-responses)
		}

		time.Sleep(enough)
		for range ask {
			expect.ErrorIs(t, "request at the end of the recovery wait", <-responses, replica.ErrNotLeader)
		}

		before := time.Now()
		for what, f := range ask {
			expect.ErrorIs(t, what+" after the recovery wait", f(), replica.ErrNotLeader)
			expect.Equal(t, "duration of "+what+" after the recovery wait", time.Since(before), 0)
		}

		release()
		synctest.Wait()
		for what, f := range ask {
			expect.ErrorIs(t, what+" after the recovery", f(), nil)
		}
	})
}

// A log that is being recovered holds up neither the other partitions that this node follows, nor its followers on
// other brokers, nor the markers of transactions.
func TestNode_a_log_that_is_being_recovered_holds_up_no_other_brokers(t *testing.T) {
	dialed := make(chan int32, 100)
	n, release := slowRecovery(t, func(c *Config) {
		c.DialReplica = func(_ context.Context, node int32) (net.Conn, error) {
			dialed <- node
			return nil, errors.New("refused")
		}
	})
	awaitDial := func(node int32) {
		t.Helper()
		for timeout := time.After(10 * time.Second); ; {
			select {
			case got := <-dialed:
				if got == node {
					return
				}
			case <-timeout:
				t.Fatalf("no fetcher has dialed broker %d after 10 s", node)
			}
		}
	}

	slow := n.partition("slow", 0)
	_, err := slow.ReadAsReplica(replica.ReplicaRead{ReplicaID: 2})
	expect.ErrorIs(t, "follower's fetch during the recovery", err, replica.ErrRecovering)
	_, err = slow.Append(replica.AppendRequest{Batch: testBatch("marker"), Acks: -1, Origin: storage.OriginCoordinator})
	expect.ErrorIs(t, "coordinator's append during the recovery", err, replica.ErrRecovering)

	soon(t, n, "election in the recovering partition", n.leading("slow", 3, 1))
	soon(t, n, "election in another partition", n.leading("quick", 2, 1))
	awaitDial(2)
	release()
	awaitDial(3)
}

// A topic can be deleted and created again while its log is being recovered. The recovery then stops early.
func TestNode_TOPIC_a_log_that_is_being_recovered_can_be_deleted(t *testing.T) {
	n, release := slowRecovery(t)
	p := n.partition("slow", 0)
	var went sync.WaitGroup
	went.Go(func() { n.remove("slow") })
	for !p.Stopped() {
		runtime.Gosched()
	}

	fs := n.fs.(*vfs.Mem)
	fs.SetFault(func(op vfs.Op) error {
		if op.Kind == vfs.OpWrite && strings.Contains(op.Name, "/slow-0/") {
			t.Errorf("the recovery writes after the deletion (%v), want it to stop", op)
		}
		return nil
	})
	release()
	went.Wait()

	fs.SetFault(nil)
	n.create("slow", 1)
	expect.Equal(t, "first offset of the new topic", mustAppend(t, n.partition("slow", 0), "b").FirstOffset, 0)
}
