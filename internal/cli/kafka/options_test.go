package kafka

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestParse_reads_options_as_Java_s_tools_do(t *testing.T) {
	known := []option{{"topic", "<NAME>", ""}, {"list", "", ""}, {"state", "[STATE]", ""},
		{"props", "<NAME=VALUE>...", ""}}
	for _, c := range []struct {
		args string
		want arguments
		err  string
	}{
		{"--topic a --list", arguments{"topic": {"a"}, "list": {""}}, ""},
		{"--topic=a=b -list", arguments{"topic": {"a=b"}, "list": {""}}, ""},
		{"--topic a --topic b", arguments{"topic": {"a", "b"}}, ""},
		{"--topic --list", arguments{"topic": {"--list"}}, ""},
		{"--state --list", arguments{"state": {""}, "list": {""}}, ""},
		{"--state stable", arguments{"state": {"stable"}}, ""},
		{"--topic", nil, "Option topic requires an argument"},
		{"--topics a", nil, "topics is not a recognized option"},
		{"--list=yes", nil, "Option list takes no argument"},
		{"word --list", arguments{"list": {""}, stray: {"word"}}, ""},
		{"--props a=1 b=2 --list", arguments{"props": {"a=1", "b=2"}, "list": {""}}, ""},
		{"--zookeeper a:2181", nil, "specify the brokers with --bootstrap-server"},
	} {
		got, err := parse(known, strings.Fields(c.args))
		if c.err != "" {
			if err == nil || !strings.Contains(err.Error(), c.err) {
				t.Errorf("%s: error %v, want %q", c.args, err, c.err)
			}
			continue
		}
		if err != nil || len(got) != len(c.want) {
			t.Errorf("%s: %v, %v; want %v", c.args, got, err, c.want)
		}
		for name, values := range c.want {
			if !slices.Equal(got[name], values) {
				t.Errorf("%s: %s is %q, want %q", c.args, name, got[name], values)
			}
		}
	}
}

func TestParse_accepts_former_option_names(t *testing.T) {
	got, err := parse(consumerTool().options, strings.Fields("--broker-list a:9092 --whitelist orders --new-consumer"))
	if err != nil || got.text("bootstrap-server") != "a:9092" || got.text("include") != "orders" {
		t.Errorf("parsed options: got %v, %v, want bootstrap-server a:9092 and include orders", got, err)
	}
}

func TestNamed_finds_the_tool_by_the_program_s_path(t *testing.T) {
	for path, want := range map[string]string{"/opt/kafka/bin/kafka-topics.sh": "kafka-topics",
		"kafka-topics":              "kafka-topics",
		`C:\kafka\kafka-topics.exe`: "kafka-topics", "/usr/bin/cub": "cub", "kafka-log-dirs.sh": "kafka-log-dirs",
		"kbroker": "", "kafka-nothing": ""} {
		if got := Named(path); got != want {
			t.Errorf("%s is %q, want %q", path, got, want)
		}
	}
	for name := range tools() {
		if !slices.Contains(Names, name) {
			t.Errorf("%s isn't in Names", name)
		}
	}
}

func TestCall_an_invalid_command_line_prints_usage_and_exits_with_1(t *testing.T) {
	var out, errs bytes.Buffer
	code := Call(context.Background(), "kafka-topics", []string{"--list", "--create"}, IO{Out: &out, Err: &errs})
	if code != 1 || out.Len() > 0 || !strings.Contains(errs.String(), "exactly one action") ||
		!strings.Contains(errs.String(), "--partitions") {
		t.Errorf("exit code %d, output %q, errors %q", code, out.String(), errs.String())
	}
}

func TestRunClass_calls_the_tool_of_a_Java_class(t *testing.T) {
	for class, want := range map[string]string{"kafka.tools.GetOffsetShell": "--topic-partitions",
		"org.apache.kafka.tools.TopicCommand": "--replication-factor", "kafka.tools.DumpLogSegments": "unsupported class"} {
		var out bytes.Buffer
		Call(context.Background(), "kafka-run-class", []string{class, "--help"}, IO{Out: &out, Err: &out})
		if !strings.Contains(out.String(), want) {
			t.Errorf("%s prints %q, want %q in it", class, out.String(), want)
		}
	}
}

func TestPrintPlan_columns_are_as_wide_as_their_names(t *testing.T) {
	var out bytes.Buffer
	c := &call{IO: IO{Out: &out}}
	offsets := kadm.Offsets{}
	offsets.AddOffset("a-topic-with-a-long-name", 2, 30, -1)
	c.printPlan([]string{"g"}, map[string]kadm.Offsets{"g": offsets})
	want := "\nGROUP           TOPIC                    PARTITION  NEW-OFFSET\n" +
		"g               a-topic-with-a-long-name 2          30\n"
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", out.String(), want)
	}
}

