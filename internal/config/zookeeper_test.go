package config

import (
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func withZooKeeper(t *testing.T, connect string, more ...string) *Config {
	t.Helper()
	return mustLoad(t, variables(append(more, "KAFKA_ZOOKEEPER_CONNECT="+connect)...))
}

func TestZooKeeper_reads_servers_and_chroot(t *testing.T) {
	for connect, want := range map[string]string{
		"zk:2181":                 "zk:2181 /",
		`"a:1, b:2,"`:             "a:1 b:2 /",
		"a,[::1]:2182/kafka/dev/": "a:2181 [::1]:2182 /kafka/dev",
		"zk:2181/":                "zk:2181 /",
	} {
		c := withZooKeeper(t, connect)
		expect.Equal(t, connect, strings.Join(c.ZooKeeper.Servers, " ")+" /"+c.ZooKeeper.Chroot, want)
		expect.Equal(t, connect+": warnings and ignored settings", len(c.Warnings)+len(c.Ignored), 0)
	}
	c := withZooKeeper(t, "zk", "KAFKA_ZOOKEEPER_CONNECTION_TIMEOUT_MS=6000")
	expect.Equal(t, "the wait", c.ZooKeeper.Wait, 6*time.Second)
}

func TestZooKeeper_with_TLS_does_not_split_a_cluster(t *testing.T) {
	const connect, tls = "KAFKA_ZOOKEEPER_CONNECT=zk", "KAFKA_ZOOKEEPER_SSL_CLIENT_ENABLE=true"
	const replicas = "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR="
	err := mustLoad(t, variables(connect, tls, replicas+"2")).StartRefusal
	for _, part := range []string{"offsets.topic.replication.factor", "TLS to ZooKeeper", "--join",
		"--bootstrap-expect", "1 for a single broker"} {
		expect.ErrorContains(t, "two replicas", err, part)
	}

	for _, healthy := range [][]string{
		{connect, tls, replicas + "1"},
		{connect, tls, "KBROKER_PROFILE=production"},
		{connect, replicas + "2"},
		{connect, tls, replicas + "2", "KBROKER_JOIN=a", "KBROKER_CLUSTER_KEY=" + clusterKey},
		{connect, tls, replicas + "2", "KAFKA_PROCESS_ROLES=broker,controller"},
	} {
		if err := mustLoad(t, variables(healthy...)).StartRefusal; err != nil {
			t.Errorf("%v: %v", healthy, err)
		}
	}
}

func TestZooKeeper_is_not_contacted(t *testing.T) {
	for reason, variable := range map[string]string{
		"process.roles is set": "KAFKA_PROCESS_ROLES=broker,controller",
		"TLS":                  "KAFKA_ZOOKEEPER_SSL_CLIENT_ENABLE=true",
		"not HOST:PORT":        "KAFKA_ZOOKEEPER_CONNECT=zk:port",
		"from 1 to 64":         "KAFKA_ZOOKEEPER_CONNECT=" + strings.Repeat("zk,", maxJoinNames+1),
	} {
		t.Run(reason, func(t *testing.T) {
			c := mustLoad(t, variables("KAFKA_ZOOKEEPER_CONNECT=zk", variable))
			expect.Equal(t, "ZooKeeper", c.ZooKeeper, nil)
			if len(c.Warnings) != 1 || !strings.Contains(c.Warnings[0].Text, reason) {
				t.Errorf("the warnings: got %v, want one with %q", c.Warnings, reason)
			}
		})
	}
	t.Run("by a node of a configured cluster", func(t *testing.T) {
		c := withZooKeeper(t, "zk", "KBROKER_JOIN=a", "KBROKER_CLUSTER_KEY="+clusterKey)
		expect.Equal(t, "ZooKeeper", c.ZooKeeper, nil)
	})
	t.Run("by a broker in a test", func(t *testing.T) {
		embedded := testkit.Must(New(Given{Kafka: map[string]string{zooKeeperConnect: "zk"}}))
		expect.Equal(t, "ZooKeeper of an embedded broker", embedded.ZooKeeper, nil)

		flags := pflag.NewFlagSet("kbroker", pflag.ContinueOnError)
		AddFlags(flags)
		served := testkit.Must(LoadForTests(newMerger(), flags, []string{"KAFKA_ZOOKEEPER_CONNECT=zk"}))
		expect.Equal(t, "ZooKeeper of a served container", served.ZooKeeper, nil)
	})
}

func TestZooKeeper_derives_the_cluster_ports(t *testing.T) {
	for want, more := range map[string][]string{
		"127.0.0.1:7946": {"KAFKA_ZOOKEEPER_CONNECT=localhost"},
		":7947":          {"KAFKA_LISTENERS=PLAINTEXT://localhost:9093"},
		":7946":          {"KAFKA_LISTENERS=PLAINTEXT://:443"},
		":17946": {"KAFKA_ADVERTISED_LISTENERS=OUT://localhost:9092,IN://kafka:19092",
			"KAFKA_INTER_BROKER_LISTENER_NAME=IN", "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=OUT:PLAINTEXT,IN:PLAINTEXT"},
	} {
		t.Run(want, func(t *testing.T) {
			c := mustLoad(t, variables(append([]string{"KAFKA_ZOOKEEPER_CONNECT=zk"}, more...)...))
			expect.Equal(t, "the gossip address", c.ZooKeeper.Cluster.Gossip, want)
		})
	}
}

func TestInZooKeeperCluster_prefers_configured_values_to_those_from_ZooKeeper(t *testing.T) {
	t.Run("takes the key from ZooKeeper, and Kafka's min.insync.replicas", func(t *testing.T) {
		alone := withZooKeeper(t, "zk")
		c := testkit.Must(alone.InZooKeeperCluster("found", "kafka", 0))
		expect.Equal(t, "the key", c.Cluster.Key, "found")
		expect.Equal(t, "the node IDs, alone and in the cluster", []int32{alone.NodeID, c.NodeID}, []int32{1, -1})
		expect.Equal(t, "whether min.insync.replicas is set", c.Static.IsSet("min.insync.replicas"), true)
		expect.Equal(t, "whether topics grow", testkit.Must(c.WithNodeID(2)).Static.GrowsTopics(), true)
	})
	t.Run("keeps a configured key and node ID", func(t *testing.T) {
		alone := withZooKeeper(t, "zk", "KBROKER_PROFILE=production", "KBROKER_CLUSTER_KEY="+clusterKey,
			"KAFKA_BROKER_ID=0")
		c := testkit.Must(alone.InZooKeeperCluster("found", "kafka", 0))
		expect.Equal(t, "the key", c.Cluster.Key, clusterKey)
		expect.Equal(t, "the node ID", c.NodeID, 0)
		expect.Equal(t, "whether a key is missing", alone.ZooKeeper.NeedsKey, false)
	})
	t.Run("needs a key in production", func(t *testing.T) {
		c := withZooKeeper(t, "zk", "KBROKER_PROFILE=production")
		expect.Equal(t, "whether a key is missing", c.ZooKeeper.NeedsKey, true)
	})
}

func TestZooKeeper_settings_are_in_the_reference(t *testing.T) {
	for _, name := range []string{zooKeeperConnect, zooKeeperTimeout} {
		expect.Equal(t, "whether the reference has "+name, strings.Contains(Reference(), "| `"+name+"` |"), true)
	}
}

func TestZooKeeper_an_invalid_timeout_means_the_default(t *testing.T) {
	for _, value := range []string{"", "0", "soon"} {
		c := withZooKeeper(t, "zk", "KAFKA_ZOOKEEPER_CONNECTION_TIMEOUT_MS="+value)
		expect.Equal(t, "the wait for "+value, c.ZooKeeper.Wait, 30*time.Second)
	}
}
