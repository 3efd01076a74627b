package testcontainers

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const (
	listTopics  = "kafka-topics --bootstrap-server localhost:9092 --list"
	createTopic = "/opt/kafka/bin/kafka-topics.sh --bootstrap-server localhost:9093 --create --topic orders"
)

func TestContainer_is_its_own_broker_with_its_variables(t *testing.T) {
	f := newFixture(t, "none")
	dataDir := filepath.Join(t.TempDir(), "data")
	first, _ := f.startModule("KAFKA_NUM_PARTITIONS=5", "KAFKA_LOG_DIRS="+dataDir, "KAFKA_METADATA_LOG_DIR="+dataDir,
		"KBROKER_DATA_DIR="+dataDir)
	second, _ := f.startModule()

	f.run(first, createTopic)
	wantContains(t, "the topic", f.run(first, "kafka-topics --bootstrap-server localhost:9092 --describe"),
		"PartitionCount: 5")
	expect.Equal(t, "the second broker's list of topics", strings.TrimSpace(f.run(second, listTopics)), "")
	wantContains(t, "the log", f.logs(first, ""), "[KafkaServer id=7] started")
	wantContains(t, "the release of the tag 3.9.1",
		f.run(first, "kafka-features --bootstrap-server localhost:9092 describe"), "3.9-IV0")
	if _, err := os.Stat(dataDir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("KAFKA_LOG_DIRS on the host: got %v, want it not to exist", err)
	}
}

func TestContainer_keeps_its_records_and_its_port_across_restarts(t *testing.T) {
	f := newFixture(t, "none")
	id, bootstrap := f.startModule()
	f.run(id, createTopic)
	testkit.Produce(t, testkit.ClientOf(t, bootstrap), &kgo.Record{Topic: "orders", Value: []byte("kept")})

	for action, exitCode := range map[string]int{"stop": exitTerminated, "kill": exitKilled} {
		f.act(id, action)
		state := f.inspect(id).State
		expect.Equal(t, "the status after "+action, state.Status, "exited")
		expect.Equal(t, "the exit code after "+action, state.ExitCode, exitCode)
		f.expect(http.StatusConflict, "POST /containers/"+id+"/exec", object{"Cmd": []string{"rpk"}})
		f.expect(http.StatusNotModified, "POST /containers/"+id+"/stop", nil)
		f.act(id, "start")
		f.run(id, listTopics)
	}
	f.act(id, "restart")

	consumer := testkit.ClientOf(t, bootstrap, kgo.ConsumeTopics("orders"))
	expect.Equal(t, "the record", testkit.Poll(t, consumer, 1)[0], "kept")
	expect.Equal(t, "the number of brokers that reported their end", len(f.stopped), 3)
	expect.Equal(t, "the counts", f.server.counts, Counts{Served: 1})
}

func TestContainer_responds_only_after_a_pause(t *testing.T) {
	f := newFixture(t, "none")
	id, bootstrap := f.startModule()
	client := testkit.ClientOf(t, bootstrap)
	testkit.Check(t, client.Ping(t.Context()))

	f.act(id, "pause")
	expect.Equal(t, "the status", f.inspect(id).State.Status, "paused")
	if client.Ping(testkit.Within(t, 100*time.Millisecond)) == nil {
		t.Error("the paused broker responded")
	}
	f.act(id, "unpause")
	testkit.Check(t, client.Ping(t.Context()))

	f.act(id, "pause")
	f.act(id, "stop")
}

func TestContainer_has_its_name_and_fixed_port_until_it_is_removed(t *testing.T) {
	f := newFixture(t, "none")
	address := testkit.FreeAddr(t)
	_, port, _ := net.SplitHostPort(address)
	fixed := object{"Image": "apache/kafka",
		"HostConfig": object{"PortBindings": object{"9092/tcp": []object{{"HostPort": port}}}}}
	f.create("/containers/create?name=shared", fixed)
	f.act("shared", "start")
	testkit.Check(t, testkit.ClientOf(t, address).Ping(t.Context()))

	f.expect(http.StatusConflict, "POST /containers/create?name=shared", fixed)
	other := f.create("/containers/create", fixed)
	wantContains(t, "the error", string(f.expect(http.StatusInternalServerError, "POST /containers/"+other+"/start", nil)),
		"in use")
	f.expect(http.StatusConflict, "DELETE /containers/shared", nil)

	f.expect(http.StatusNoContent, "DELETE /containers/shared?force=true", nil)
	f.expect(http.StatusNotFound, "GET /containers/shared/json", nil)
	f.act(other, "start")
}

func TestWithoutEngine_rejects_what_needs_one(t *testing.T) {
	f := newFixture(t, "none")
	wantContains(t, "the error", string(f.expect(http.StatusNotImplemented, "POST /containers/create",
		object{"Image": "postgres:17"})), "postgres:17 isn't an image that kbroker serves")
	f.expect(http.StatusNotImplemented, "POST /build", nil)

	id := f.create("/containers/create", moduleSpec())
	f.copy(id, "/opt/kafka/libs/plugin.jar", "")
	wantContains(t, "the error", string(f.expect(http.StatusNotImplemented, "POST /containers/"+id+"/start", nil)),
		"it has the file /opt/kafka/libs/plugin.jar")

	id, _ = f.startModule()
	f.expect(http.StatusNotFound, "GET /containers/"+id+"/archive?path=/etc/passwd", nil)
	f.expect(http.StatusNotImplemented, "POST /containers/"+id+"/kill?signal=HUP", nil)
	f.expect(http.StatusNotImplemented, "POST /networks/bridge/disconnect", object{"Container": id})
	f.copy(id, "/mnt/shared/config/server.properties", "num.partitions=2")
	f.expect(http.StatusNotImplemented, "POST /containers/"+id+"/restart", nil)
}

