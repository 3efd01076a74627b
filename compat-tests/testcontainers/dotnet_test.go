package testcontainers

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// The test sends the requests of Testcontainers for .NET 4, in their order, and checks what that client relies on. In a
// script, {published} is the address of port 9092 on the host, and {ip} the container's own address.
func TestDotNet_replayed(t *testing.T) {
	const advertise = "export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://{published},BROKER://{ip}:9093"
	const zooKeeper = `echo 'clientPort=2181' > zookeeper.properties
echo 'dataDir=/var/lib/zookeeper/data' >> zookeeper.properties
echo 'dataLogDir=/var/lib/zookeeper/log' >> zookeeper.properties
zookeeper-server-start zookeeper.properties &
`
	const skipChecks = "echo '' > /etc/confluent/docker/ensure\n"
	const common = `KAFKA_BROKER_ID=1 KAFKA_INTER_BROKER_LISTENER_NAME=BROKER KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0
		KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1 KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS=1
		KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR=1 KAFKA_TRANSACTION_STATE_LOG_MIN_ISR=1
		KAFKA_LOG_FLUSH_INTERVAL_MESSAGES=9223372036854775807 `
	const latest = common + `KAFKA_LISTENERS=PLAINTEXT://:9092,BROKER://:9093,CONTROLLER://:9094
		KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=BROKER:PLAINTEXT,CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
		KAFKA_NODE_ID=1 KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9094 CLUSTER_ID=4L6g3nShT-eMCtK--X86sw `
	const withKRaft = "KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER KAFKA_PROCESS_ROLES=broker,controller"
	const withZooKeeper = "KAFKA_ZOOKEEPER_CONNECT=localhost:2181"
	const create = " --bootstrap-server localhost:9093 --create --topic orders"
	const started, recovered = `\[KafkaServer id=\d+\] started`, "Transitioning from RECOVERY to RUNNING"

	for name, m := range map[string]dotNetModule{
		"4.0": {image: "confluentinc/cp-kafka:6.1.9", ports: "9092 9093 2181",
			variables: common + withZooKeeper + ` KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9092,BROKER://0.0.0.0:9093
				KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT`,
			script: zooKeeper + advertise + "\n" + skipChecks + "exec /etc/confluent/docker/run",
			ready:  started, command: "kafka-topics" + create},
		"Confluent with ZooKeeper": {image: "confluentinc/cp-kafka:7.5.12", ports: "9092 9093 2181",
			variables: latest + withZooKeeper,
			script:    skipChecks + zooKeeper + advertise + ",\nexec /etc/confluent/docker/run\n",
			ready:     started, command: "kafka-topics" + create},
		"Confluent with KRaft": {image: "confluentinc/cp-kafka:7.5.12", ports: "9092 9093", variables: latest + withKRaft,
			script: advertise + ",\nexec /etc/confluent/docker/run\n", ready: recovered, command: "kafka-topics" + create},
		"Apache": {image: "apache/kafka:4.1.1", ports: "9092 9093", variables: latest + withKRaft,
			script: advertise + ",\nexec /etc/kafka/docker/run\n",
			ready:  recovered, command: "/opt/kafka/bin/kafka-topics.sh" + create},
		"Redpanda": {image: "docker.redpanda.com/redpandadata/redpanda:v22.2.1", ports: "8081 9092",
			script: "/usr/bin/rpk redpanda start --mode dev-container --smp 1 --memory 1G " +
				"--kafka-addr PLAINTEXT://0.0.0.0:29092,OUTSIDE://0.0.0.0:9092 " +
				"--advertise-kafka-addr PLAINTEXT://127.0.0.1:29092,OUTSIDE://{published}",
			ready: "Started Kafka API server", command: "rpk topic create orders --brokers localhost:29092"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDotNetClient(t)
			container, bootstrap := d.start(m)
			d.exec(container, m.command)

			client := testkit.Must(kgo.NewClient(kgo.SeedBrokers(bootstrap), kgo.DefaultProduceTopic("orders")))
			defer client.Close()
			err := client.ProduceSync(testkit.Within(t, time.Minute), kgo.StringRecord("from the host")).FirstErr()
			expect.RequireNoError(t, "producing to the topic that the command created", err)
			d.call("DELETE "+container+"?v=1&force=1", nil, nil)
		})
	}
}

// dotNetModule is what a module's builder sets. Its lists are separated by spaces.
type dotNetModule struct{ image, ports, variables, script, ready, command string }

// dotNetClient sends each request on a connection of its own, as Docker.DotNet does.
type dotNetClient struct {
	t    *testing.T
	http *http.Client
}

// newDotNetClient starts kbroker with a command that names the socket, and then waits for the end of the test.
func newDotNetClient(t *testing.T) dotNetClient {
	cmd := exec.CommandContext(context.Background(), proc.Binary(t), "exec", "--testcontainers", "--", "sh", "-c",
		`echo "${DOCKER_HOST#unix://}"; cat`)
	cmd.Env, cmd.Stderr = append(os.Environ(), withoutEngine...), t.Output()
	input, output := testkit.Must(cmd.StdinPipe()), testkit.Must(cmd.StdoutPipe())
	testkit.Check(t, cmd.Start())
	t.Cleanup(func() {
		input.Close()
		testkit.Check(t, cmd.Wait())
	})

	socket := strings.TrimSpace(testkit.Must(bufio.NewReader(output).ReadString('\n')))
	return dotNetClient{t, &http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		}}}}
}

