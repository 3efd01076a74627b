package cluster

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

// A node learns whether another one has replaced it as leader before it answers.
func TestNode_AwaitLatestMetadata_completes_only_with_all_committed_changes(t *testing.T) {
	ask := func(n *testNode, index func() uint64) (answer chan error) {
		answer = make(chan error, 1)
		want := index()
		n.AwaitLatestMetadata(func(err error) {
			if err == nil && n.latest.Load().Index < want {
				err = fmt.Errorf("it completed at index %d, but %d was committed before the call", n.latest.Load().Index, want)
			}
			answer <- err
		})
		return answer
	}
	synctest.Test(t, func(t *testing.T) {
		net, c, other := threeAndController(t)
		change := func(value string) {
			t.Helper()
			if _, err := c.Do(context.Background(),
				metadatatest.Records(metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceBroker},
					Key: "log.retention.ms", Value: &value})); err != nil {
				t.Fatal(err)
			}
		}
		committed := func() uint64 { return c.Image().Index }
		for _, n := range net.nodes {
			change("1000")
			for range 3 { // calls at the same time share a question
				defer func(answer chan error) {
					expect.ErrorIs(t, fmt.Sprint("AwaitLatestMetadata on node ", n.NodeID()), <-answer, nil)
				}(ask(n, committed))
			}
		}
		time.Sleep(time.Second)

		net.cutOff(other.NodeID(), true)
		change("2000")
		answer := ask(other, committed)
		time.Sleep(time.Second)
		select {
		case err := <-answer:
			t.Fatalf("AwaitLatestMetadata completed (%v) while the node is cut off, want it to wait", err)
		default:
		}
		net.cutOff(other.NodeID(), false)
		expect.ErrorIs(t, "AwaitLatestMetadata once the node is connected again", <-answer, nil)

		net.cutOff(other.NodeID(), true)
		expect.ErrorIs(t, "AwaitLatestMetadata while the node stays cut off", <-ask(other, committed), quorum.ErrNoController)

		answer = ask(other, committed)
		other.stop()
		expect.ErrorIs(t, "AwaitLatestMetadata while the node stops", <-answer, replica.ErrShuttingDown)
		expect.ErrorIs(t, "AwaitLatestMetadata after the node has stopped", <-ask(other, committed), replica.ErrShuttingDown)
	})
}

// What was committed before is carried out: the node finds the new partitions that it hosts.
func TestNode_CatchUp_returns_once_committed_changes_are_applied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net, c, other := threeAndController(t)
		for i := range 20 {
			name := fmt.Sprint("t", i)
			c.assign(name, []int32{other.NodeID()})
			testkit.Check(t, other.CatchUp(t.Context()))
			_, err := other.Partition(name, 0)
			expect.ErrorIs(t, "looking up "+name+"-0 after CatchUp", err, nil)
		}

		net.cutOff(other.NodeID(), true)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		expect.ErrorIs(t, "CatchUp while the node is cut off", other.CatchUp(ctx), context.DeadlineExceeded)
	})
}

func TestNode_deletes_nothing_by_configs_that_it_cannot_confirm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net, c, other := threeAndController(t)
		configure := func(topic, key, value string) {
			c.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: topic}, key, value)
		}
		kept := map[string]int{"raised": 2, "expired": 0, "uncompacted": 2, "compacted": 1}
		for topic := range kept {
			c.assign(topic, []int32{other.NodeID()})
			if strings.HasSuffix(topic, "compacted") {
				configure(topic, "cleanup.policy", "compact")
				configure(topic, "min.compaction.lag.ms", "10000")
			} else {
				configure(topic, "retention.ms", "10000")
			}
			testkit.Check(t, other.CatchUp(t.Context()))
			for range 2 {
				b := batch.NewBuilder().Append(time.Now().UnixMilli(), []byte("key"), []byte("value")).Build()
				testkit.Must(other.partition(topic, 0).Append(replica.AppendRequest{Batch: testkit.Must(batch.Parse(b))}))
			}
			testkit.Check(t, other.RollTopic(topic))
		}

		net.cutOff(other.NodeID(), true)
		configure("raised", "retention.ms", "-1")
		configure("uncompacted", "cleanup.policy", "delete")
		time.Sleep(time.Minute)
		net.cutOff(other.NodeID(), false)
		time.Sleep(time.Minute)

		other.applyRetention(t.Context(), everyPartition)
		for topic, want := range kept {
			expect.Equal(t, "records of the topic "+topic, len(contents(t, other.partition(topic, 0))), want)
		}
	})
}
