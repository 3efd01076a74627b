package config

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const clusterKey = "0123456789abcdef"

func TestCluster_is_nil_without_cluster_settings(t *testing.T) {
	if c := mustLoad(t, given{}); c.Cluster != nil || c.NodeID != 1 {
		t.Errorf("got the cluster %+v and node ID %d, want no cluster and 1", c.Cluster, c.NodeID)
	}
	if c := mustLoad(t, given{env: map[string]string{"KBROKER_CLUSTER_KEY": clusterKey}}); c.Cluster != nil {
		t.Errorf("with only a cluster key: got the cluster %+v, want none", c.Cluster)
	}
}

func TestCluster_settings_are_read_from_flags_variables_and_files(t *testing.T) {
	for _, tc := range []struct {
		name string
		given
		want Cluster
		node int32
	}{
		{"defaults with a key", given{args: []string{"--join=a", "--cluster-key=" + clusterKey}},
			Cluster{Join: []string{"a:7946"}, Gossip: ":7946", Internal: ":9093", Key: clusterKey, AssignNodeID: true}, -1},
		{"on one machine without a key",
			given{args: []string{"--internal=127.0.0.1:9093", "--gossip=localhost:7946", "--bootstrap-expect=3",
				"--join=127.0.0.1:7946,127.0.0.1:7947", "--join=[::1]:7948", "--node-id=2"}},
			Cluster{Join: []string{"127.0.0.1:7946", "127.0.0.1:7947", "[::1]:7948"}, Gossip: "127.0.0.1:7946",
				Internal: "127.0.0.1:9093", BootstrapExpect: 3}, 2},
		{"from the environment", given{env: map[string]string{"KBROKER_JOIN": "a:1,b:2", "KBROKER_CLUSTER_KEY": clusterKey,
			"KBROKER_NODE_ID": "4", "KBROKER_CLUSTER_ADVERTISE": "me.example"}},
			Cluster{Join: []string{"a:1", "b:2"}, Gossip: ":7946", Internal: ":9093", Key: clusterKey, Advertise: "me.example"},
			4},
		{"from a file", given{file: map[string]string{
			"k.yaml": "join: [a:1, b:2]\ninsecure-cluster: true\nbootstrap-expect: 2\n"}},
			Cluster{Join: []string{"a:1", "b:2"}, Gossip: ":7946", Internal: ":9093", BootstrapExpect: 2, AssignNodeID: true},
			-1},
		{"insecure as a flag without a value", given{args: []string{"--gossip=0.0.0.0:1", "--insecure-cluster"}},
			Cluster{Gossip: "0.0.0.0:1", Internal: ":9093", AssignNodeID: true}, -1},
		{"a leadership delay", given{args: []string{"--gossip=0.0.0.0:1", "--insecure-cluster", "--leadership-delay=1h"}},
			Cluster{Gossip: "0.0.0.0:1", Internal: ":9093", AssignNodeID: true, LeadershipDelay: time.Hour}, -1},
		{"certificates", given{args: []string{"--gossip=127.0.0.1:1", "--internal-cert=c", "--internal-cert-key=k",
			"--internal-ca=a"}},
			Cluster{Gossip: "127.0.0.1:1", Internal: ":9093", CertFile: "c", KeyFile: "k", CAFile: "a", AssignNodeID: true}, -1},
		{"Kafka's node.id is a number that is given",
			given{args: []string{"--join=a", "--cluster-key=" + clusterKey, "--set=node.id=9"}},
			Cluster{Join: []string{"a:7946"}, Gossip: ":7946", Internal: ":9093", Key: clusterKey}, 9},
		{"voters of a Kafka cluster's file have no effect",
			given{args: []string{"--join=a", "--cluster-key=" + clusterKey, "--set=controller.quorum.voters=1@a:1,2@b:1"}},
			Cluster{Join: []string{"a:7946"}, Gossip: ":7946", Internal: ":9093", Key: clusterKey, AssignNodeID: true}, -1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := mustLoad(t, tc.given)
			if c.Cluster == nil || !reflect.DeepEqual(*c.Cluster, tc.want) || c.NodeID != tc.node {
				t.Errorf("got %#v and node ID %d, want %#v and %d", c.Cluster, c.NodeID, tc.want, tc.node)
			}
		})
	}
}

func TestCluster_only_the_first_pod_bootstraps_a_cluster_of_one(t *testing.T) {
	for _, tc := range []struct {
		podIndex, bootstrapExpect string
		want                      int
	}{{"", "1", 1}, {"0", "1", 1}, {"1", "1", 0}, {"2", "1", 0}, {"0", "3", 3}, {"2", "3", 3}} {
		// The node ID differs from the index, as it does if a release overrides it.
		c := mustLoad(t, given{env: map[string]string{"KBROKER_CLUSTER_KEY": clusterKey, "KBROKER_NODE_ID": "7",
			"KBROKER_POD_INDEX": tc.podIndex, "KBROKER_BOOTSTRAP_EXPECT": tc.bootstrapExpect}}).Cluster
		what := fmt.Sprintf(" of pod %q with --bootstrap-expect %s", tc.podIndex, tc.bootstrapExpect)
		expect.Equal(t, "BootstrapExpect"+what, c.BootstrapExpect, tc.want)
		expect.Equal(t, "AwaitsFirstPod"+what, c.AwaitsFirstPod, tc.want == 0)
	}
}

