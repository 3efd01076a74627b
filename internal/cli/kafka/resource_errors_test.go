package kafka_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestTopics_describes_all_of_many_topics(t *testing.T) {
	testkit.Slow(t)
	const topics = 12_000
	b := kbrokertest.Start(t)
	admin := kadm.NewClient(testkit.ClientOf(t, b.Addr()))
	admin.SetTimeoutMillis(300_000) // after a timeout, the client would create the same topics again
	var all []string
	for len(all) < topics {
		var names []string
		for range 4000 {
			names = append(names, fmt.Sprint("topic-", len(all)+len(names)))
		}
		created := testkit.Must(admin.CreateTopics(t.Context(), 1, 1, map[string]*string{"min.insync.replicas": new("2")},
			names...))
		testkit.Check(t, created.Error())
		all = append(all, names...)
	}

	out, errs, code := run(t, b.Addr(), "kafka-topics --describe --under-min-isr-partitions")
	expect.Equal(t, "exit code; "+errs, code, 0)
	expect.Equal(t, "rows", strings.Count(out, "\n"), topics)

	// Kafka's tool names all topics in one request.
	for _, topic := range testkit.Must(admin.DescribeTopicConfigs(t.Context(), all...)) {
		expect.RequireNoError(t, "the configs of "+topic.Name, topic.Err)
	}
}

func TestTools_do_not_drop_the_error_of_a_resource(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	b.ProduceText(t, "orders", "one", "two")
	const reset = "kafka-consumer-groups --reset-offsets --group billing --execute "
	run(t, b.Addr(), reset+"--topic orders --to-offset 1")
	run(t, b.Addr(), "kafka-configs --alter --user alice --add-config SCRAM-SHA-256=[password=a]")

	ofOrders := func(api string) kbrokertest.Fault {
		return kbrokertest.Fault{API: api, Topic: "orders", Error: "UNKNOWN_SERVER_ERROR", Times: 100}
	}
	for _, c := range []struct {
		line  string
		fault kbrokertest.Fault
	}{
		{"kafka-topics --describe --under-min-isr-partitions", ofOrders("DescribeConfigs")},
		{"kafka-topics --describe", ofOrders("Metadata")},
		{"kafka-get-offsets", ofOrders("Metadata")},
		{"kafka-consumer-groups --describe --group billing", ofOrders("OffsetFetch")},
		{"kafka-consumer-groups --describe --group billing --state",
			kbrokertest.Fault{API: "ConsumerGroupDescribe", Error: "UNKNOWN_SERVER_ERROR", Times: 100}},
		{reset + "--all-topics --to-current", ofOrders("OffsetFetch")},
		{reset + "--topic orders --to-current", ofOrders("OffsetFetch")},
		{"kafka-streams-application-reset --application-id billing --input-topics orders --shift-by 0",
			ofOrders("OffsetFetch")},
		{"kafka-configs --describe --user alice",
			kbrokertest.Fault{API: "DescribeUserScramCredentials", Error: "DUPLICATE_RESOURCE", Times: 100}},
	} {
		if out, errs, code := run(t, b.Addr(), c.line); code != 0 {
			t.Fatalf("%s without a fault: exit code %d: %s%s", c.line, code, out, errs)
		}
		fault := b.Fail(t, c.fault)
		out, errs, code := run(t, b.Addr(), c.line)
		fault.Remove()
		// Like the originals, these two tools print an error and exit with 0.
		exitsWithZero := strings.HasPrefix(c.line, "kafka-consumer-groups") || c.line == "kafka-get-offsets"
		if (code == 0) != exitsWithZero || !strings.Contains(out+errs, "Exception") {
			t.Errorf("%s with a fault in %s: got exit code %d, want the error:\n%s%s", c.line, c.fault.API, code, out, errs)
		}
	}
	committed := testkit.Must(kadm.NewClient(testkit.ClientOf(t, b.Addr())).FetchOffsets(t.Context(), "billing"))
	expect.Equal(t, "the group's offset", committed["orders"][0].At, 1)
}
