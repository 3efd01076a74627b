package kafka_test

import (
	"bytes"
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/cli/kafka"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

var noAutoCreation = kbrokertest.Set("auto.create.topics.enable", "false")

// startVerifiableConsumer consumes one record of the topic "late" in the group "g". wait returns the tool's events.
func startVerifiableConsumer(ctx context.Context, t *testing.T, broker, options string) (wait func() string) {
	var out, errs bytes.Buffer
	args := strings.Fields("--topic late --group-id g --max-messages 1 --bootstrap-server " + broker + " " + options)
	code := make(chan int, 1)
	go func() {
		code <- kafka.Call(ctx, "kafka-verifiable-consumer", args, kafka.IO{Out: &out, Err: &errs})
	}()
	return func() string {
		if got := <-code; got != 0 && ctx.Err() == nil {
			t.Errorf("exit code %d: %s", got, &errs)
		}
		return out.String()
	}
}

func TestVerifiableConsumer_joins_while_its_topic_is_missing(t *testing.T) {
	events := regexp.MustCompile(`(?s)"partitions_assigned","partitions":\[\].*"partitions_assigned","partitions":\[\{` +
		`.*"records_consumed"`)
	for _, options := range []string{"--group-protocol classic", "--group-protocol consumer",
		"--group-instance-id one", "--group-instance-id one --group-protocol consumer"} {
		t.Run(options, func(t *testing.T) {
			t.Parallel()
			b := kbrokertest.Start(t, noAutoCreation, kbrokertest.Set("group.consumer.assignment.interval.ms", "0"))
			wait := startVerifiableConsumer(testkit.Within(t, time.Minute), t, b.Addr(), options)
			b.Wait(t, kbrokertest.Group("g").Stable().Members(1))

			b.Evict(t, "g", b.GroupInfo(t, "g").Members[0].ID)
			b.Wait(t, kbrokertest.Group("g").Stable().Members(1))

			b.CreateTopics(t, kbrokertest.NewTopic{Name: "late"})
			b.ProduceText(t, "late", "a")
			if got := wait(); !events.MatchString(got) {
				t.Errorf("got the events\n%swant an empty assignment, the partition, and its record", got)
			}
		})
	}
}

func TestVerifiableConsumer_without_its_topic_assigns_the_other_members_topics_and_leaves(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, noAutoCreation, kbrokertest.Topic("other", 1))
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	wait := startVerifiableConsumer(ctx, t, b.Addr(), "")
	b.Wait(t, kbrokertest.Group("g").Stable().Members(1))

	b.ProduceText(t, "other", "a")
	other := testkit.ClientOf(t, b.Addr(), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("other"),
		kgo.Balancers(kgo.RangeBalancer()))
	expect.Equal(t, "records of the other member", testkit.Poll(t, other, 1), []string{"a"})
	expect.Equal(t, "members", len(b.GroupInfo(t, "g").Members), 2)

	interrupt()
	wait()
	expect.Equal(t, "members after the interrupt", len(b.GroupInfo(t, "g").Members), 1)
}

// kgo falls back to the classic protocol, so the waiting member's rejection must not end the tool.
func TestVerifiableConsumer_waits_for_its_topic_on_a_broker_without_the_consumer_protocol(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, noAutoCreation, kbrokertest.KafkaVersion("3.9"))
	wait := startVerifiableConsumer(testkit.Within(t, time.Minute), t, b.Addr(), "--group-protocol consumer")
	testkit.Await(t, time.Minute, "the rejected heartbeat", func() bool {
		return len(b.Requests(t, kbrokertest.RequestFilter{API: "ConsumerGroupHeartbeat"})) > 0
	})

	b.CreateTopics(t, kbrokertest.NewTopic{Name: "late"})
	b.ProduceText(t, "late", "a")
	expect.Equal(t, "the record is consumed", strings.Contains(wait(), "records_consumed"), true)
}
