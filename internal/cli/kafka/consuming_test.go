package kafka_test

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/cli/kafka"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// clientRun is the outcome of a producer or consumer tool.
type clientRun struct {
	line, out, errs string
	code            int
}

// runClient calls a tool with the words of line, followed by exact, which may be empty or contain spaces. A tool that
// hangs is interrupted.
func runClient(t *testing.T, b *kbrokertest.Broker, input, line string, exact ...string) clientRun {
	t.Helper()
	words := append(strings.Fields(line), exact...)
	var out bytes.Buffer
	var errs testkit.Output
	code := kafka.Call(testkit.Within(t, 20*time.Second), words[0], append(words[1:], "--bootstrap-server", b.Addr()),
		kafka.IO{In: strings.NewReader(input), Out: &out, Err: &errs})
	return clientRun{strings.Join(words, " "), out.String(), errs.String(), code}
}

// succeeds checks the exit code, and returns the standard output.
func (r clientRun) succeeds(t *testing.T) string {
	t.Helper()
	if r.code != 0 {
		t.Errorf("%s: got exit code %d, want 0: %.300s", r.line, r.code, r.errs)
	}
	return r.out
}

func (r clientRun) failsWith(t *testing.T, message string) {
	t.Helper()
	if r.code != 1 || !strings.Contains(r.errs, message) {
		t.Errorf("%s: got exit code %d and %.300q, want 1 and %q", r.line, r.code, r.errs, message)
	}
}

// startWithOrders starts a broker whose topic orders has the records one, two and three.
func startWithOrders(t *testing.T) *kbrokertest.Broker {
	t.Helper()
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	b.ProduceText(t, "orders", "one", "two", "three")
	return b
}

// committedBy returns a group's committed offsets.
func committedBy(t *testing.T, b *kbrokertest.Broker, group string) (offsets []int64) {
	t.Helper()
	for _, g := range b.Groups(t) {
		for _, p := range g.Partitions {
			if g.ID == group && p.Committed >= 0 {
				offsets = append(offsets, p.Committed)
			}
		}
	}
	return offsets
}

func TestConsumers_commit_only_what_Kafkas_tools_commit(t *testing.T) {
	b := startWithOrders(t)
	const (
		console = "kafka-console-consumer --topic orders --from-beginning --max-messages 2 "
		perf    = "kafka-consumer-perf-test --topic orders --num-records 2 "
		off     = " --command-property enable.auto.commit=false"
	)
	offFile := testkit.TempFile(t, "off.properties", "enable.auto.commit = FALSE \n")
	for group, test := range map[string]struct {
		line string
		want []int64
	}{
		"default":        {console + "--group default", []int64{2}},
		"on":             {console + "--group on --command-property enable.auto.commit=true", []int64{2}},
		"property":       {console + "--command-property group.id=property", []int64{2}},
		"often":          {console + "--group often --command-property auto.commit.interval.ms=1", []int64{2}},
		"off":            {console + "--group off" + off, nil},
		"off-in-file":    {console + "--group off-in-file --consumer.config " + offFile, nil},
		"off-kip-848":    {console + "--group off-kip-848 --command-property group.protocol=consumer" + off, nil},
		"no-records":     {"kafka-console-consumer --topic orders --group no-records --max-messages 0", nil},
		"negative":       {"kafka-console-consumer --topic orders --group negative --from-beginning --max-messages -2", nil},
		"perf":           {perf + "--group perf", []int64{2}},
		"perf-off":       {perf + "--group perf-off" + off, nil},
		"perf-overrides": {perf + "--command-property group.id=perf-overrides", nil},
	} {
		runClient(t, b, "", test.line).succeeds(t)
		expect.Equal(t, "offsets after "+test.line, committedBy(t, b, group), test.want)
	}

	runClient(t, b, "", console+off).succeeds(t)
	runClient(t, b, "", console+"--group typo --command-property enable.auto.commit=flase").failsWith(t, "true or false")
	expect.Equal(t, "offsets after an invalid value", committedBy(t, b, "typo"), nil)
	runClient(t, b, "", console, "--group", " padded ").succeeds(t)
	expect.Equal(t, "offsets of a group whose name was padded", committedBy(t, b, "padded"), []int64{2})
}

