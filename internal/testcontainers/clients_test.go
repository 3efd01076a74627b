package testcontainers

import (
	"net/http"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestContainer_changes_its_advertised_listeners_while_it_runs(t *testing.T) {
	const alter = "kafka-configs --alter --bootstrap-server 0.0.0.0:9093 --broker 7 "
	f := newFixture(t, "none")
	id, _ := f.startModule()
	f.run(id, alter+"--add-config advertised.listeners=[PLAINTEXT://changed:1,BROKER://b:2]")
	wantContains(t, "the brokers", f.advertised(id, "9092"), "changed")

	_, output := f.exec(id, strings.Fields(alter+"--add-config advertised.listeners=OTHER://a:1")...)
	wantContains(t, "the error", output, "there is no listener OTHER")
	f.act(id, "restart")
	wantContains(t, "the brokers after a restart", f.advertised(id, "9092"), "changed")
	f.run(id, alter+"--delete-config advertised.listeners")
	wantContains(t, "the brokers after the deletion", f.advertised(id, "9092"), "localhost")
}

func TestContainer_has_the_startup_lines_and_an_address(t *testing.T) {
	f := newFixture(t, "none")
	id, bootstrap := f.startModule()
	for _, line := range []string{"[KafkaServer id=7] started (kafka.server.KafkaServer)", "Kafka startTimeMs",
		"[KafkaRaftServer nodeId=7] Kafka Server started", "Awaiting socket connections on 0.0.0.0:9092."} {
		expect.Equal(t, "the number of lines with "+line, strings.Count(f.logs(id, ""), line), 1)
	}
	wantContains(t, "standard error", string(f.expect(http.StatusOK, "GET /containers/"+id+"/logs?stderr=1", nil)),
		"Successfully started Redpanda!")

	network := f.inspect(id).NetworkSettings.Networks["bridge"]
	for _, host := range []string{network.Gateway, network.IPAddress} {
		expect.Equal(t, "the address", host, "127.0.0.1")
		testkit.Check(t, testkit.ClientOf(t, strings.Replace(bootstrap, "localhost", host, 1)).Ping(t.Context()))
	}
}

func TestExec_takes_the_address_of_ZooKeeper_only_for_Kafka_2(t *testing.T) {
	f := newFixture(t, "none")
	for _, c := range []struct{ tag, host, want string }{
		{"5.4.3", "localhost", "Created topic"},
		{"6.2.1", "elsewhere.invalid", "isn't this container"},
		{"7.0.0", "localhost", "zookeeper is not a recognized option"},
	} {
		id := f.create("/containers/create", object{"Image": "confluentinc/cp-kafka:" + c.tag})
		f.act(id, "start")
		_, output := f.exec(id, "kafka-topics", "--create", "--topic", "orders", "--zookeeper", c.host+":2181")
		wantContains(t, "the output in "+c.tag, output, c.want)
	}
}

func TestArchive_copies_files_out(t *testing.T) {
	f := newFixture(t, "none")
	id, _ := f.startModule()
	f.exec(id, "sh", "-c", "echo written > /tmp/out/a")
	for path, name := range map[string]string{"/tmp/out/a": "/a", "/tmp/out/": "/out/a"} {
		copied := testkit.Must(unpack(f.expect(http.StatusOK, "GET /containers/"+id+"/archive?path="+path, nil), "/", 1<<20))
		expect.Equal(t, "the copy of "+path, string(copied[name].Content), "written\n")
	}
}

func TestArchive_counts_each_file_once_against_the_limit(t *testing.T) {
	testkit.Slow(t)
	testkit.SlowInRace(t)
	f := newFixture(t, "none")
	id, _ := f.startModule()
	if testkit.RaceDetector {
		f.client.Timeout *= 5 // such a request can then take a minute
	}
	large := strings.Repeat("a", 130<<20)
	f.copy(id, "/tmp/large", large)
	f.expect(http.StatusRequestEntityTooLarge, "PUT /containers/"+id+"/archive?path=/", archiveOf("other", large))
}

func TestRegistry_is_that_of_the_broker_that_its_variables_name(t *testing.T) {
	f := newFixture(t, "none")
	f.startModule() // another broker
	registry := func(variable string) string {
		return f.create("/containers/create", object{"Image": "confluentinc/cp-schema-registry:7.6.0",
			"HostConfig": object{"PortBindings": object{"8085/tcp": nil}}, "Env": []string{variable,
				"SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS=PLAINTEXT://kafka:9092", "SCHEMA_REGISTRY_HOST_NAME=a",
				"SCHEMA_REGISTRY_LISTENERS=http://0.0.0.0:8085"}})
	}
	f.create("/containers/create?name=kafka", object{"Image": "apache/kafka"})
	f.act("kafka", "start")
	id := registry("SCHEMA_REGISTRY_DEBUG=true")
	f.act(id, "start")
	f.awaitLog(id, "Server started, listening for requests")

	f.act("kafka", "restart")
	_, response := testkit.HTTP(t, http.MethodPost, "http://"+f.address(id, "8085")+"/subjects/a/versions",
		`{"schema": "\"int\""}`)
	wantContains(t, "the registry's response", response, `"id":1`)
	wantContains(t, "the broker's topics", f.run("kafka", listTopics), "_schemas")
	wantContains(t, "the error", string(f.expect(http.StatusNotImplemented,
		"POST /containers/"+registry("SCHEMA_REGISTRY_AUTHENTICATION_METHOD=BASIC")+"/start", nil)), "AUTHENTICATION_METHOD")
}
