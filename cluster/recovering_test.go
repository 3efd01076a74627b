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
	if _, err := n.Do(ctx, op); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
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
	soon(t, n, "another leader", lead("slow", 2, 7))
	soon(t, n, "this one again", lead("slow", 1, 8))
	soon(t, n, "a setting", metadatatest.Records(
		metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceTopic,
			Name: "slow"}, Key: "max.message.bytes", Value: &maxBytes}))
	soon(t, n, "another partition's leader", lead("quick", 2, 9))
	if p := n.partition("quick", 0); p.LeaderEpoch() != 9 || !errors.Is(p.Serving(), replica.ErrNotLeader) {
		t.Errorf("epoch %d, %v", p.LeaderEpoch(), p.Serving())
	}
	release()
	p := n.partition("slow", 0)
	for p.Recovering() {
		runtime.Gosched()
	}
	info, err := p.Append(replica.AppendRequest{Batch: testBatch("b"), Acks: 1})
	if err != nil || info.FirstOffset != 3 || p.EpochOf(3) != 8 {
		t.Errorf("%+v, %v; epoch %d", info, err, p.EpochOf(3))
	}
	if _, err := p.Append(replica.AppendRequest{Batch: testBatch(strings.Repeat("b", 100)), Acks: 1}); !errors.Is(err,
		storage.ErrMessageTooLarge) {
		t.Errorf("a setting that came during the recovery: %v", err)
	}
}

// Clients wait for a log that will be recovered soon. If it takes longer, their other requests must not be held up.
func TestNode_a_log_that_is_being_recovered_holds_up_no_clients_for_long(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, release := slowRecovery(t)
		p := n.partition("slow", 0)
		ask := map[string]func() error{
			"a produce": func() error {
				_,
					err := p.Append(replica.AppendRequest{Batch: testBatch("b"), Acks: 1})
				return err
			},
			"a fetch":  func() error { _, err := p.Read(fetch(0)); return err },
			"anything": p.Serving,
		}
		const enough = replica.RecoveryWait / 2
		responses := make(chan error, len(ask))
		for _, f := range ask {
			go func() { responses <- f() }()
		}
		time.Sleep(enough)
		synctest.Wait()
		if len(responses) > 0 {
			t.Errorf("somebody didn't wait: %v", <-responses)
		}
		time.Sleep(enough)
		for range ask {
			if err := <-responses; !errors.Is(err, replica.ErrNotLeader) {
				t.Errorf("when it has taken too long: %v", err)
			}
		}
		before := time.Now()
		for what, f := range ask {
			if err := f(); !errors.Is(err, replica.ErrNotLeader) || time.Since(before) > 0 {
				t.Errorf("%s later: %v after %v", what, err, time.Since(before))
			}
		}
		release()
		synctest.Wait()
		for what, f := range ask {
			if err := f(); err != nil {
				t.Errorf("%s in the end: %v", what, err)
			}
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
		for patience := time.After(10 * time.Second); ; {
			select {
			case got := <-dialed:
				if got == node {
					return
				}
			case <-patience:
				t.Fatalf("nobody follows broker %d", node)
			}
		}
	}
	if _, err := n.partition("slow", 0).ReadAsReplica(replica.ReplicaRead{ReplicaID: 2}); !errors.Is(err,
		replica.ErrRecovering) {
		t.Errorf("a follower that asks for it: %v", err)
	}
	if _, err := n.partition("slow", 0).Append(replica.AppendRequest{Batch: testBatch("marker"), Acks: -1,
		Origin: storage.OriginCoordinator}); !errors.Is(err, replica.ErrRecovering) {
		t.Errorf("a coordinator: %v", err)
	}
	soon(t, n, "the slow one's leader", n.leading("slow", 3, 1))
	soon(t, n, "the other's leader", n.leading("quick", 2, 1))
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
			t.Errorf("the recovery went on: %v", op)
		}
		return nil
	})
	release()
	went.Wait()
	fs.SetFault(nil)
	n.create("slow", 1)
	if info := mustAppend(t, n.partition("slow", 0), "b"); info.FirstOffset != 0 {
		t.Errorf("%+v", info)
	}
}
