package broker

import (
	"fmt"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/share/sharecoord"
)

// asks sends one operation for each of many groups to a broker, and returns the responses.
func asks(t *testing.T, b *Broker, op sharecoord.Operation) []sharecoord.Result {
	t.Helper()
	const groups = 40
	answers := make([]sharecoord.Result, groups)
	done := make(chan struct{}, groups)
	var ops []*sharecoord.Operation
	for i := range groups {
		o := op
		o.Key.Group = fmt.Sprintf("group %d", i)
		o.Key.TopicID = b.current.Load().node.Image().Topic("seeded").ID
		o.Done = func(a sharecoord.Result) {
			answers[i] = a
			done <- struct{}{}
		}
		ops = append(ops, &o)
	}
	b.current.Load().shareStates.router.Do(ops)
	for range groups {
		select {
		case <-done:
		case <-time.After(30 * time.Second):
			t.Fatal("an operation isn't answered")
		}
	}
	for i, a := range answers {
		if a.Code != 0 {
			t.Errorf("group %d: %+v", i, a)
		}
	}
	return answers
}

// Every broker can access the state of every share partition, and acknowledged writes survive the loss of the
// coordinator (SHARE-21).
func TestCluster_share_states(t *testing.T) {
	c := newTestCluster(t, 3, testKey)
	c.mustStart(map[string]string{"bootstrap-expect": "3", "topic": "seeded:1", "kafka:default.replication.factor": "3",
		"kafka:share.coordinator.state.topic.num.partitions": "6"}, 0, 1, 2)
	asks(t, c.brokers[0], sharecoord.Operation{Kind: sharecoord.Initialize, StartOffset: 5})
	asks(t, c.brokers[1], sharecoord.Operation{Kind: sharecoord.Write, StartOffset: 7,
		Batches: []sharecoord.Batch{{First: 8, Last: 9, State: 2, Count: 1}}})
	c.stop(0)
	for i, a := range asks(t, c.brokers[2], sharecoord.Operation{Kind: sharecoord.Read, LeaderEpoch: 1}) {
		if a.StartOffset != 7 || len(a.Batches) != 1 {
			t.Errorf("group %d: %+v", i, a)
		}
	}
	asks(t, c.brokers[1], sharecoord.Operation{Kind: sharecoord.Delete})
}
