package cluster

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// A broker whose disk budget is used up hands over its leaderships, and leaves the ISR of partitions for which it has
// no room as a follower. The producer gets no error. It doesn't have to wait for replica.lag.time.max.ms or a session
// timeout, which are long in this test.
func TestFullDisk_others_lead_what_they_have_room_for(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Key: key, Args: []string{
		"--set", "min.insync.replicas=2", "--set", "replica.lag.time.max.ms=3600000", "--set",
		"broker.session.timeout.ms=60000",
	}, NodeArgs: func(i int) []string {
		if i == 0 {
			return []string{"--disk-budget", "16MiB"}
		}
		return nil
	}})
	cl := client(t, c, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	testkit.CreateTopic(t, cl, "t", 3, 3, "retention.ms=-1")
	awaitWell(t, c)
	topics, err := kadm.NewClient(cl).ListTopics(t.Context(), "t")
	if err != nil || topics.Error() != nil {
		t.Fatalf("listing topic t: %v, %v", err, topics.Error())
	}
	var own, other int32
	for _, p := range topics["t"].Partitions {
		if p.Leader == 1 {
			own = p.Partition
		} else {
			other = p.Partition
		}
	}
	write := func(partition int32) {
		t.Helper()
		written := make(chan error, 1)
		r := &kgo.Record{Topic: "t", Partition: partition, Value: bytes.Repeat([]byte{'v'}, 900<<10)}
		cl.Produce(t.Context(), r, func(_ *kgo.Record, err error) { written <- err })
		select {
		case err := <-written:
			testkit.Check(t, err)
		case <-time.After(patience):
			t.Fatal("a producer waits for a follower without room")
		}
	}
	for range 17 {
		write(other)
	}
	write(own) // it has no room for this as a leader; as a follower it has the reserve
	await(t, c, func(s httpapi.ClusterStatus) error {
		if n := node(s, 1); n.State != httpapi.NodeFull || n.Leaders != 0 {
			return fmt.Errorf("node 1 is %s and leads %d", n.State, n.Leaders)
		}
		return nil
	})
	wantStatus(t, c.Nodes[1], 1, "1 full", "the disk of broker 1 is full")
	for range 2 { // more than the reserve
		write(own)
		write(other)
	}
	await(t, c, func(s httpapi.ClusterStatus) error {
		if s.Partitions.UnderReplicated != 2 || s.Partitions.UnderMinISR != 0 {
			return fmt.Errorf("%+v", s.Partitions)
		}
		return nil
	})
}
