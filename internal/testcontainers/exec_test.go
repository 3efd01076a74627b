package testcontainers

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// startRedpanda starts a container that has all kinds of ports.
func (f *fixture) startRedpanda() (id string) {
	id = f.create("/containers/create", object{"Image": "redpandadata/redpanda:v24.1.2",
		"HostConfig": object{"PublishAllPorts": true}})
	f.act(id, "start")
	return id
}

func TestRedpanda_has_the_ports_and_the_log_line_of_its_image(t *testing.T) {
	f := newFixture(t, "none")
	id := f.startRedpanda()
	expect.Equal(t, "the published ports", slices.Sorted(maps.Keys(f.inspect(id).NetworkSettings.Ports)),
		[]string{"8081/tcp", "8082/tcp", "9092/tcp", "9644/tcp"})

	const line = "Initialized cluster_id to "
	f.awaitLog(id, line)
	_, clusterID, _ := strings.Cut(demultiplex(f.expect(http.StatusOK, "GET /containers/"+id+"/logs?stderr=1", nil)), line)
	expect.Equal(t, "the cluster's ID", f.run(id, "kafka-cluster cluster-id --bootstrap-server localhost:9092"),
		"Cluster ID: "+clusterID)
}

func TestExec_runs_tools_with_the_files_of_the_container(t *testing.T) {
	f := newFixture(t, "none")
	id := f.startRedpanda()
	f.copy(id, "/tmp/payload", "copied in")
	f.copy(id, "/tmp/client.properties", "client.id=a")

	if code, output := f.exec(id, "/bin/sh", "-c", `rpk topic create 'orders' -c "retention.ms=1000000"`); code != 0 {
		t.Fatalf("rpk under sh -c: exit code %d, want 0. Output: %s", code, output)
	}
	f.run(id, "kafka-producer-perf-test --bootstrap-server localhost:9092 --topic orders --num-records 1 "+
		"--payload-file tmp/payload --command-config /tmp/client.properties")
	wantContains(t, "the record", f.run(id, "rpk topic consume orders -n 1"), "copied in")
	wantContains(t, "the health", f.run(id, "rpk cluster health"), "true")

	status, subjects := testkit.HTTP(t, http.MethodGet, "http://"+f.address(id, registryPort)+"/subjects", "")
	expect.Equal(t, "the registry's response", fmt.Sprint(status, " ", strings.TrimSpace(subjects)), "200 []")
}

func TestExec_runs_the_commands_of_tests(t *testing.T) {
	f := newFixture(t, "none")
	id := f.startRedpanda()
	f.copy(id, "/tmp/records", "second\n")
	const own = " --bootstrap-server localhost:9092 --topic orders"
	for _, c := range []struct{ script, want string }{
		{"kafka-topics --create" + own + " && kafka-topics --list" + own, "0 Created topic orders.\norders"},
		{"echo first | /opt/kafka/bin/kafka-console-producer.sh" + own, "0 "},
		{"kafka-console-producer" + own + " < /tmp/records", "0 "},
		{"rpk topic consume orders -n 2 -f '%v\n'", "0 first\nsecond"},
		{"rpk cluster health | grep -q 'Healthy:.*true' && cub kafka-ready -b $HOSTNAME:9092 1 60", "0 "},
		{"kafka-topics --describe" + own + "-absent", "1 "},
		{"kafka-topics --colour" + own, "127 colour is not a recognized option"},
		{"rpk topic list --colour", "127 rpk: unknown flag: --colour"},
		{"rpk acl list", "127 rpk: kbroker doesn't support rpk acl"},
		{"seq 9 | kafka-console-producer" + own + "; rpk topic consume orders -n 11 | grep offset | wc -l", "0 11\n"},
		{"cd /opt/redpanda/bin && ./rpk topic list | grep -c orders", "0 1\n"},
		{"cd /opt/kafka/bin", "1 "},
		{"yes 2> /dev/null | kafka-console-producer" + own, "127 kbroker: the program yes isn't supported"},
	} {
		code, output := f.exec(id, "bash", "-lc", c.script)
		if got := fmt.Sprint(code, " ", output); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: the exit code and the output are %q, want them to start with %q", c.script, got, c.want)
		}
	}

	f.exec(id, "bash", "-c", "(sleep 0.01; nohup kafka-topics) &")
	testkit.Eventually(t, time.Minute, func() error {
		if said := f.said(); !strings.Contains(said, "the program nohup isn't supported") {
			return fmt.Errorf("no note about the background job in %q", said)
		}
		return nil
	})
}