func TestConsoleConsumer_an_empty_include_selects_nothing(t *testing.T) {
	b := startWithOrders(t)
	const line = "kafka-console-consumer --from-beginning --group g --timeout-ms 300 --include"
	runClient(t, b, "", line, "").failsWith(t, "--include is empty")
	expect.Equal(t, "records for a blank pattern", runClient(t, b, "", line, " ").succeeds(t), "")
	expect.Equal(t, "committed offsets", committedBy(t, b, "g"), nil)
}

func TestConsoleConsumer_keeps_accepting_what_is_plain(t *testing.T) {
	b := startWithOrders(t)
	for _, options := range []string{"--include orders,other", "--whitelist ord.*", "--topic orders --max-messages 1",
		"--topic orders --new-consumer --consumer-property session.timeout.ms=soon",
		"--topic orders --partition 0 --consumer-property group.id=g"} {
		out := runClient(t, b, "", "kafka-console-consumer --from-beginning --max-messages 1 "+options).succeeds(t)
		expect.Equal(t, "records with "+options, out, "one\n")
	}
}

func TestConsoleConsumer_applies_every_offset_reset(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	b.Produce(t, "orders", kbrokertest.NewRecord{Value: []byte("old"), Timestamp: time.Now().Add(-2 * time.Hour)})
	b.ProduceText(t, "orders", "recent", "last")
	b.SetOffsets(t, "known", kbrokertest.NewOffset{Topic: "orders", Offset: "2"})
	consume := func(reset string) clientRun {
		return runClient(t, b, "", "kafka-console-consumer --topic orders --max-messages 1 --command-property "+
			"auto.offset.reset="+reset)
	}

	for reset, want := range map[string]string{
		"earliest":                                    "old\n",
		"by_duration:PT1H":                            "recent\n",
		"by_duration:PT1H --group g":                  "recent\n",
		"by_duration:P99999D":                         "old\n",
		"none --group known":                          "last\n",
		"none --partition 0 --offset 1":               "recent\n",
		"by_duration:PT1H --partition 0 --offset 100": "recent\n",
	} {
		expect.Equal(t, "first record with "+reset, consume(reset).succeeds(t), want)
	}
	expect.Equal(t, "offsets after by_duration", committedBy(t, b, "g"), []int64{2})

	consume("none").failsWith(t, "NoOffsetForPartitionException")
	consume("none --group new").failsWith(t, "NoOffsetForPartitionException")
	consume("none --partition 0 --offset 100").failsWith(t, "OffsetOutOfRangeException")
	for _, invalid := range []string{"smallest", "EARLIEST", "", "by_duration", "by_duration:1h", "by_duration:-PT1H"} {
		consume(invalid+" --group new").failsWith(t, "for configuration auto.offset.reset")
	}
	expect.Equal(t, "offsets after the failures", committedBy(t, b, "new"), nil)
}

func TestConsoleConsumer_creates_a_topic_only_if_allowed(t *testing.T) {
	b := kbrokertest.Start(t)
	const line = "kafka-console-consumer --timeout-ms 200 --topic "
	runClient(t, b, "", line+"denied --command-property allow.auto.create.topics=false")
	expect.Equal(t, "number of topics", len(b.Topics(t)), 0)

	testkit.Await(t, time.Minute, "the consumer creates its topic", func() bool {
		runClient(t, b, "", line+"allowed")
		return endOffsetsOf(t, b, "allowed") != nil
	})
}