func TestCluster_rejects_invalid_settings(t *testing.T) {
	short := filepath.Join(t.TempDir(), "short")
	testkit.Check(t, os.WriteFile(short, []byte("too-short\n"), 0o600))
	for _, tc := range []struct {
		name string
		args []string
		want []string
	}{
		{"gossip beyond loopback without a key", []string{"--join=a", "--internal=127.0.0.1:1"},
			[]string{"gossip", ":7946", "no --cluster-key", "127.0.0.1:7946", "--insecure-cluster"}},
		{"internal beyond loopback without a key", []string{"--gossip=127.0.0.1:1"},
			[]string{"internal", ":9093", "no --cluster-key"}},
		{"an address of another machine's net", []string{"--gossip=192.0.2.1:1", "--internal=[::1]:1"},
			[]string{"--gossip", "192.0.2.1:1"}},
		{"a short key", []string{"--join=a", "--cluster-key=secret-word"}, []string{"--cluster-key", "11 characters", "16"}},
		{"a short key in a file", []string{"--join=a", "--cluster-key-file=" + short},
			[]string{"--cluster-key-file", "9 characters"}},
		{"a key file that isn't there", []string{"--join=a", "--cluster-key-file=/nowhere/key"},
			[]string{"--cluster-key-file", "/nowhere/key"}},
		{"a key and a file", []string{"--join=a", "--cluster-key=" + clusterKey, "--cluster-key-file=" + short},
			[]string{"one of them"}},
		{"a key for a broker alone", []string{"--cluster-key=" + clusterKey}, []string{"--cluster-key", "standalone broker"}},
		{"no brokers to expect", []string{"--bootstrap-expect=0", "--cluster-key=" + clusterKey},
			[]string{"--bootstrap-expect", "1 to 9"}},
		{"too many to expect", []string{"--bootstrap-expect=10", "--cluster-key=" + clusterKey},
			[]string{"--bootstrap-expect"}},
		{"a pod's name as its index", []string{"--join=a", "--pod-index=kbroker-1"}, []string{"--pod-index", "kbroker-1"}},
		{"a negative pod index", []string{"--join=a", "--pod-index=-1"}, []string{"--pod-index", "from 0"}},
		{"a delay without a unit", []string{"--join=a", "--leadership-delay=35"}, []string{"--leadership-delay", "a unit"}},
		{"a negative delay", []string{"--join=a", "--leadership-delay=-1s"}, []string{"--leadership-delay", "from 0s"}},
		{"too long a delay", []string{"--join=a", "--leadership-delay=61m"}, []string{"--leadership-delay", "to 1h"}},
		{"one port for both", []string{"--gossip=127.0.0.1:1", "--internal=127.0.0.1:1"},
			[]string{"--internal", "another port"}},
		{"a name without a host", []string{"--join=:7946", "--cluster-key=" + clusterKey}, []string{"--join", "HOST:PORT"}},
		{"half of the certificates", []string{"--gossip=127.0.0.1:1", "--internal=127.0.0.1:2", "--internal-cert=c"},
			[]string{"--internal-cert", "together"}},
		{"an advertised host with a port", []string{"--join=a", "--cluster-key=" + clusterKey, "--cluster-advertise=a:1"},
			[]string{"--cluster-advertise", "without a port"}},
		{"an advertised host that nobody reaches",
			[]string{"--join=a", "--cluster-key=" + clusterKey, "--cluster-advertise=0.0.0.0"}, []string{"--cluster-advertise"}},
		{"neither true nor false", []string{"--join=a", "--insecure-cluster=maybe"}, []string{"--insecure-cluster", "maybe"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			_, err := load(t, given{args: tc.args})
			if err == nil {
				t.Fatalf("loading: got no error, want one with %q", tc.want)
			}
			for _, want := range tc.want {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("%q doesn't say %q", err, want)
				}
			}
			if strings.Contains(err.Error(), "secret-word") || strings.Contains(err.Error(), "too-short") ||
				strings.Contains(err.Error(), clusterKey) {
				t.Errorf("%q shows the key", err)
			}
		})
	}
}

func TestCluster_the_key_is_never_shown(t *testing.T) {
	file := filepath.Join(t.TempDir(), "key")
	testkit.Check(t, os.WriteFile(file, []byte(" "+clusterKey+"\n"), 0o600))
	for _, args := range [][]string{{"--join=a", "--cluster-key=" + clusterKey},
		{"--join=a", "--cluster-key-file=" + file}} {
		c := mustLoad(t, given{args: args})
		expect.Equal(t, "the cluster key", string(c.Cluster.Key), clusterKey)
		asJSON, err := json.Marshal(c.Cluster)
		testkit.Check(t, err)
		shown := fmt.Sprintf("%v %+v %#v %s %v", c.Cluster, *c.Cluster, *c.Cluster, asJSON, c.Effective(true))
		if strings.Contains(shown, clusterKey) {
			t.Errorf("the key is in %s", shown)
		}
	}
}

func TestCluster_assigned_ID_becomes_the_node_ID(t *testing.T) {
	c := mustLoad(t, given{args: []string{"--join=a", "--cluster-key=" + clusterKey}})
	next, err := c.WithNodeID(5)
	testkit.Check(t, err)
	id, _ := next.Static.Get("node.id")
	if next.NodeID != 5 || id != "5" || next.Static.Int("broker.id") != 5 || c.NodeID != -1 {
		t.Errorf("got node ID %d, node.id %s, broker.id %d and the original's ID %d, want 5, 5, 5 and -1",
			next.NodeID, id, next.Static.Int("broker.id"), c.NodeID)
	}
}

func TestCluster_assigned_ID_keeps_the_Kafka_version(t *testing.T) {
	c := mustLoad(t, given{args: []string{"--join=a", "--cluster-key=" + clusterKey, "--kafka-version=3.9"}})
	next, err := c.WithNodeID(5)
	testkit.Check(t, err)
	if got := next.Static.KafkaVersion(); got != c.Static.KafkaVersion() || got == LatestKafka {
		t.Errorf("the broker emulates Kafka %v, want 3.9", got)
	}
}
