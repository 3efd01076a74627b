package kafka_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/cli/kafka"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// run calls a tool with space-separated arguments, and returns its output, errors and exit code.
func run(t *testing.T, broker, line string) (string, string, int) {
	t.Helper()
	words := strings.Fields(line)
	var out, errs bytes.Buffer
	code := kafka.Call(t.Context(), words[0], append(words[1:], "--bootstrap-server", broker),
		kafka.IO{In: strings.NewReader(""), Out: &out, Err: &errs})
	return out.String(), errs.String(), code
}

func TestConfigs_a_user_gets_a_password_for_both_mechanisms(t *testing.T) {
	broker := kbrokertest.Start(t).Addr()
	const alice = " --entity-type users --entity-name alice"
	if _, errs, code := run(t, broker, "kafka-configs --alter --add-config SCRAM-SHA-256=[iterations=8192,password=a],"+
		"SCRAM-SHA-512=[password=a]"+alice); code != 0 {
		t.Fatalf("exit code %d: %s", code, errs)
	}
	if out, _, _ := run(t, broker, "kafka-configs --describe"+alice); !strings.Contains(out,
		"SCRAM-SHA-256=iterations=8192, SCRAM-SHA-512=iterations=4096") {
		t.Errorf("kafka-configs --describe: got %q, want both mechanisms with their iterations", out)
	}
}

func TestPerformance_records_are_written_and_read_back(t *testing.T) {
	broker := kbrokertest.Start(t, kbrokertest.Topic("perf", 2)).Addr()
	out, errs, code := run(t, broker, "kafka-producer-perf-test --topic perf --num-records 700 --record-size 10")
	if code != 0 || !strings.HasPrefix(out, "700 records sent, ") {
		t.Fatalf("exit code %d: %s%s", code, out, errs)
	}
	out, errs, code = run(t, broker, "kafka-consumer-perf-test --topic perf --messages 600 --group g")
	if code != 0 || !strings.HasPrefix(out, "start.time, end.time, ") || !strings.Contains(out, ", 600, ") {
		t.Fatalf("exit code %d: %s%s", code, out, errs)
	}
	if out, _, _ := run(t, broker, "kafka-consumer-groups --describe --group g"); strings.Count(out, "\ng ") != 2 {
		t.Errorf("the group has committed\n%s", out)
	}
}

func TestTopic_rejects_several_names_where_one_is_expected(t *testing.T) {
	broker := kbrokertest.Start(t).Addr()
	for _, tool := range []string{"kafka-topics --create", "kafka-topics --delete", "kafka-console-producer",
		"kafka-console-consumer --timeout-ms 1", "kafka-get-offsets"} {
		_, errs, code := run(t, broker, tool+" --topic a --topic b")
		if code != 1 || !strings.Contains(errs, "asked for only one") {
			t.Errorf("%s: exit code %d, %s", tool, code, errs)
		}
	}
}

func TestConfigs_a_password_extends_to_the_end_of_the_value(t *testing.T) {
	broker := kbrokertest.Start(t, kbrokertest.Flag("user", "admin:secret")).Addr()
	login := func(user, password string) string {
		return " --command-config " + testkit.TempFile(t, "client.properties",
			"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n"+
				`sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="`+user+
				`" password="`+password+`";`)
	}
	for given, password := range map[string]string{"password=a,b": "a,b", "iterations=5000,password=a=b,c": "a=b,c",
		"password=x,iterations=5000": "x,iterations=5000"} {
		if _, errs, code := run(t, broker, "kafka-configs --alter --user alice --add-config SCRAM-SHA-256=["+given+"]"+
			login("admin", "secret")); code != 0 {
			t.Fatalf("%s: exit code %d: %s", given, code, errs)
		}
		if _, errs, code := run(t, broker, "kafka-topics --list"+login("alice", password)); code != 0 {
			t.Errorf("%s: exit code %d: %s", given, code, errs)
		}
	}
}

func TestVerifiableConsumer_fails_without_an_offset_reset_policy(t *testing.T) {
	broker := kbrokertest.Start(t, kbrokertest.Topic("orders", 1)).Addr()
	out, errs, code := run(t, broker, "kafka-verifiable-consumer --topic orders --group-id g --reset-policy none")
	if code != 1 || !strings.Contains(out, "shutdown_complete") || !strings.Contains(errs, "no prior committed offset") {
		t.Errorf("exit code %d: %s%s", code, out, errs)
	}
}

func TestStreamsReset_leaves_the_topics_of_a_running_application(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("in", 1), kbrokertest.Topic("app-store-changelog", 1))
	// Only the Java client supports streams groups, so the test uses a share group instead. Neither is a consumer group.
	testkit.ClientOf(t, b.Addr(), kgo.ShareGroup("app"), kgo.ConsumeTopics("in"))
	b.Wait(t, kbrokertest.Group("app").Members(1))
	_, errs, code := run(t, b.Addr(), "kafka-streams-application-reset --application-id app")
	if code != 1 || !strings.Contains(errs, "still active: it is") || len(b.Topics(t)) != 2 {
		t.Errorf("exit code %d, %s, topics %+v", code, errs, b.Topics(t))
	}
}

func TestErrors_name_the_exception_on_the_streams_of_Kafkas_tool(t *testing.T) {
	out, errs, code := run(t, kbrokertest.Start(t, kbrokertest.Topic("orders", 1)).Addr(),
		"kafka-topics --create --topic orders")
	const want = "Error while executing topic command : Topic 'orders' already exists.\n"
	if code != 1 || out != want || !strings.Contains(errs, "org.apache.kafka.common.errors.TopicExistsException") {
		t.Errorf("creating a topic twice: got exit code %d, %q and %q, want 1, %q and the exception", code, out, errs, want)
	}

	_, errs, code = run(t, testkit.FreeAddr(t), "kafka-console-consumer --topic orders --timeout-ms 50")
	if code != 1 || !strings.Contains(errs, "org.apache.kafka.common.errors.TimeoutException") {
		t.Errorf("consuming without a broker: got exit code %d and %q, want 1 and a TimeoutException", code, errs)
	}
}
