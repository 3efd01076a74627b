package kafka_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// awaitOutput runs a tool until its output matches a pattern.
func awaitOutput(t *testing.T, b *kbrokertest.Broker, line, pattern string) {
	t.Helper()
	testkit.Eventually(t, 20*time.Second, func() error {
		if r := runClient(t, b, "", line); !regexp.MustCompile(pattern).MatchString(r.out) {
			return fmt.Errorf("%s: got %q and %.300q, want %s", line, r.out, r.errs, pattern)
		}
		return nil
	})
}

func TestTools_with_a_stopped_broker(t *testing.T) {
	t.Parallel()
	c := kbrokertest.StartCluster(t, 3)
	b := c.Broker(1)
	const create = "kafka-topics --create --topic "
	runClient(t, b, "", create+"orders --replica-assignment 1,3").succeeds(t)
	runClient(t, b, "", create+"moving --replica-assignment 1").succeeds(t)
	runClient(t, b, "", create+"degraded --replica-assignment 1:3").succeeds(t)
	c.Produce(t, "orders", kbrokertest.NewRecord{Partition: new(int32(0))},
		kbrokertest.NewRecord{Partition: new(int32(1))})
	c.SetOffsets(t, "billing", kbrokertest.NewOffset{Topic: "orders", Offset: "start"})
	c.Stop(3)
	awaitOutput(t, b, "kafka-topics --describe --topic orders --unavailable-partitions", "Partition: 1\tLeader: none")

	t.Run("a group is described, and reset only where there is a leader", func(t *testing.T) {
		const describe, reset = "kafka-consumer-groups --describe --group billing",
			"kafka-consumer-groups --reset-offsets --execute --group billing "
		for _, how := range []string{"--to-latest", "--to-offset 1", "--shift-by 1", "--by-duration PT0S"} {
			if r := runClient(t, b, "", reset+"--topic orders "+how); !strings.Contains(r.out, "LEADER_NOT_AVAILABLE") {
				t.Errorf("%s: got %q, want an error for the partition without a leader", r.line, r.out)
			}
		}
		awaitOutput(t, b, describe, `orders +0 +0 +1 +1 .*\n.*orders +1 +0 +- +- `)

		runClient(t, b, "", reset+"--topic orders:0 --shift-by 1").succeeds(t)
		awaitOutput(t, b, describe, `orders +0 +1 +1 +0 `)
	})

	t.Run("a move is not under-replication", func(t *testing.T) {
		admin := kadm.NewClient(testkit.ClientOf(t, b.Addr()))
		testkit.Must(admin.AlterPartitionAssignments(t.Context(), kadm.AlterPartitionAssignmentsReq{"moving": {0: {3}}}))
		awaitOutput(t, b, "kafka-topics --describe --topic moving",
			`ReplicationFactor: 1\t.*\n.*Isr: 1\tAdding Replicas: 3\tRemoving Replicas: 1\tElr`)
		const underReplicated = "kafka-topics --describe --under-replicated-partitions --topic moving,degraded"
		awaitOutput(t, b, underReplicated, `^\tTopic: degraded\t.*\n$`)

		c.Fail(t, kbrokertest.Fault{API: "ListPartitionReassignments", NoAnswer: true, Times: kbrokertest.Always})
		out := runClient(t, b, "", underReplicated).succeeds(t)
		expect.Equal(t, "partitions if the moves can't be listed", strings.Count(out, "\n"), 2)
	})
}

func TestTopics_describe_asks_for_no_moves_if_all_replicas_are_in_sync(t *testing.T) {
	b := startWithOrders(t)
	runClient(t, b, "", "kafka-topics --describe").succeeds(t)
	expect.Equal(t, "requests", b.CountRequests(t, kbrokertest.RequestFilter{API: "ListPartitionReassignments"}), 0)
}
