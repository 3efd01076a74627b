package program

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// clusterFunctions are the shell functions of the scripts in TestExecBrokers.
const clusterFunctions = `
	call() { curl -sf -X POST "$KBROKER_URL/v1/$1" >&2; }
	code() { curl -so /dev/null -w '%{http_code} ' "$@"; }
	count() { echo "$1" | tr , '\n' | sort -u | grep -c '^localhost:[0-9]*$'; }
	`

func TestExecBrokers(t *testing.T) {
	t.Parallel()
	script := func(text string, flags ...string) []string {
		return slices.Concat([]string{"--brokers=3"}, flags, []string{"--", "sh", "-ec", clusterFunctions + text})
	}
	setup := testkit.TempFile(t, "kafka.yaml", "topics: [{name: a, records: [{value: x}]}]")
	invalidSetup := testkit.TempFile(t, "invalid.yaml", "topics: [{name: a, config: {colour: red}}]")
	const withoutAcks = `echo x | $K kafka-console-producer --bootstrap-server $KAFKA_BROKERS --topic a \
		--producer-property acks=0 >/dev/null; until $K consume a | grep -q x; do :; done;`
	for _, c := range []struct {
		name        string
		args        []string
		code        int
		out, errOut string // all of standard output, and a part of standard error
	}{
		{"lists all brokers", script(`count $KAFKA_BOOTSTRAP_SERVERS; count $KBROKER_BROKER; count $A; count $B`,
			"--env=A", "--env=B={bootstrap}"), 0, "3\n3\n3\n3\n", "no Kafka client connected"},
		{"names the first broker", script(`test "$KAFKA_BROKER $A" = "${KAFKA_BROKERS%%,*} $KAFKA_BROKER"`,
			"--env=A={host}:{port}"), 0, "", ""},
		{"starts nine", script(`count $KAFKA_BROKERS`, "--brokers=9"), 0, "9\n", ""},
		{"starts a standalone broker", script(`count $KAFKA_BROKERS; $K status | grep -c cluster || :`, "--brokers=1",
			"--node-id=7"), 0, "1\n0\n", ""},
		// The broker that lists the topics may learn of the new one a moment later.
		{"replicates topics, with properties", script(`$K topic create b >&2
			for try in $(seq 600); do topics=$($K topic list); echo "$topics" | grep -q '^b ' && break; sleep 0.1; done
			echo "$topics" | awk 'NR>1 {print $1,$2,$3}'`,
			"--topic=a:2", "--set=num.partitions=5"), 0, "a 2 3\nb 5 3\n", ""},
		{"applies the setup file once, also after a reset", script(`$K consume a; $K produce a y >&2; call brokers/1/kill
			call reset; $K consume a`, "--setup", setup), 0, "x\nx\n", ""},
		{"behaves as an earlier release", script(`$K kafka-broker-api-versions --bootstrap-server $KAFKA_BROKER |
			grep -c 'Produce(0): 0 to 9 '`, "--kafka-version=3.6"), 0, "3\n", ""},
		{"has one CA and one user", script(`call brokers/1/kill
			SSL_CERT_FILE=$CA $K produce a x --tls --user test:test-secret >&2
			code $SCHEMA_REGISTRY_URL/subjects; code -u test:test-secret $SCHEMA_REGISTRY_URL/subjects`,
			"--topic=a", "--security-protocol=SASL_SSL", "--env=CA={ca}"), 0, "401 200 ", ""},
		{"serves the registry without a path, and with one", script(`echo ${SCHEMA_REGISTRY_URL%:*}
			code $SCHEMA_REGISTRY_URL/subjects; code $KBROKER_URL/registry/subjects`, "--registry=localhost:0"), 0,
			"http://localhost\n200 200 ", ""},
		{"has no URL for a registry that is off", script("echo ${SCHEMA_REGISTRY_URL-unset}", "--registry=off"), 0,
			"unset\n", ""},
		{"starts further clusters", script(`call clusters; code $KBROKER_URL/v1/clusters/1/brokers`), 0, "200 ", ""},
		{"applies a scenario", script("$K produce a x >&2", "--topic=a", "--scenario=rejected-batch"), 1, "",
			"1 of 1 scenarios took effect"},
		{"reports a failure", script("call brokers/2/stop; exit 7", "--topic=orders:3"), 7, "",
			"broker 2: stopped\ntopics:\n  orders: 3 partitions"},
		{"fails on the warnings of killed brokers", script(withoutAcks+"for i in 1 2 3; do call brokers/$i/kill; done",
			"--topic=a", "--fail-on-warnings"), 1, "", "because of 1 warning"},
		{"fails if nothing used the brokers", script("$K healthcheck", "--fail-on-warnings"), 1, "",
			"failing because nothing used the broker"},
		{"counts the registry as use", script("code $SCHEMA_REGISTRY_URL/subjects", "--fail-on-warnings"), 0, "200 ", ""},
		{"lets test packages start their own brokers", script(`touch info
			until test -s info; do sleep 0.01; done | $K for-tests --join-exec >info
			grep url info | grep -vcF "$KBROKER_URL\""; rm info`, "--fail-on-warnings"), 0, "1\n",
			"the test packages started their own brokers"},
		{"rejects an invalid setup file", script("echo ran", "--setup", invalidSetup), 1, "", "colour"},
		{"rejects an HTTP port in use", script("echo ran", "--http", testkit.HeldAddr(t)), 1, "", "is in use"},
		{"rejects one broker's ID", script("echo ran", "--node-id=7"), 1, "", "names one broker's ID"},
		{"rejects containers", script("echo ran", "--testcontainers"), 2, "", "start their own containers"},
		{"rejects no brokers", script("echo ran", "--brokers=0"), 2, "", "from 1 to 9"},
		{"rejects ten brokers", script("echo ran", "--brokers=10"), 2, "", "from 1 to 9"},
	} {
		t.Run(c.name, func(t *testing.T) {
			cmd := execCommand(t, c.args...)
			var errOut strings.Builder
			cmd.Stderr = &errOut
			out, _ := cmd.Output()
			code := cmd.ProcessState.ExitCode()
			if code != c.code || string(out) != c.out || !strings.Contains(errOut.String(), c.errOut) {
				t.Errorf("got exit code %d and output %q, want %d and %q, and %q in standard error:\n%s", code, out, c.code,
					c.out, c.errOut, &errOut)
			}
			if left := testkit.Must(os.ReadDir(cmd.Dir)); len(left) > 0 {
				t.Errorf("left behind: %v", left)
			}
		})
	}
}