func TestWithoutEngine_serves_a_container_that_only_joins_a_network(t *testing.T) {
	f := newFixture(t, "none")
	network := f.create("/networks/create", object{"Name": "shop"})
	id := f.create("/containers/create", object{"Image": "apache/kafka"})
	f.expect(http.StatusOK, "POST /networks/"+network+"/connect",
		object{"Container": id, "EndpointConfig": object{"Aliases": []string{"kafka"}}})
	f.act(id, "start")

	f.run(id, "kafka-topics --bootstrap-server kafka:9092 --list")
	f.expect(http.StatusNoContent, "DELETE /networks/shop", nil)
	f.expect(http.StatusNotFound, "GET /networks/"+network, nil)
}

func TestList_applies_the_filters(t *testing.T) {
	f := newFixture(t, "none")
	f.create("/containers/create?name=first", moduleSpec())
	f.create("/containers/create?name=second", object{"Image": "apache/kafka", "Labels": object{"session": "b"}})
	f.act("first", "start")

	for _, c := range []struct{ all, filters, want string }{
		{"0", "", "/first"},
		{"1", "", "/second/first"},
		{"1", `{"label":["session=b"]}`, "/second"},
		{"1", `{"label":["session","other"]}`, ""},
		{"1", `{"name":{"^first$":true,"third":true}}`, "/first"},
		{"0", `{"status":["created"]}`, "/second"},
		{"1", `{"volume":["data"]}`, ""},
	} {
		names := ""
		list := f.expect(http.StatusOK, "GET /containers/json?all="+c.all+"&filters="+url.QueryEscape(c.filters), nil)
		for _, entry := range decode[[]struct{ Names []string }](list) {
			names += entry.Names[0]
		}
		expect.Equal(t, "the list for "+c.filters, names, c.want)
	}
}

func TestLogs_keep_the_latest_lines_and_select_by_time(t *testing.T) {
	f := newFixture(t, "none")
	id := f.create("/containers/create", moduleSpec())
	log := f.server.find(id).log.writer(stdout)
	testkit.Must(io.WriteString(log, "dropped\n"+strings.Repeat("kept\n", maxLogLines-1)+"last\n"))

	expect.Equal(t, "the log's start", f.logs(id, "")[:5], "kept\n")
	expect.Equal(t, "the tail", f.logs(id, "&tail=1"), "last\n")
	testkit.Must(io.WriteString(log, strings.Repeat("a", maxLogLineBytes)+"in "))
	testkit.Must(io.WriteString(log, "pieces\n"))
	expect.Equal(t, "the rest of a long line", f.logs(id, "&tail=1"), "in pieces\n")
	expect.Equal(t, "the log since the year 2286", f.logs(id, "&since=9999999999.5"), "")
}

func TestLimits(t *testing.T) {
	f := newFixture(t, "none")
	f.expect(http.StatusRequestEntityTooLarge, "POST /containers/create", make([]byte, maxBodyBytes+1))
	f.expect(http.StatusBadRequest, "POST /containers/create", []byte("{"))

	id := f.create("/containers/create", moduleSpec())
	f.expect(http.StatusBadRequest, "PUT /containers/"+id+"/archive?path=/", []byte("not an archive"))

	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	testkit.Must(w.Write(archiveOf("a", strings.Repeat("a", 1<<20))))
	testkit.Check(t, w.Close())
	if _, err := unpack(packed.Bytes(), "/", 1<<20); !errors.Is(err, errTooLarge) {
		t.Errorf("unpacking more than the limit: got %v, want %v", err, errTooLarge)
	}

	for range maxContainers - 1 {
		f.create("/containers/create", object{"Image": "apache/kafka"})
	}
	f.expect(http.StatusTooManyRequests, "POST /containers/create", moduleSpec())
	for range maxNetworks {
		f.create("/networks/create", object{"Name": newID()})
	}
	f.expect(http.StatusTooManyRequests, "POST /networks/create", object{"Name": "more"})
}

func TestClose_leaves_nothing_of_a_private_socket(t *testing.T) {
	f := newFixture(t, "none")
	f.startModule()
	directory := filepath.Dir(f.server.socket)
	if info := testkit.Must(os.Stat(directory)); !testkit.Private(info) {
		t.Errorf("the socket's directory has the mode %v, want one only for its owner", info.Mode())
	}

	expect.Equal(t, "the counts", testkit.Must(f.server.Close()), Counts{Served: 1})
	expect.Equal(t, "the number of stopped brokers", len(f.stopped), 1)
	if _, err := os.Stat(directory); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the socket's directory: got %v, want it not to exist", err)
	}
}

func FuzzUnpack(f *testing.F) {
	f.Add(archiveOf("../a", "content"))
	f.Fuzz(func(t *testing.T, archive []byte) {
		const limit = 1 << 16
		files, _ := unpack(archive, "/", limit)
		size := 0
		for name, file := range files {
			expect.Equal(t, "the first character of "+name, name[0], '/')
			size += len(file.Content)
		}
		if size > limit {
			t.Errorf("unpacked %d bytes, want at most %d", size, limit)
		}
	})
}
