package kbrokertest_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// A partition moves to other brokers and gets more replicas while records are written, as with
// kafka-reassign-partitions. No record may be lost.
func TestCluster_REPL_08_REPL_07_ADM_04_partitions_move_between_brokers(t *testing.T) {
	c := kbrokertest.StartCluster(t, 3)
	ctx := testContext(t)
	cl := clusterClient(t, c, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MaxVersions(byName()))
	admin := kadm.NewClient(cl)
	testkit.CreateTopic(t, cl, "t", 1, 1, "min.insync.replicas=2")
	written := 0
	write := func() {
		t.Helper()
		for range 20 {
			testkit.Produce(t, cl, &kgo.Record{Topic: "t", Value: fmt.Append(nil, written)})
			written++
		}
	}
	replicas := func() kadm.PartitionDetail {
		t.Helper()
		topics, err := admin.ListTopics(ctx, "t")
		testkit.Check(t, err)
		return topics["t"].Partitions[0]
	}
	write()
	from := replicas().Leader
	var others []int32
	for id := int32(1); id <= 3; id++ {
		if id != from {
			others = append(others, id)
		}
	}
	for _, to := range [][]int32{{others[0]}, {others[1], from}, {from, others[0], others[1]}, {others[1], from}} {
		var req kadm.AlterPartitionAssignmentsReq
		req.Assign("t", 0, to)
		answers, err := admin.AlterPartitionAssignments(ctx, req)
		testkit.Check(t, errors.Join(err, answers.Error()))
		write()
		until(t, fmt.Sprintf("the replicas are %v", to), func() bool {
			under, err := admin.ListPartitionReassignments(ctx, nil)
			testkit.Check(t, err)
			p := replicas()
			return len(under) == 0 && slices.Equal(p.Replicas, to) && len(p.ISR) == len(to)
		})
		write()
		if _, err := admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{"t": {0: {}}}); err != nil {
			t.Fatal(err)
		}
		until(t, "the first replica leads", func() bool { return replicas().Leader == to[0] })
	}
	reader := clusterClient(t, c, kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	for n := 0; n < written; {
		for _, r := range reader.PollFetches(ctx).Records() {
			if string(r.Value) != fmt.Sprint(n) {
				t.Fatalf("read %s, want %d", r.Value, n)
			}
			n++
		}
		if ctx.Err() != nil {
			t.Fatalf("%d of %d were read", n, written)
		}
	}
}