// firstOfTwoFreePorts returns a free port whose successor is free too. freePort counts upwards, with few gaps.
func firstOfTwoFreePorts(t *testing.T) int {
	for previous := 0; ; {
		port := testkit.Must(strconv.Atoi(freePort(t)))
		if port == previous+1 {
			return previous
		}
		previous = port
	}
}

func TestExecBrokers_listen_on_consecutive_ports_unless_one_is_taken(t *testing.T) {
	t.Parallel()
	testkit.NeedLoopback(t, "::1")
	port := firstOfTwoFreePorts(t)
	first, second := fmt.Sprint("localhost:", port), fmt.Sprint("localhost:", port+1)
	run := func() string {
		out, _ := execCommand(t, "--brokers=2", "--listen", first, "sh", "-c", "echo ran with $KAFKA_BROKERS").
			CombinedOutput()
		return string(out)
	}

	for _, ip := range []string{"127.0.0.1", "[::1]"} {
		other := testkit.Must(net.Listen("tcp", fmt.Sprint(ip, ":", port+1)))
		out := run()
		other.Close()
		if !strings.HasPrefix(out, "kbroker: the command was not run, because another program listens on "+second) {
			t.Errorf("the second port is taken on %s, and the output is %q", ip, out)
		}
	}
	if out, want := run(), "ran with "+first+","+second+"\n"; !strings.HasPrefix(out, want) {
		t.Errorf("with free ports, the output is %q, want %q", out, want)
	}

	out, _ := execCommand(t, "--brokers=2", "--listen", first, "--http", second, "true").CombinedOutput()
	if want := "by one of the run's brokers. Pass --http 127.0.0.1:0"; !strings.Contains(string(out), want) {
		t.Errorf("with a broker's port for --http, the output is %q, want %q", out, want)
	}
}

func TestExecBrokers_serve_HTTP_while_any_one_is_down(t *testing.T) {
	t.Parallel()
	run := proc.StartExec(t, []string{"--brokers=3"}, nil, "cat")
	for id, operation := range map[int]string{1: "kill", 2: "stop", 3: "kill"} {
		run.Call("POST", fmt.Sprintf("/brokers/%d/%s", id, operation), "")

		// The old controller may have been the one that is down.
		testkit.Await(t, patience, "a status with one broker down", func() bool {
			code, out, _ := invocation{args: []string{"status", run.URL}}.finish(t)
			return code == 1 && strings.Contains(out, "2 of 3 brokers up") && strings.Contains(out, fmt.Sprint("! broker ", id))
		})
		schema := fmt.Sprintf(`{"schema": "{\"type\": \"fixed\", \"name\": \"F\", \"size\": %d}"}`, id)
		status, body := testkit.HTTP(t, "POST", fmt.Sprintf("%s/subjects/s%d/versions", run.RegistryURL, id), schema)
		expect.Equal(t, "the status of a registration, with the body "+body, status, http.StatusOK)
		for _, path := range []string{"/ready", "/metrics", "/ui", "/ui/api/topics", "/registry/subjects", "/v1/topics"} {
			status, _ := testkit.HTTP(t, "GET", run.URL+path, "")
			expect.Equal(t, fmt.Sprint("the status of ", path, " without broker ", id), status, http.StatusOK)
		}

		run.Call("POST", fmt.Sprintf("/brokers/%d/start", id), "")
	}
}

