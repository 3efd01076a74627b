package cluster

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// heartbeats tells who waits for it which broker has just answered a member's heartbeat.
type heartbeats chan int32

// OnBrokerE2E is part of kgo.HookBrokerE2E.
func (h heartbeats) OnBrokerE2E(b kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	if key != int16(kmsg.ConsumerGroupHeartbeat) || e.Err() != nil {
		return
	}
	select {
	case h <- b.NodeID:
	default:
	}
}

func (h heartbeats) await(t *testing.T, broker int32) {
	t.Helper()
	for limit := time.After(patience); ; {
		select {
		case from := <-h:
			if from == broker {
				return
			}
		case <-limit:
			t.Fatalf("broker %d answers no heartbeat", broker)
		}
	}
}

// TestConsumerGroup_NGRP_31 kills the coordinator of a group. Its members keep their partitions and epochs, and commit.
func TestConsumerGroup_NGRP_31_goes_on_at_another_coordinator(t *testing.T) {
	t.Parallel()
	c := start(t, "--set", "group.consumer.min.heartbeat.interval.ms=500",
		"--set", "group.consumer.heartbeat.interval.ms=500")
	awaitWell(t, c)
	adm := kadm.NewClient(client(t, c))
	testkit.CreateTopic(t, client(t, c), "t", 4, 3)
	lost := make(chan map[string][]int32, 10)
	moved := func(_ context.Context, _ *kgo.Client, p map[string][]int32) {
		if len(p) > 0 {
			lost <- p
		}
	}
	assigned, noteAssigned := context.WithCancel(t.Context())
	defer noteAssigned()
	got := func(_ context.Context, _ *kgo.Client, p map[string][]int32) {
		if len(p) > 0 {
			noteAssigned()
		}
	}
	member := func() heartbeats {
		h := make(heartbeats)
		cl := client(t, c, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.ServerSideBalancer(),
			kgo.OnPartitionsRevoked(moved), kgo.OnPartitionsLost(moved), kgo.AutoCommitInterval(100*time.Millisecond),
			kgo.OnPartitionsAssigned(got), kgo.WithHooks(h))
		go func() {
			for !cl.PollFetches(context.Background()).IsClientClosed() {
			}
		}()
		return h
	}
	settled := func(members int) (g kadm.DescribedConsumerGroup) {
		t.Helper()
		testkit.Eventually(t, patience, func() error {
			groups, err := adm.DescribeConsumerGroups(t.Context(), "g")
			if err != nil { // a client that was told of the dead broker would go on asking it
				adm = kadm.NewClient(client(t, c))
			} else if g = groups["g"]; g.State != "Stable" || len(g.Members) != members {
				err = fmt.Errorf("the group is %+v", g)
			}
			return err
		})
		return g
	}
	first := member()
	settled(1)
	// The group is stable before the client has taken its assignment. Until then, it has nothing to give up.
	testkit.Await(t, patience, "the first assignment", func() bool { return assigned.Err() != nil })
	second := member()
	before := settled(2)
	<-lost // what the first one gave to the second
	l := startLoad(t, c, "t")

	found := adm.FindGroupCoordinators(t.Context(), "g")["g"]
	if found.Err != nil {
		t.Fatal(found.Err)
	}
	// franz-go 1.22 asks a dead coordinator for ever if it dies while a member fetches the offsets that it begins at.
	for range 2 {
		first.await(t, found.NodeID)
		second.await(t, found.NodeID)
	}
	c.Nodes[found.NodeID-1].Kill()
	coordinator := settled(2).Coordinator.NodeID
	for range 2 { // a member sends the next one once it has done what the last answer says
		first.await(t, coordinator)
		second.await(t, coordinator)
	}
	after := settled(2)
	if after.Epoch != before.Epoch || len(lost) > 0 {
		t.Errorf("the group went from epoch %d to %d, partitions were lost %d times", before.Epoch, after.Epoch, len(lost))
	}
	l.stop()
	<-l.done
	testkit.Eventually(t, patience, func() error {
		committed := int64(0)
		offsets, err := adm.FetchOffsets(t.Context(), "g")
		offsets.Each(func(o kadm.OffsetResponse) { committed += o.At })
		if err == nil && committed != int64(len(l.acked)) {
			err = fmt.Errorf("%d of %d records are committed", committed, len(l.acked))
		}
		return err
	})
}