func TestLineReader_splits_headers_key_and_value(t *testing.T) {
	null := "NULL"
	r := lineReader{keys: true, headers: true, keySeparator: "|", headersEnd: "\t", headerSeparator: ",", nameEnd: ":",
		null: &null}
	got, err := r.record("h1:a,h2:NULL\tk|v|w", 1)
	if err != nil || string(got.Key) != "k" || string(got.Value) != "v|w" || len(got.Headers) != 2 ||
		string(got.Headers[0].Value) != "a" || got.Headers[1].Value != nil {
		t.Errorf("the record: got %+v, %v, want the key k, the value v|w, and the headers h1=a and h2=null", got, err)
	}
	if got, err := r.record("NULL\tNULL|NULL", 1); err != nil || got.Key != nil || got.Value != nil || got.Headers != nil {
		t.Errorf("a line of null markers: got %+v, %v, want no key, value or headers", got, err)
	}
	if _, err := r.record("no separators", 7); err == nil || !strings.Contains(err.Error(), "line number 7") {
		t.Errorf("error %v", err)
	}
	r.lenient = true
	if got, err := r.record("no separators", 7); err != nil || string(got.Value) != "no separators" {
		t.Errorf("a line without separators: got %+v, %v, want the whole line as the value", got, err)
	}
}

func TestFormat_shows_what_was_asked_for(t *testing.T) {
	r := &kgo.Record{Partition: 1, Offset: 2, Key: []byte{0, 0, 0, 0, 0, 0, 0, 9}, Headers: []kgo.RecordHeader{{Key: "h"}}}
	c := &call{arguments: arguments{"formatter-property": {"print.key=true", "print.partition=TRUE", "print.headers=true",
		"key.separator=|", "null.literal=-"}, "key-deserializer": {"org.apache.kafka.common.serialization.LongDeserializer"}}}
	f, err := c.formatter()
	testkit.Check(t, err)
	var out bytes.Buffer
	if err := f(&out, r); err != nil || out.String() != "Partition:1|h:-|9|-\n" {
		t.Errorf("the formatted record: got %q, %v, want %q", out.String(), err, "Partition:1|h:-|9|-\n")
	}
}

func TestLatencies_give_percentiles_and_rates(t *testing.T) {
	l := &latencies{start: time.Now().Add(-time.Second)}
	for ms := range 1000 {
		l.add(time.Duration(ms)*time.Millisecond, 10)
	}
	l.add(time.Hour, 10) // above the histogram's range
	if l.percentile(50) != 500 || l.percentile(99) != 990 || l.percentile(100) != maxLatency {
		t.Errorf("%d, %d and %d ms", l.percentile(50), l.percentile(99), l.percentile(100))
	}
	if got := l.summary(1, 1); !strings.HasPrefix(got, "1001 records sent, ") ||
		!strings.HasSuffix(got, " 3600000.0 ms max latency") {
		t.Errorf("the summary: got %q, want 1001 records and a max latency of 3600000.0 ms", got)
	}
}

func TestConsumerStats_rates_exclude_earlier_intervals(t *testing.T) {
	began := time.UnixMilli(0)
	all := consumerStats{records: 300, bytes: 3 << 20}
	before := consumerStats{start: began, joining: time.Second, records: 100, bytes: 1 << 20}
	expect.Equal(t, "the interval's statistics", all.since(before, began.Add(2*time.Second)),
		"3.0000, 1.0000, 300, 100.0000, 1000, 1000, 2.0000, 200.0000")
}

func TestRanges_have_an_exclusive_upper_bound(t *testing.T) {
	in, err := ranges("orders:0-2,users:1,logs.*:5-")
	testkit.Check(t, err)
	for _, c := range []struct {
		topic     string
		partition int32
		want      bool
	}{{"orders", 1, true}, {"orders", 2, false}, {"users", 1, true}, {"users", 0, false}, {"logs-a", 9, true},
		{"logs-a", 4, false}, {"other", 0, false}} {
		expect.Equal(t, fmt.Sprintf("the ranges include %s-%d", c.topic, c.partition), in(c.topic, c.partition), c.want)
	}
}

func TestJavaDouble(t *testing.T) {
	for f, want := range map[float64]string{1000: "1000.0", 0.5: "0.5", 1e7: "1.0E7", 12345678: "1.2345678E7", 0: "0.0",
		0.0001: "1.0E-4"} {
		if got := javaDouble(f); got != want {
			t.Errorf("%v is %s, want %s", f, got, want)
		}
	}
}