func TestExecBrokers_guard_the_control_API_even_with_all_brokers_down(t *testing.T) {
	t.Parallel()
	setup := testkit.TempFile(t, "kafka.yaml", "acls: [{user: ops, operations: alter, resource: cluster}]")
	run := proc.StartExec(t, []string{"--brokers=3", "--user=root:a", "--user=ops:b", "--user=guest:c", "--setup", setup,
		"--set=authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"--set=super.users=User:root"}, nil, "cat")
	at := testkit.Must(url.Parse(run.URL))
	expect.Equal(t, "the user of KBROKER_URL", at.User.String(), "root:a")
	send := func(credentials, origin, method, path string) int {
		r := testkit.Must(http.NewRequestWithContext(within(t), method, "http://"+credentials+at.Host+path, nil))
		if origin != "" {
			r.Header.Set("Origin", origin)
		}
		response, err := http.DefaultClient.Do(r)
		testkit.Check(t, err)
		response.Body.Close()
		return response.StatusCode
	}
	check := func(when string, ofOtherPaths int) {
		got := map[string]int{
			"a super user":     send("root:a@", "", "GET", "/v1/brokers"),
			"an ACL":           send("ops:b@", "", "GET", "/v1/brokers"),
			"no ACL":           send("guest:c@", "", "GET", "/v1/brokers"),
			"a wrong password": send("root:b@", "", "GET", "/v1/brokers"),
			"no password":      send("", "", "GET", "/v1/brokers"),
			"another site":     send("root:a@", "https://example.com", "GET", "/v1/brokers"),
			"the registry":     send("root:a@", "", "GET", "/registry/subjects"),
			"readiness":        send("", "", "GET", "/ready"),
		}
		expect.Equal(t, "the statuses "+when, got, map[string]int{"a super user": 200, "an ACL": 200, "no ACL": 403,
			"a wrong password": 401, "no password": 401, "another site": 403, "the registry": ofOtherPaths,
			"readiness": ofOtherPaths})
	}

	check("with all brokers up", http.StatusOK)
	for id := 1; id <= 3; id++ {
		expect.Equal(t, "the status of a kill", send("ops:b@", "", "POST", fmt.Sprintf("/v1/brokers/%d/kill", id)), 200)
	}
	check("with all brokers down", http.StatusServiceUnavailable)
	expect.Equal(t, "the status of a reset", send("ops:b@", "", "POST", "/v1/reset"), 200)
	check("after the reset", http.StatusOK)
}

func TestExecBrokers_count_the_clients_of_killed_brokers_as_use(t *testing.T) {
	t.Parallel()
	run := proc.StartExec(t, []string{"--brokers=3", "--fail-on-warnings"}, nil, "cat")
	testkit.Check(t, testkit.ClientOf(t, run.Bootstrap).Ping(within(t)))
	for i, operation := range []string{"stop", "kill", "kill"} {
		run.Call("POST", fmt.Sprintf("/brokers/%d/%s", i+1, operation), "")
	}

	if code, errOut := run.Finish(); code != 0 || errOut != "" {
		t.Errorf("got exit code %d and the notes %q, want 0 and none", code, errOut)
	}
}

// compat-tests/execcluster has this test for other clients.
func TestExecBrokers_franz_go_continues_through_killed_brokers(t *testing.T) {
	t.Parallel()
	run := proc.StartExec(t, proc.CopierFlags, nil, "cat")
	cl := testkit.Must(kgo.NewClient(kgo.SeedBrokers(strings.Split(run.Bootstrap, ",")...), kgo.ConsumerGroup("copier"),
		kgo.ConsumeTopics("in"), kgo.AutoCommitInterval(100*time.Millisecond), kgo.MetadataMinAge(20*time.Millisecond),
		kgo.FetchMaxWait(100*time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner())))
	ctx, cancel := context.WithCancel(t.Context())
	var copying sync.WaitGroup
	copying.Go(func() {
		for ctx.Err() == nil {
			for r := range cl.PollFetches(ctx).RecordsAll() {
				result := cl.ProduceSync(ctx, &kgo.Record{Topic: "out", Partition: r.Partition, Value: r.Value})
				if err := result.FirstErr(); err != nil && ctx.Err() == nil {
					t.Errorf("copying %s: %v", r.Value, err)
				}
			}
		}
	})
	defer func() {
		cancel()
		copying.Wait()
		cl.Close()
	}()

	run.CheckCopier()
}

func TestExecBrokers_serve_the_cleanup_after_a_signal(t *testing.T) {
	t.Parallel()
	const cleanup = `curl -sf $KBROKER_URL/v1/topics >/dev/null && $K topic list; exit 5`
	if out, code := signalExec(t, syscall.SIGTERM, cleanup, "--brokers=3"); code != 5 || !strings.Contains(out, "orders") {
		t.Errorf("got exit code %d and output %q, want 5 and the topic orders", code, out)
	}
}