// call sends "METHOD PATH", which must succeed, with a body of bytes or of anything for JSON.
func (d dotNetClient) call(line string, body, into any) []byte {
	d.t.Helper()
	encoded, isBytes := body.([]byte)
	if !isBytes && body != nil {
		encoded = testkit.Must(json.Marshal(body))
	}
	method, path, _ := strings.Cut(line, " ")
	r := testkit.Must(http.NewRequestWithContext(d.t.Context(), method, "http://docker"+path, bytes.NewReader(encoded)))
	isStream := method == http.MethodPost && strings.HasPrefix(path, "/exec/")
	if isStream {
		r.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"tcp"}}
	}
	response, err := d.http.Do(r)
	testkit.Check(d.t, err)
	defer response.Body.Close()

	content := testkit.Must(io.ReadAll(response.Body))
	if response.StatusCode >= http.StatusBadRequest {
		d.t.Fatalf("%s: got status %d: %s", line, response.StatusCode, content)
	}
	if isStream && (response.Header.Get("Content-Length") != "" || response.TransferEncoding != nil) {
		d.t.Errorf("%s: the stream has a length or chunks, which Docker.DotNet rejects", line)
	}
	if into != nil {
		testkit.Check(d.t, json.Unmarshal(content, into))
	}
	return content
}

// start does what StartAsync does, and returns the container's path and its bootstrap address.
func (d dotNetClient) start(m dotNetModule) (container, bootstrap string) {
	type object = map[string]any
	for _, path := range []string{"/_ping", "/info", "/version", "/images/" + m.image + "/json"} {
		d.call("GET "+path, nil, nil)
	}
	exposed, bindings := object{}, object{}
	for port := range strings.FieldsSeq(m.ports) {
		exposed[port+"/tcp"], bindings[port+"/tcp"] = object{}, []object{{"HostPort": ""}}
	}
	var created struct{ ID string }
	d.call("POST /containers/create", object{"Image": m.image, "Env": strings.Fields(m.variables),
		"Entrypoint": []string{"/bin/sh", "-c"}, "ExposedPorts": exposed, "HostConfig": object{"PortBindings": bindings},
		"Cmd":              []string{"while [ ! -f /testcontainers.sh ]; do sleep 0.1; done; /testcontainers.sh"},
		"NetworkingConfig": object{}}, &created)
	container = "/containers/" + created.ID
	d.call("GET "+container+"/json", nil, nil)
	d.call("POST "+container+"/start", nil, nil)

	var inspected struct {
		NetworkSettings struct {
			Ports    map[string][]struct{ HostPort string }
			Networks map[string]struct{ IPAddress string }
		}
	}
	d.call("GET "+container+"/json", nil, &inspected)
	settings, bound := inspected.NetworkSettings, 0
	for _, addresses := range settings.Ports {
		bound += len(addresses)
	}
	if bound != len(bindings) && bound != 2*len(bindings) {
		d.t.Fatalf("the ports are %v, want each of %s once, or each twice", settings.Ports, m.ports)
	}

	bootstrap = "localhost:" + settings.Ports["9092/tcp"][0].HostPort
	script := strings.NewReplacer("{published}", bootstrap, "{ip}", settings.Networks["bridge"].IPAddress).
		Replace("#!/bin/bash\n" + m.script)
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	testkit.Check(d.t, w.WriteHeader(&tar.Header{Name: "/testcontainers.sh", Mode: 0o755, Size: int64(len(script))}))
	testkit.Must(io.WriteString(w, script))
	testkit.Check(d.t, w.Close())
	d.call("PUT "+container+"/archive?path=%2F", archive.Bytes(), nil)

	logs := fmt.Sprintf("GET %s/logs?stdout=1&stderr=1&since=%d&until=0", container, time.Now().Add(-time.Hour).Unix())
	testkit.Eventually(d.t, time.Minute, func() error {
		if log := d.call(logs, nil, nil); !regexp.MustCompile(m.ready).Match(log) {
			return fmt.Errorf("the log is %q, want a match of %s", log, m.ready)
		}
		return nil
	})
	return container, bootstrap
}

// exec does what ExecAsync does, with a command that must succeed.
func (d dotNetClient) exec(container, command string) {
	var created struct{ ID string }
	d.call("POST "+container+"/exec",
		map[string]any{"Cmd": strings.Fields(command), "AttachStdout": true, "AttachStderr": true}, &created)
	output := d.call("POST /exec/"+created.ID+"/start", struct{}{}, nil)
	var result struct{ ExitCode *int }
	d.call("GET /exec/"+created.ID+"/json", nil, &result)
	expect.RequireEqual(d.t, fmt.Sprintf("the exit code after %q", output), result.ExitCode, new(0))
}