func TestExec_passes_input_over_an_upgraded_connection(t *testing.T) {
	f := newFixture(t, "none")
	id := f.startRedpanda()
	f.run(id, "rpk topic create orders")
	exec := f.create("/containers/"+id+"/exec", object{"AttachStdin": true, "Cmd": strings.Fields(
		`kafka-avro-console-producer --bootstrap-server localhost:9092 --topic orders --property value.schema="string"`)})

	conn := testkit.Must(new(net.Dialer).DialContext(t.Context(), "unix", f.server.socket))
	defer conn.Close()
	fmt.Fprintf(conn, "POST /exec/%s/start HTTP/1.1\r\nHost: docker\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n"+
		"Content-Length: 3\r\n\r\n{}\n\"typed\"\n", exec)
	testkit.Check(t, conn.(*net.UnixConn).CloseWrite())
	wantContains(t, "the response", string(testkit.Must(io.ReadAll(conn))), "HTTP/1.1 101")

	wantContains(t, "the record", f.run(id, "kafka-avro-console-consumer --bootstrap-server localhost:9092 "+
		"--topic orders --from-beginning --max-messages 1"), `"typed"`)
}

func TestExec_reaches_nothing_of_the_host(t *testing.T) {
	f := newFixture(t, "none")
	id := f.startRedpanda()
	f.run(id, "rpk topic create orders")

	// The host has a file, a server that counts its connections, and variables that lead to that server.
	file := testkit.TempFile(t, "file", "client.id=of-the-host")
	absent := filepath.Join(t.TempDir(), "absent")
	server := testkit.Listen(t)
	var connections atomic.Int32
	go func() {
		for conn, err := server.Accept(); err == nil; conn, err = server.Accept() {
			connections.Add(1)
			conn.Close()
		}
	}()
	address := server.Addr().String()
	for _, name := range []string{"RPK_BROKERS", "KBROKER_BROKER", "RPK_ADMIN_HOSTS", "KBROKER_HTTP"} {
		t.Setenv(name, address)
	}
	f.copy(id, "/tmp/provider", "config.providers=file\nclient.id=${file:"+file+":client.id}")

	const own, noFile = " --bootstrap-server localhost:9092 --topic orders", "copied no such file"
	const avro = "kafka-avro-console-producer" + own + " --property "
	for command, want := range map[string]string{
		"/usr/bin/cp " + file + " " + absent:                                                "cp isn't supported",
		"kafka-producer-perf-test" + own + " --num-records 1 --payload-file " + file:        noFile,
		"kafka-topics --describe" + own + " --command-config " + file:                       noFile,
		"kafka-configs --alter" + own + " --add-config-file " + file:                        noFile,
		"kafka-run-class TopicCommand --describe" + own + " --command-config " + file:       noFile,
		"kafka-topics --describe" + own + " --command-config /tmp/provider":                 "config.providers",
		"kafka-delete-records --bootstrap-server localhost:9092 --offset-json-file " + file: "Unable to read",
		"kafka-metadata-quorum --command-config " + file + " add-controller":                noFile,
		avro + "value.schema.file=" + file:                                                  noFile,
		avro + "schema.registry.url=http://" + address:                                      "nothing listens",
		avro + "schema.registry.url=http://localhost:8081/," + address:                      "must be one",
		avro + "schema.registry.ssl.truststore.location=" + file:                            "TLS isn't supported",
		"kafka-console-producer" + own + " --producer-property security.protocol=SSL":       "TLS isn't supported",
		"kafka-console-producer" + own + " --producer-property sasl.mechanism=OAUTHBEARER":  "OAUTHBEARER isn't supported",
		"kafka-storage format -S a -c " + file:                                              "unknown SCRAM mechanism",
		"kafka-run-class StorageTool format -S a -c " + file:                                "isn't supported",
		"cub kafka-ready -b " + address + " 1 1":                                            "nothing listens",
		"cub sr-ready " + strings.Replace(address, ":", " ", 1) + " 1":                      "nothing listens",
		"cub kafka-ready -b localhost:9092 1 1 -c " + file:                                  noFile,
		"nc -z " + strings.Replace(address, ":", " ", 1):                                    "nothing listens",
		"kafka-topics --list --bootstrap-server " + address:                                 "nothing listens",
		"kafka-topics --list --bootstrap-server elsewhere.invalid:9092":                     "isn't this container",
		"rpk topic list -X brokers=" + address:                                              "nothing listens",
		"rpk cluster health -X admin.hosts=" + address:                                      "nothing listens",
		"rpk topic list -X tls.ca=" + file:                                                  "TLS isn't supported",
	} {
		code, output := f.exec(id, strings.Fields(command)...)
		if code == 0 || !strings.Contains(output, want) {
			t.Errorf("%s: exit code %d and output %q, want a failure with %q", command, code, output, want)
		}
	}
	code, _ := f.exec(id, "sh", "-c", "rpk topic list > "+absent)
	expect.Equal(t, "the exit code of a redirection", code, 0)
	wantContains(t, "the container's file", f.run(id, "cat "+absent), "orders")
	code, _ = f.exec(id, "bash", "-c", "echo > /dev/tcp/"+strings.Replace(address, ":", "/", 1))
	expect.Equal(t, "the exit code of a connection to the host's server", code, 1)

	wantContains(t, "the note", f.said(), `can't run "/usr/bin/cp `)
	expect.Equal(t, "the number of connections to the host's server", connections.Load(), 0)
	if _, err := os.Stat(absent); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%s: got %v, want it not to exist", absent, err)
	}
}