func TestConsumers_use_the_built_in_assignors(t *testing.T) {
	b := startWithOrders(t)
	const prefix = "org.apache.kafka.clients.consumer."
	for want, classes := range map[string]string{
		"range":              "com.example.StickyAssignor",
		"roundrobin":         prefix + "RoundRobinAssignor, " + prefix + "RangeAssignor",
		"sticky":             "com.example.Mine," + prefix + "StickyAssignor",
		"cooperative-sticky": prefix + "CooperativeStickyAssignor",
	} {
		r := runClient(t, b, "", "kafka-console-consumer --topic orders --from-beginning --max-messages 1 --group "+want,
			"--command-property", "partition.assignment.strategy="+classes)
		r.succeeds(t)
		expect.Equal(t, "warning for "+classes, strings.Contains(r.errs, "Warning"), strings.Contains(classes, "example"))

		joins := b.Requests(t, kbrokertest.RequestFilter{API: "JoinGroup", Group: want, Error: "NONE"})
		if len(joins) == 0 || !strings.Contains(string(joins[0].Response), `"`+want+`"`) {
			t.Errorf("%s: got the JoinGroup requests %s, want the protocol %s", classes, testkit.Must(json.Marshal(joins)), want)
		}
	}
}

func TestClients_send_their_client_id(t *testing.T) {
	b := startWithOrders(t)
	file := " --command-config " + testkit.TempFile(t, "client.properties", "client.id=mine \n")
	for _, test := range []struct{ line, api, byDefault string }{
		{"kafka-console-producer --topic orders", "Produce", "console-producer"},
		{"kafka-producer-perf-test --topic orders --num-records 1 --record-size 1", "Produce", "perf-producer-client"},
		{"kafka-verifiable-producer --topic orders --max-messages 1", "Produce", "kbroker-tools"},
		{"kafka-console-consumer --topic orders --from-beginning --max-messages 1", "Fetch", "console-consumer"},
		{"kafka-consumer-perf-test --topic orders --num-records 1", "Fetch", "perf-consumer-client"},
		{"kafka-verifiable-consumer --topic orders --group-id g --max-messages 1", "Fetch", "kbroker-tools"},
		{"kafka-topics --list", "Metadata", "kbroker-tools"},
	} {
		for options, id := range map[string]string{"": test.byDefault, file: "mine"} {
			b.ClearRequests(t)
			runClient(t, b, "value\n", test.line+options).succeeds(t)
			b.AwaitRequests(t, kbrokertest.RequestFilter{API: test.api, ClientID: id}, 1)
		}
	}
}

func TestClients_warn_only_of_properties_that_would_matter(t *testing.T) {
	b := startWithOrders(t)
	silent := testkit.TempFile(t, "silent.properties", "linger.ms=5\nbatch.size=1\nfetch.min.bytes=1\nretries=3\n"+
		"key.serializer=com.example.Mine\nvalue.deserializer=com.example.Mine\nschema.registry.url=x\nno.such=1\n"+
		"interceptor.classes=\nmetric.reporters=org.apache.kafka.common.metrics.JmxReporter\nssl.protocol=TLSv1.3\n"+
		"exclude.internal.topics=false\ntransaction.timeout.ms=1000\n")
	warned := testkit.TempFile(t, "warned.properties", "interceptor.classes=com.example.Audit\n")
	for _, line := range []string{
		"kafka-console-producer --topic orders",
		"kafka-producer-perf-test --topic orders --num-records 1 --record-size 1",
		"kafka-verifiable-producer --topic orders --max-messages 1",
		"kafka-console-consumer --topic orders --from-beginning --max-messages 1",
		"kafka-consumer-perf-test --topic orders --num-records 1",
		"kafka-verifiable-consumer --topic orders --group-id g --max-messages 1",
	} {
		for file, want := range map[string]int{silent: 0, warned: 1} {
			r := runClient(t, b, "value\n", line+" --command-config "+file)
			r.succeeds(t)
			expect.Equal(t, "warnings of "+r.line+" in "+r.errs, strings.Count(r.errs, "is not applied"), want)
		}
	}
}
