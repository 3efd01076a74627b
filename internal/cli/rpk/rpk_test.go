package rpk_test

import (
	"bytes"
	"regexp"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/cli/rpk"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/kbrokertest"
)

// step is a space-separated command line with its input, expected output and exit code. In want, ~ stands for any text.
type step struct {
	line, input, want string
	code              int
}

func play(t *testing.T, broker string, steps ...step) {
	t.Helper()
	t.Setenv("RPK_BROKERS", broker)
	for _, s := range steps {
		var out bytes.Buffer
		code := rpk.Call(t.Context(), strings.Fields(s.line), strings.NewReader(s.input), &out, &out)
		want := regexp.MustCompile("(?s)^" + strings.ReplaceAll(regexp.QuoteMeta(s.want), "~", ".*") + "$")
		if code != s.code || !want.MatchString(out.String()) {
			t.Errorf("rpk %s ends with %d and prints\n%s\nwant %d and\n%s", s.line, code, out.String(), s.code, s.want)
		}
	}
}

func TestTopics_are_created_and_altered_as_in_scripts(t *testing.T) {
	play(t, kbrokertest.Start(t).Addr(),
		step{line: "topic create orders a -p2 -r 1 -c retention.ms=-1 --topic-config cleanup.policy:compact,delete",
			want: "TOPIC   STATUS\na       OK\norders  OK\n"},
		step{line: "topic create orders", want: "TOPIC   STATUS\norders  TOPIC_ALREADY_EXISTS: ~", code: 1},
		step{line: "topic create orders --if-not-exists", want: "~orders  OK (topic already exists)\n"},
		step{line: "topic create planned --dry --config retention.ms=1", want: "~planned  OK\n"},
		step{line: "topic add-partitions a -n 1", want: "TOPIC  ERROR\na      OK\n"},
		step{line: "topic list", want: "NAME    PARTITIONS  REPLICAS\na       3           1\norders  2           1\n"},
		step{line: "topic alter-config orders --set retention.bytes=9 --delete retention.ms --subtract cleanup.policy=compact",
			want: "TOPIC   STATUS\norders  OK\n"},
		step{line: "topic alter-config orders --set no.such=1", want: "~orders  INVALID_CONFIG: ~", code: 1},
		step{line: "topic describe orders", want: "SUMMARY\n=======\nNAME        orders\nPARTITIONS  2\nREPLICAS    1\n\n" +
			"CONFIGS\n=======\nKEY ~\ncleanup.policy ~ delete ~\nretention.bytes ~ 9 ~ DYNAMIC_TOPIC_CONFIG\n" +
			"retention.ms ~ 604800000 ~"},
		step{line: "topic describe orders -p", want: "PARTITION  LEADER  EPOCH  REPLICAS  LOG-START-OFFSET  HIGH-WATERMARK\n" +
			"0          1       0      [1]       0                 0\n1 ~"},
		step{line: "topic describe nothing", want: "rpk: nothing: UNKNOWN_TOPIC_OR_PARTITION~", code: 1},
		step{line: "cluster info", want: "CLUSTER\n=======\n~\n\nBROKERS\n=======\nID    HOST       PORT\n1*    127.0.0.1  ~" +
			"\n\nTOPICS\n======\nNAME ~"},
		step{line: "topic delete -r o.*", want: "TOPIC   STATUS\norders  OK\n"},
		step{line: "topic delete -r o.*", want: "TOPIC  STATUS\n"},
		step{line: "topic delete orders", want: "~orders  UNKNOWN_TOPIC_OR_PARTITION~"},
		step{line: "topic trim-prefix a --offset 1", want: "rpk: kbroker doesn't support rpk topic trim-prefix~", code: 1})
}

func TestRecords_are_written_and_read_between_offsets(t *testing.T) {
	const values = ` -f %v,`
	play(t, kbrokertest.Start(t, kbrokertest.Topic("orders", 2)).Addr(),
		step{line: "topic produce orders -p 1 -k key -H a:b", input: "zero\n",
			want: "Produced to partition 1 at offset 0 with timestamp 1~.\n"},
		step{line: `topic produce orders -p 1 -f %k=%v\n -o %o, -Z`, input: "a=one\nb=two\nc=\n", want: "1,2,3,"},
		step{line: "topic produce orders -p 1 -o %o", input: "no end of line", want: "4"},
		step{line: "topic consume orders -n 1",
			want: "{\n  \"topic\": \"orders\",\n  \"key\": \"key\",\n  \"value\": \"zero\"," +
				"\n  \"headers\": [\n    {\n      \"key\": \"a\",~\"partition\": 1,\n  \"offset\": 0\n}\n"},
		step{line: "topic consume orders -o 1:2 --pretty-print=false --meta-only",
			want: `{"topic":"orders","key":"a","value_size":3,"timestamp":~,"partition":1,"offset":1}` + "\n"},
		step{line: "topic consume orders -o :end" + values, want: "zero,one,two,,no end of line,"},
		step{line: "topic consume orders -o -3 -n 1" + values, want: "two,"},
		step{line: "topic consume orders -o +1 -p 1 -n 1" + values, want: "one,"},
		step{line: "topic consume orders -o :end -p 0" + values},
		step{line: "topic consume orders -o @-1h:end -n 2" + values, want: "zero,one,"},
		step{line: "topic consume orders -o @2020-01-01T00:00:00Z:1h" + values},
		step{line: "topic consume orders -o soon", want: "rpk: invalid --offset~", code: 1},
		step{line: "topic consume nothing -o :end", want: "rpk: UNKNOWN_TOPIC_OR_PARTITION~", code: 1},
		step{line: "topic consume -r ord.* -g billing -n 2" + values, want: "zero,one,"},
		step{line: "group list", want: "BROKER  GROUP    STATE\n1       billing  Empty\n"},
		step{line: "group describe billing", want: "GROUP        billing\n~TOTAL-LAG    3\n\nTOPIC ~\norders  1          2 ~"},
		step{line: "group delete billing", want: "GROUP    STATUS\nbilling  OK\n"})
}

