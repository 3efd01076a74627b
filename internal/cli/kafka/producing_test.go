package kafka_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// endOffsetsOf returns the end offset of each partition, or nil if the topic doesn't exist.
func endOffsetsOf(t *testing.T, b *kbrokertest.Broker, topic string) (ends []int64) {
	t.Helper()
	for _, found := range b.Topics(t) {
		for _, p := range found.Partitions {
			if found.Name == topic {
				ends = append(ends, p.EndOffset)
			}
		}
	}
	return ends
}

// valueSizesOf returns the size of each record of a topic with one partition and no transactions.
func valueSizesOf(t *testing.T, b *kbrokertest.Broker, topic string) (sizes []int) {
	t.Helper()
	if ends := endOffsetsOf(t, b, topic); len(ends) == 1 && ends[0] > 0 {
		for _, r := range b.Records(t, topic, int(ends[0])) {
			sizes = append(sizes, len(r.Value))
		}
	}
	return sizes
}

func linesOfSizes(sizes ...int) string {
	var lines strings.Builder
	for _, size := range sizes {
		lines.WriteString(strings.Repeat("x", size) + "\n")
	}
	return lines.String()
}

const fiveMegabytes = " --command-property max.request.size=5000000"

func TestConsoleProducer_sends_records_up_to_max_request_size(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Set("message.max.bytes", "3000000"))
	b.CreateTopics(t, kbrokertest.NewTopic{Name: "compressed", Config: map[string]string{"max.message.bytes": "1048588"}},
		kbrokertest.NewTopic{Name: "rejected", Config: map[string]string{"max.message.bytes": "1048588"}})
	for topic, test := range map[string]struct {
		options     string
		given, want []int
	}{
		"new":        {fiveMegabytes, []int{1, 2e6, 2e6, 2}, []int{1, 2e6, 2e6, 2}},
		"compressed": {fiveMegabytes + " --compression-codec snappy", []int{1, 2e6, 2}, []int{1, 2e6, 2}},
		"rejected":   {fiveMegabytes, []int{1, 2e6, 1_040_000, 2}, []int{1, 1_040_000, 2}},
		"default":    {"", []int{1_040_000}, []int{1_040_000}},
		// Kafka's producer counts 87 bytes beside a value of this size.
		"edge":  {"", []int{1<<20 - 87, 1<<20 - 86, 1}, []int{1<<20 - 87, 1}},
		"small": {" --command-property max.request.size=200", []int{50, 300}, []int{50}},
		"sync":  {" --sync", []int{1, 2e6, 2}, []int{1}},
	} {
		r := runClient(t, b, linesOfSizes(test.given...), "kafka-console-producer --topic "+topic+test.options)
		if len(test.want) == len(test.given) {
			r.succeeds(t)
		} else {
			r.failsWith(t, "RecordTooLargeException")
		}
		expect.Equal(t, "sizes of the records in "+topic, valueSizesOf(t, b, topic), test.want)
	}
}

func TestProducers_keep_batches_of_small_records_within_the_topics_limit(t *testing.T) {
	b := kbrokertest.Start(t)
	b.CreateTopics(t, kbrokertest.NewTopic{Name: "tight", Config: map[string]string{"max.message.bytes": "5000"}})
	input := strings.Repeat(linesOfSizes(1000), 1500)
	for _, topic := range []string{"tight", "new"} {
		runClient(t, b, input, "kafka-console-producer --topic "+topic+fiveMegabytes).succeeds(t)
		runClient(t, b, "", "kafka-producer-perf-test --num-records 1500 --record-size 1000 --topic "+topic+
			fiveMegabytes).succeeds(t)
		expect.Equal(t, "end offset of "+topic, endOffsetsOf(t, b, topic), []int64{3000})
	}
}

func TestProducerPerformance_sends_records_up_to_max_request_size(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Set("message.max.bytes", "3000000"))
	const line = "kafka-producer-perf-test --num-records 2 --topic "
	runClient(t, b, "", line+"large --record-size 2000000"+fiveMegabytes).succeeds(t)
	expect.Equal(t, "sizes with max.request.size", valueSizesOf(t, b, "large"), []int{2e6, 2e6})
	runClient(t, b, "", line+"default --record-size 1040000").succeeds(t)
	expect.Equal(t, "sizes without it", valueSizesOf(t, b, "default"), []int{1_040_000, 1_040_000})
	runClient(t, b, "", line+"default --record-size 2000000").failsWith(t, "max.request.size")

	file := testkit.TempFile(t, "payloads", linesOfSizes(2e6))
	runClient(t, b, "", line+"transactional --transactional-id large --payload-file "+file+fiveMegabytes).succeeds(t)
	expect.Equal(t, "size in a transaction", len(b.Records(t, "transactional", 1)[0].Value), 2e6)
}

func TestProducerPerformance_commits_transactions(t *testing.T) {
	b := kbrokertest.Start(t)
	for topic, test := range map[string]struct {
		options, id  string
		transactions int
	}{
		"plain":    {"--command-property transactional.id=", "", 0},
		"property": {"--command-property transactional.id=a --transaction-duration-ms 600000", "a", 1},
		"option":   {"--command-property transactional.id=a --transactional-id b --num-records 1", "b", 1},
		"duration": {"--transaction-duration-ms 600000", "", 1},
	} {
		b.ClearRequests(t)
		runClient(t, b, "", "kafka-producer-perf-test --num-records 3 --payload-monotonic --topic "+topic+" "+
			test.options).succeeds(t)
		expect.Equal(t, "transactions with "+test.options,
			b.CountRequests(t, kbrokertest.RequestFilter{API: "EndTxn", TransactionalID: test.id, Error: "NONE"}),
			test.transactions)
		out := runClient(t, b, "", "kafka-console-consumer --from-beginning --isolation-level read_committed "+
			"--max-messages 1 --topic "+topic).succeeds(t)
		expect.Equal(t, "first committed record of "+topic, out, "0\n")
	}

	const line = "kafka-producer-perf-test --num-records 3 --topic other "
	b.ClearRequests(t)
	runClient(t, b, "", line+"--payload-monotonic --transaction-duration-ms 1 --throughput 20.0").succeeds(t)
	if n := b.CountRequests(t, kbrokertest.RequestFilter{API: "EndTxn", Error: "NONE"}); n < 2 {
		t.Errorf("got %d transactions of 1 ms for records 50 ms apart, want several", n)
	}
	runClient(t, b, "", line+"--payload-monotonic --transaction-duration-ms 0").failsWith(t, "greater than zero")
	runClient(t, b, "", line+"--record-size 2000000 --transactional-id c").failsWith(t, "aborting")
}

