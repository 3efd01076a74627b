package posted

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestVolumesBelowKafka(t *testing.T) {
	e := sharedEngine(t)
	const standard, debezium = "/var/lib/kafka/data", "/kafka/data/1"
	kafkaWrote := func(t *testing.T, c *container) {
		testkit.Check(t, os.CopyFS(c.root+debezium, os.DirFS("../../internal/offline/adopt/testdata/secured")))
	}
	t.Run("Kafka's data is imported", func(t *testing.T) {
		t.Parallel()
		c := e.createWith(t)
		c.mount(t, "/kafka/data")
		kafkaWrote(t, c)
		e.startBroker(t, c)
		c.logs(t, " data="+debezium+" ")
		c.logs(t, "imported Kafka's data")

		c.stop(t, syscall.SIGTERM)
		e.startBroker(t, c)
		c.logs(t, " data="+debezium+" ")
	})

	for name, unusable := range map[string]struct {
		mount, variable string
		prepare         func(*testing.T, *container)
		reason          string
	}{
		"importing is off": {mount: "/kafka/data", variable: "KBROKER_ADOPT=false", prepare: kafkaWrote,
			reason: "can't be imported"},
		"Kafka's data can't be imported": {mount: "/kafka/data", reason: "can't be imported",
			prepare: func(t *testing.T, c *container) {
				kafkaWrote(t, c)
				testkit.WriteFile(t, c.root+debezium+"/meta.properties", "version=7\n")
			}},
		"the volume is read-only": {mount: "/kafka/data", reason: "is not writable",
			prepare: func(t *testing.T, c *container) { testkit.Check(t, os.Chmod(c.root+"/kafka/data", 0o555)) }},
		"the host name is generated": {mount: "/kafka", variable: "HOSTNAME=0123456789ab", reason: "generated host name"},
	} {
		create := func(t *testing.T) *container {
			c := e.createWith(t, strings.Fields(unusable.variable)...)
			c.mount(t, unusable.mount)
			if unusable.prepare != nil {
				unusable.prepare(t, c)
			}
			return c
		}
		t.Run("the broker exits if "+name+", until it is given a directory", func(t *testing.T) {
			t.Parallel()
			c := create(t)
			c.succeeds(t, "kafka-storage format -t $(kafka-storage random-uuid) -c /opt/kafka/config/server.properties", "")
			for _, script := range []string{"/etc/kafka/docker/run", "/etc/confluent/docker/run"} {
				c.start(t, []string{script})
				last := c.await(t)
				if !strings.Contains(last, unusable.reason) || !strings.Contains(last, "KAFKA_LOG_DIRS="+standard) {
					t.Fatalf("%s: got the last line %q, want an exit with %q and the remedy", script, last, unusable.reason)
				}
			}

			c.env = append(c.env, "KAFKA_LOG_DIRS="+standard)
			e.startBroker(t, c)
			c.logs(t, " data="+standard+" ")
		})
		t.Run("the broker uses a volume at the standard path if "+name, func(t *testing.T) {
			t.Parallel()
			c := create(t)
			c.mount(t, standard)
			e.startBroker(t, c)
			c.logs(t, " data="+standard+" ")
		})
	}

	t.Run("existing data keeps its directory, its node ID and its cluster", func(t *testing.T) {
		t.Parallel()
		c := e.createWith(t)
		e.startBroker(t, c)
		c.succeeds(t, "kbroker topic create orders", "orders")
		c.stop(t, syscall.SIGTERM)

		c.env = append(c.env, "BROKER_ID=2", "ZOOKEEPER_CONNECT=localhost:2181")
		c.mount(t, "/kafka/data")
		e.startBroker(t, c)
		c.logs(t, " data="+standard+" ")
		c.logs(t, "it keeps its ID")
		c.succeeds(t, "kafka-topics --bootstrap-server localhost:9092 --describe --topic orders", "Leader: 1")
	})
}

func TestVolumesAtBothPaths(t *testing.T) {
	e := sharedEngine(t)
	const standard, wurstmeister = "/var/lib/kafka/data", "/kafka/kafka-logs-kafka"
	for name, want := range map[string]struct {
		volume string
		// written lets a broker store its data below /kafka before the standard path is mounted.
		written bool
		data    string
	}{
		"a named volume wins":       {volume: "shop_kafka/_data", data: standard},
		"an anonymous volume loses": {volume: strings.Repeat("a1", 32) + "/_data", data: wurstmeister},
		"a directory in one wins":   {volume: strings.Repeat("a1", 32) + "/_data/pvc-1", data: standard},
		"existing data wins":        {volume: "shop_kafka/_data", written: true, data: wurstmeister},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := e.createWith(t, "HOSTNAME=kafka")
			c.mount(t, "/kafka")
			if want.written {
				e.startBroker(t, c)
				c.stop(t, syscall.SIGTERM)
			}

			source := c.root + "/volumes/" + want.volume
			testkit.Check(t, os.MkdirAll(source, 0o755))
			testkit.Check(t, syscall.Mount(source, c.root+standard, "", syscall.MS_BIND, ""))
			e.startBroker(t, c)
			c.logs(t, " data="+want.data+" ")
		})
	}
}
