package native_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// prints runs a command, whose whole output must be this.
func (s shell) prints(line, want string) {
	s.t.Helper()
	if out, err := s.run("", strings.Fields(line)...); err != nil || out != want {
		s.t.Errorf("%s prints %q, %v; want %q", line, out, err, want)
	}
}

func TestConsume_waits_for_slow_responses(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1), kbrokertest.Set("group.initial.rebalance.delay.ms", "1200"))
	s := shell{t, b.Addr()}
	b.ProduceText(t, "orders", "one", "two")
	b.Fail(t, kbrokertest.Fault{API: "Fetch", Delay: 1200 * time.Millisecond})
	s.prints("consume orders", "one\ntwo\n")
	s.prints("consume orders -g billing", "one\ntwo\n")
}

func TestConsume_reports_that_it_did_not_reach_the_end_offsets(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 2))
	s := shell{t, b.Addr()}
	first, second := int32(0), int32(1)
	b.Produce(t, "orders", kbrokertest.NewRecord{Value: []byte("a"), Partition: &first},
		kbrokertest.NewRecord{Value: []byte("b"), Partition: &second})
	for _, test := range []struct{ api, refusal, line, want string }{
		{"Fetch", "NOT_LEADER_OR_FOLLOWER", "consume orders -p 1 --timeout 300ms", "partition 1 is at offset 0 of 1"},
		{"Fetch", "OFFSET_OUT_OF_RANGE", "consume orders", "deleted before they were read"},
		{"Fetch", "TOPIC_AUTHORIZATION_FAILED", "consume orders", "TOPIC_AUTHORIZATION_FAILED"},
		{"ListOffsets", "UNKNOWN_SERVER_ERROR", "consume orders", "cannot list the offsets of partition 1 of orders"},
	} {
		b.Fail(t, kbrokertest.Fault{API: test.api, Topic: "orders", Partition: &second, Error: test.refusal,
			Times: kbrokertest.Always})
		s.rejected(test.line, test.want)
		s.prints("consume orders -p 0", "a\n")
		b.RemoveFaults()
	}
	b.Fail(t, kbrokertest.Fault{API: "OffsetCommit", Error: "GROUP_AUTHORIZATION_FAILED", Times: kbrokertest.Always})
	s.rejected("consume orders -g billing", "cannot commit the offsets of group billing")
}

func TestConsume_ends_where_the_last_offsets_have_no_records(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	s := shell{t, b.Addr()}
	begin := func(id, value string) *kgo.Client {
		client := testkit.ClientOf(t, b.Addr(), kgo.TransactionalID(id))
		testkit.Check(t, client.BeginTransaction())
		testkit.Produce(t, client, &kgo.Record{Topic: "orders", Value: []byte(value)})
		return client
	}
	end := func(client *kgo.Client, how kgo.TransactionEndTry, records int64) {
		testkit.Check(t, client.EndTransaction(t.Context(), how))
		for out := ""; !strings.Contains(out, fmt.Sprintf(`"endOffset":%d`, records)); { // the marker is written later
			out, _ = s.run("", "topic", "show", "orders", "--json")
		}
	}
	end(begin("a", "committed"), kgo.TryCommit, 2)
	s.prints("consume orders", "committed\n")
	aborted := begin("b", "aborted")
	begin("c", "open")
	end(aborted, kgo.TryAbort, 5)
	s.prints("consume orders", "committed\naborted\nopen\n")
	// The last stable offset is after the aborted record and before its marker.
	s.prints("consume orders --isolation-level read_committed -g billing", "committed\n")
	s.want("", "group show billing --json", `"committed":3`)
}

func TestConsume_applies_the_isolation_level_of_its_client_config(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	s := shell{t, b.Addr()}
	b.ProduceText(t, "orders", "plain")
	client := testkit.ClientOf(t, b.Addr(), kgo.TransactionalID("a"))
	testkit.Check(t, client.BeginTransaction())
	testkit.Produce(t, client, &kgo.Record{Topic: "orders", Value: []byte("aborted")})
	testkit.Check(t, client.EndTransaction(t.Context(), kgo.TryAbort))

	committed := "consume orders " + clientConfig(t, "isolation.level = READ_COMMITTED \r")
	s.prints(committed, "plain\n")
	s.prints(committed+" --isolation-level read_uncommitted", "plain\naborted\n")
	s.prints("consume orders "+clientConfig(t, "group.id=billing"), "plain\naborted\n")
	mistyped := "consume orders " + clientConfig(t, "isolation.level=committed")
	s.rejected(mistyped, `invalid isolation.level "committed": must be read_committed or`)
	s.prints(mistyped+" --isolation-level read_committed", "plain\n")
}

func TestConsume_a_group_resumes_from_its_offsets(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	s := shell{t, b.Addr()}
	b.ProduceText(t, "orders", "old")
	s.prints("consume orders -g billing --from end", "")
	b.ProduceText(t, "orders", "one", "two", "three")
	s.prints("consume orders -g billing --from end -n 1", "one\n")
	s.prints("consume orders -g billing", "two\nthree\n")
	s.prints("consume orders -g billing", "")
	s.prints("consume orders --from end --follow --timeout 100ms", "")
}

func TestConsume_leaves_partitions_to_the_other_members(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 2))
	for p := range int32(2) {
		b.Produce(t, "orders", kbrokertest.NewRecord{Value: []byte("a record"), Partition: &p})
	}
	// This member revokes a partition only in a second rebalance.
	testkit.ClientOf(t, b.Addr(), kgo.ConsumeTopics("orders"), kgo.ConsumerGroup("billing"),
		kgo.DisableAutoCommit(), kgo.HeartbeatInterval(400*time.Millisecond))
	b.Wait(t, kbrokertest.Group("billing").Assigned(2))
	shell{t, b.Addr()}.prints("consume orders -g billing", "a record\n")
}

// onWrite is a writer that calls a function.
type onWrite func(string)

func (f onWrite) Write(b []byte) (int, error) {
	f(string(b))
	return len(b), nil
}

func TestConsume_says_what_it_waits_for_and_continues_after_a_repair(t *testing.T) {
	for _, follow := range []string{"--follow=false", "--follow"} {
		t.Run(follow, func(t *testing.T) {
			t.Parallel()
			b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
			b.ProduceText(t, "orders", "one", "two")
			b.Fail(t, kbrokertest.Fault{API: "Fetch", Error: "KAFKA_STORAGE_ERROR", Times: kbrokertest.Always})
			notices := ""
			repair := onWrite(func(line string) {
				notices += line
				b.RemoveFaults()
			})
			out, err := shell{t: t}.executeWith(t.Context(), repair, "", "consume", "orders", "--from=1", "-n1",
				"--timeout=1m", follow, "-b", b.Addr())
			if err != nil || out != "two\n" || strings.Count(notices, "Waiting at offset 1 of orders-0") != 1 ||
				!strings.Contains(notices, "--accept-loss orders-0") {
				t.Errorf("output %q, notices %q, error %v", out, notices, err)
			}
		})
	}
}