func TestCredentials_are_accepted_in_the_syntax_of_every_rpk_version(t *testing.T) {
	dir := t.TempDir()
	b := kbrokertest.Start(t, kbrokertest.Dir(dir), kbrokertest.Flag("tls", "true"), kbrokertest.Flag("user", "alice:a=b"))
	const none = "NAME  PARTITIONS  REPLICAS\n"
	play(t, "is:no:address",
		step{line: "-X brokers=" + b.Addr() + " topic list -X user=alice -X pass=a=b -X tls.insecure_skip_verify=true " +
			"-X admin.hosts=redpanda:9644", want: none},
		step{line: "topic --brokers " + b.Addr() + " list --user alice --password a=b --sasl-mechanism scram-sha-512 " +
			"--tls-truststore " + dir + "/tls-authority.pem", want: none},
		step{line: "topic list --brokers=" + b.Addr() + " --tls-enabled", want: "rpk: ~certificate~", code: 1},
		step{line: "topic list -X broker=" + b.Addr(), want: "rpk: -X: unknown setting broker~", code: 1})
}

func TestTopics_the_registry_is_changed_only_on_purpose(t *testing.T) {
	play(t, kbrokertest.Start(t, kbrokertest.Topic("orders", 1), kbrokertest.Topic("_other", 1),
		kbrokertest.Schema("orders-value", `"string"`)).Addr(),
		step{line: "topic add-partitions orders _schemas -n 1", want: "rpk: ~_schemas~--force~", code: 1},
		step{line: "topic add-partitions __consumer_offsets -n 1", want: "rpk: ~--force~", code: 1},
		step{line: "topic list -r .*",
			want: "NAME      PARTITIONS  REPLICAS\n_other    1           1\n_schemas  1           1\norders    1           1\n"},
		step{line: "topic delete -r .*", want: "TOPIC   STATUS\n_other  OK\norders  OK\n"},
		step{line: "topic delete -r _schemas", want: "TOPIC  STATUS\n"},
		step{line: "topic add-partitions _schemas -n 1 --force", want: "~_schemas  OK\n"},
		step{line: "topic delete _schemas", want: "~_schemas  OK\n"})
}

func TestTopics_each_expression_stands_alone(t *testing.T) {
	play(t, kbrokertest.Start(t, kbrokertest.Topic("A", 1), kbrokertest.Topic("B", 1), kbrokertest.Topic("cd", 1),
		kbrokertest.Topic("cde", 1)).Addr(),
		step{line: "topic delete -r x)|(?:", want: "rpk: error parsing regexp~", code: 1},
		step{line: "topic delete -r (?i)a b", want: "TOPIC  STATUS\nA      OK\n"},
		step{line: "topic delete -r c|cd", want: "TOPIC  STATUS\ncd     OK\n"},
		step{line: "topic delete -r ^B$ ^c.*?", want: "TOPIC  STATUS\nB      OK\ncde    OK\n"})
}

func TestPairs_are_read_as_in_rpk(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	play(t, b.Addr(),
		step{line: "topic alter-config orders --set retention.bytes=8 --set retention.bytes=9", want: "~orders  OK\n"},
		step{line: "topic alter-config orders --set cleanup.policy= --set retention.bytes=1", want: "~is empty~", code: 1},
		step{line: "topic create other -c cleanup.policy=", want: "~cleanup.policy is empty~", code: 1},
		step{line: "topic describe other", want: "~UNKNOWN_TOPIC_OR_PARTITION~", code: 1},
		step{line: "topic describe orders -c", want: "~\ncleanup.policy ~ delete ~\nretention.bytes ~ 9 ~"})

	var out bytes.Buffer
	code := rpk.Call(t.Context(), []string{"topic", "produce", "orders", "-H", "a: 1", "-H", "a:2", "-H", "b:"},
		strings.NewReader("value\n"), &out, &out)
	expect.RequireEqual(t, "exit code after "+out.String(), code, 0)
	play(t, b.Addr(), step{line: "topic consume orders -n 1 -f %h{%k=%v,}", want: "a=1,a=2,b=,"})
}

func TestCommands_show_the_error_of_a_topic_or_partition(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	b.ProduceText(t, "orders", "one")
	play(t, b.Addr(), step{line: "topic consume orders -n 1 -g billing -f %v", want: "one"},
		step{line: "group describe billing", want: "~CLIENT-ID  HOST\norders ~"},
		step{line: "topic list orders nothing", want: "NAME    PARTITIONS  REPLICAS\norders  1           1\n"})

	fault := b.Fail(t, kbrokertest.Fault{API: "ListOffsets", Topic: "orders", Error: "UNKNOWN_SERVER_ERROR", Times: 100})
	play(t, b.Addr(), step{line: "group describe billing", want: "~HOST  ERROR\norders ~ UNKNOWN_SERVER_ERROR~"})
	fault.Remove()

	b.Fail(t, kbrokertest.Fault{API: "Metadata", Topic: "orders", Error: "UNKNOWN_SERVER_ERROR", Times: 100})
	const failure = "rpk: cannot describe topic orders: UNKNOWN_SERVER_ERROR~"
	play(t, b.Addr(), step{line: "topic list", want: failure, code: 1}, step{line: "cluster info", want: failure, code: 1},
		step{line: "cluster info -b", want: "~127.0.0.1~"})
}