func TestExec_evaluates_the_probes_of_the_clients(t *testing.T) {
	// In each, %[1]d is the port in decimal, and %[1]x in hexadecimal.
	const javaLoop = `while true; do ( true  &&  (grep -i ':0*%[1]x' /proc/net/tcp* || nc -vz -w 1 localhost %[1]d || ` +
		`/bin/bash -c '</dev/tcp/localhost/%[1]d') ) && exit 0 || sleep 0.1; done`
	probes := []string{
		`cat /proc/net/tcp* | awk '{print $2}' | grep -i :%04[1]x`,
		`nc -vz -w 1 localhost %[1]d`,
		`</dev/tcp/localhost/%[1]d`,
		"true && (\n\tcat /proc/net/tcp* | awk '{print $2}' | grep -i :%04[1]x ||\n\tnc -vz -w 1 localhost %[1]d ||\n\t" +
			"/bin/sh -c '</dev/tcp/localhost/%[1]d'\n)\n",
	}
	f := newFixture(t, "none")
	id := f.create("/containers/create", moduleSpec())
	f.act(id, "start")
	check := func(port, want int) {
		t.Helper()
		for _, probe := range probes {
			code, _ := f.exec(id, "/bin/sh", "-c", fmt.Sprintf(probe, port))
			expect.Equal(t, "the exit code of "+fmt.Sprintf(probe, port), code, want)
		}
	}

	check(9092, 1)
	looped := make(chan int)
	go func() {
		code, _ := f.exec(id, "/bin/sh", "-c", fmt.Sprintf(javaLoop, 9092))
		looped <- code
	}()
	f.copy(id, scriptPath, "zookeeper-server-start zookeeper.properties &\n/etc/confluent/docker/run")
	expect.Equal(t, "the exit code of Java's loop", <-looped, 0)
	check(9092, 0)
	f.exec(id, "sh", "-c", fmt.Sprintf(javaLoop, 2181))
	check(2181, 0)
	check(8082, 1)

	code, _ := f.exec(id, "/bin/sh", "-c", "nc -vz -w 1 localhost 9092 && create-topics")
	expect.Equal(t, "the exit code of a probe with another command", code, 127)
}
