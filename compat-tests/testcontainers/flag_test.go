package testcontainers

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// prelude defines shell functions that use the socket as a client does. $K is the kbroker binary.
const prelude = `set -e
api() { curl -sS --unix-socket "${DOCKER_HOST#unix://}" -X "$1" "http://docker$2" -d "${3:-}"; }
# start NAME IMAGE: starts a container, and sets KBROKER_BROKER to its address
start() {
  api POST "/containers/create?name=$1" '{"Image": "'$2'", "HostConfig": {"PublishAllPorts": true}}' >/dev/null
  api POST "/containers/$1/start"
  export KBROKER_BROKER=localhost:$(api GET "/containers/$1/json" | sed 's/.*"HostPort":"\([0-9]*\)".*/\1/')
}
release() { $K kafka-features --bootstrap-server $KBROKER_BROKER describe | grep -o '[0-9.]*-IV[0-9]' | tail -n 1; }
`

func TestFlag(t *testing.T) {
	need(t, "curl")
	setup := testkit.TempFile(t, "kafka.yaml", "topics: [{name: declared, records: [{value: first}]}]")
	redirected := t.TempDir()
	testkit.WriteFile(t, filepath.Join(redirected, ".testcontainers.properties"), "tc.host=unix:///absent\n")
	const withoutAcks = `start a apache/kafka
		echo x | $K kafka-console-producer --bootstrap-server $KBROKER_BROKER --topic t --producer-property acks=0
		until $K consume t | grep -q x; do :; done
		api DELETE '/containers/a?force=1'`

	for _, c := range []struct {
		name, flags, variable, script string
		exitCode                      int
		want                          []string
	}{
		{name: "applies topics and the setup file to each broker", flags: "--topic=orders:3 --setup=" + setup,
			script: "start a apache/kafka; $K produce declared second; start b apache/kafka; $K consume declared; " +
				"$K topic list",
			want: []string{"first\nTOPIC", "orders", "served 2 containers, passed 0 to Docker\n"}},
		{name: "takes the release from the tag", script: "start a confluentinc/cp-kafka:7.6.0; release",
			want: []string{"3.6-IV"}},
		{name: "prefers the flag's release", flags: "--kafka-version=3.9",
			script: "start a confluentinc/cp-kafka:7.6.0; release", want: []string{"3.9-IV"}},
		{name: "prefers the variable's release", variable: "KBROKER_KAFKA_VERSION=3.8",
			script: "start a confluentinc/cp-kafka:7.6.0; release", want: []string{"3.8-IV"}},
		{name: "notes the nearest release", script: "start a confluentinc/cp-kafka:5.4.3",
			want: []string{"runs as Kafka 2.8", "no Kafka client connected"}},
		{name: "reports stopped and running brokers after a failure",
			script: "start a apache/kafka; $K topic create of-a; api POST /containers/a/stop; " +
				"start b apache/kafka; $K topic create of-b; exit 7",
			exitCode: 7, want: []string{"apache/kafka (a):\n", "of-a: 1 partition", "apache/kafka (b):\n", "of-b: 1 partition"}},
		{name: "fails on the warnings of a removed broker", flags: "--topic=t --fail-on-warnings", script: withoutAcks,
			exitCode: 1, want: []string{"warning: apache/kafka (a): acks-0", "because of 1 warning"}},
		{name: "applies a scenario", flags: "--topic=t --scenario=rejected-batch",
			script: "start a apache/kafka; ! $K produce t x", want: []string{"1 of 1 scenarios took effect"}},
		{name: "fails on warnings if no container started", flags: "--fail-on-warnings", script: "true", exitCode: 1,
			want: []string{"started no container", "nothing used the broker"}},
		{name: "sets no address", script: `echo "[$KAFKA_BOOTSTRAP_SERVERS$KBROKER_URL]"`, want: []string{"[]"}},
		{name: "names each rejected image and the reason",
			script: `for i in 1 2; do api POST /containers/create '{"Image": "postgres:17"}'; done
				api POST /containers/create?name=a '{"Image": "apache/kafka", "HostConfig": {"Binds": ["/a:/b"]}}'
				api POST /containers/a/start`,
			want: []string{"kbroker: postgres:17 isn't an image that kbroker serves", "passed 0 to Docker, rejected 3: " +
				"postgres:17, because it needs a Docker engine; apache/kafka, because it mounts /a:/b\n"}},
		{name: "names the first 50 rejections",
			script: `for i in $(seq 51); do api POST /containers/create '{"Image": "a:'$i'"}'; done`,
			want:   []string{"rejected 51: a:1,", "a:50, because it needs a Docker engine\n"}},
		{name: "stops if the tests would bypass it", variable: "HOME=" + redirected, script: "exit 7", exitCode: 1,
			want: []string{"the command was not run", "sets tc.host"}},
		{name: "stops at a missing setup file", flags: "--setup=absent.yaml", script: "exit 7", exitCode: 1,
			want: []string{"absent.yaml"}},
		{name: "rejects a flag that has no effect", flags: "--listen=localhost:0", script: "exit 7", exitCode: 2,
			want: []string{"--listen doesn't apply to containers"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			temporary := testkit.Must(os.MkdirTemp("", "")) // the path of t.TempDir is too long for a socket
			variables := append([]string{"K=" + proc.Binary(t), "TMPDIR=" + temporary, "HOME=" + t.TempDir(),
				"DOCKER_HOST=none"}, strings.Fields(c.variable)...)
			code, output := run(t, variables, append(strings.Fields(c.flags), "--", "sh", "-c", prelude+c.script)...)

			if code != c.exitCode {
				t.Errorf("got exit code %d, want %d. Output:\n%s", code, c.exitCode, output)
			}
			for _, want := range c.want {
				if !strings.Contains(output, want) {
					t.Errorf("the output doesn't contain %q:\n%s", want, output)
				}
			}
			if err := os.Remove(temporary); err != nil {
				t.Errorf("the run left files behind: %v", err)
			}
		})
	}
}