func TestProducerPerformance_splits_payloads_at_a_pattern(t *testing.T) {
	b := kbrokertest.Start(t)
	for i, test := range [][2]string{{`\t`, "ab\tab"}, {`\n`, "ab\nab\n"}, {"|", "ab|ab"}, {`\|`, "ab|ab"}} {
		topic := fmt.Sprint("topic", i)
		runClient(t, b, "", "kafka-producer-perf-test --num-records 1 --topic "+topic+" --payload-delimiter "+test[0],
			"--payload-file", testkit.TempFile(t, "payloads", test[1])).succeeds(t)
		expect.Equal(t, "sizes with the delimiter "+test[0], valueSizesOf(t, b, topic), []int{2})
	}
}

func TestConsoleProducer_uses_the_built_in_partitioners(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Set("num.partitions", "4"))
	const class = "partitioner.class=org.apache.kafka.clients.producer."
	var keyed strings.Builder
	for i := range 20 {
		fmt.Fprintf(&keyed, "key%d\tvalue\n", i)
	}
	produce := func(topic, property, input string) []int64 {
		runClient(t, b, input, "kafka-console-producer --property parse.key=true --topic "+topic+
			" --command-property "+property).succeeds(t)
		return endOffsetsOf(t, b, topic)
	}

	hashed := produce("hashed", "partitioner.ignore.keys=false", keyed.String())
	expect.Equal(t, "DefaultPartitioner", produce("default", class+"internals.DefaultPartitioner", keyed.String()), hashed)
	expect.Equal(t, "a foreign class", produce("foreign", "partitioner.class=my.RoundRobinPartitioner", keyed.String()),
		hashed)
	expect.Equal(t, "RoundRobinPartitioner", produce("round", class+"RoundRobinPartitioner", strings.Repeat("k\tv\n", 8)),
		[]int64{2, 2, 2, 2})
	for topic, property := range map[string]string{"sticky": class + "UniformStickyPartitioner",
		"ignoring": "partitioner.ignore.keys=true"} {
		expect.Equal(t, "records in the fullest partition with "+property,
			slices.Max(produce(topic, property, keyed.String())), 20)
	}
}

func TestConsoleProducer_splits_headers_at_a_pattern(t *testing.T) {
	b := kbrokertest.Start(t)
	const line = "kafka-console-producer --property parse.headers=true --topic "
	for i, test := range [][2]string{{`\|`, "a:1|b:2"}, {"[;,] ?", "a:1; b:2"}, {",", "a:1,b:2,"},
		{"|", "a:1|b:2"}, {"||", "a:1||b:2"}, {"*", "a:1*b:2"}, {"++", "a:1++b:2"}, {".", "a:1.b:2"}} {
		t.Run(test[0], func(t *testing.T) {
			topic := fmt.Sprint("topic", i)
			runClient(t, b, test[1]+"\tvalue\n", line+topic, "--property", "headers.separator="+test[0]).succeeds(t)
			expect.RequireEqual(t, "end offset", endOffsetsOf(t, b, topic), []int64{1})
			expect.Equal(t, "headers", b.Records(t, topic, 1)[0].Headers,
				[]kbrokertest.Header{{Key: "a", Value: []byte("1")}, {Key: "b", Value: []byte("2")}})
		})
	}
	runClient(t, b, "a:1\tvalue\n", line+"none --property headers.separator=,(?=b)").failsWith(t, "lookaround")
}

func TestConsoleProducer_rejects_an_unknown_line_reader(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	const line = "kafka-console-producer --topic orders --line-reader "
	runClient(t, b, "value\n", line+"com.example.CsvReader").failsWith(t, "unsupported line reader")
	expect.Equal(t, "end offset after the failure", endOffsetsOf(t, b, "orders"), []int64{0})

	runClient(t, b, "value\n", line+"org.apache.kafka.tools.LineMessageReader").succeeds(t)
	runClient(t, b, "value\n", line+"kafka.tools.ConsoleProducer$LineMessageReader").succeeds(t)
	expect.Equal(t, "end offset", endOffsetsOf(t, b, "orders"), []int64{2})
}

func TestConsoleProducer_accepts_what_Kafkas_tool_overrides_or_trims(t *testing.T) {
	b := kbrokertest.Start(t)
	for _, exact := range [][]string{{"--command-property", "compression.type=producer"},
		{"--command-property", "acks= 1 "}, {"--compression-codec", " gzip"}} {
		runClient(t, b, "value\n", "kafka-console-producer --topic orders", exact...).succeeds(t)
	}
	runClient(t, b, "value\n", "kafka-console-producer --topic orders --property topic=other").succeeds(t)
	expect.Equal(t, "end offset of --topic", endOffsetsOf(t, b, "orders"), []int64{3})
	expect.Equal(t, "end offset of the reader's topic", endOffsetsOf(t, b, "other"), []int64{1})
}
