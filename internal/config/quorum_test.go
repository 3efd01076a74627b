package config

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// The addresses are reserved for documentation: they are not this machine's, and need no lookup.
const (
	threeServers = "192.0.2.1:9093,192.0.2.2:9093,192.0.2.3:9093"
	threeInitial = "0@192.0.2.1:9093:bcdefghijklmnopqrstuvw,1@192.0.2.2:9093:cdefghijklmnopqrstuvwx," +
		"2@192.0.2.3:9093:defghijklmnopqrstuvwxy"
	someClusterID = "4L6g3nShT-eMCtK--X86sw"
)

// loadFormatted runs kafka-storage format, unless f is nil, and loads the configuration of node 1.
func loadFormatted(t *testing.T, roles, servers string, f *QuorumFormat, more map[string]string) (*Config, error) {
	t.Helper()
	env := map[string]string{"KAFKA_NODE_ID": "1", "KAFKA_PROCESS_ROLES": roles, "KAFKA_LOG_DIRS": t.TempDir(),
		"KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS": servers, "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
		"KAFKA_LISTENERS":                      "PLAINTEXT://:9092,CONTROLLER://:9093",
		"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT"}
	if servers == "" {
		delete(env, "KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS")
	}
	maps.Copy(env, more)
	if f != nil {
		clean(t)
		for name, value := range env {
			t.Setenv(name, value)
		}
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		AddFlags(flags)
		if err := SaveQuorumFormat(newMerger(), flags, *f); err != nil {
			return nil, err
		}
	}
	return load(t, given{env: env})
}

func TestDynamicQuorum_initial_controllers_bootstrap_and_other_nodes_join(t *testing.T) {
	const both, singleNode = "controller,broker", -1
	id := map[string]string{"CLUSTER_ID": someClusterID}
	with := func(name, value string) map[string]string {
		return map[string]string{"CLUSTER_ID": someClusterID, name: value}
	}
	standalone := &QuorumFormat{ClusterID: someClusterID, Standalone: true}
	joins := &QuorumFormat{ClusterID: someClusterID, NoInitialControllers: true}
	initial := &QuorumFormat{ClusterID: someClusterID, InitialControllers: threeInitial}
	for name, c := range map[string]struct {
		roles, servers string
		format         *QuorumFormat
		env            map[string]string
		expect, joins  int
	}{
		"Bitnami's variable":           {both, threeServers, nil, with("KAFKA_INITIAL_CONTROLLERS", threeInitial), 3, 3},
		"Bitnami's variable alone":     {both, "", nil, with("KAFKA_INITIAL_CONTROLLERS", threeInitial), 3, 3},
		"bootstrap servers alone":      {both, threeServers, nil, id, 3, 3},
		"without roles":                {"", threeServers, nil, id, 3, 3},
		"an initial controller":        {"controller", threeServers, initial, nil, 3, 3},
		"one with another server":      {both, "192.0.2.9:9093", initial, nil, 3, 4},
		"not an initial controller":    {both, threeServers, initial, map[string]string{"KAFKA_NODE_ID": "7"}, 0, 3},
		"the standalone controller":    {"controller", threeServers, standalone, nil, 1, 3},
		"the standalone combined node": {both, "192.0.2.1:9093", standalone, nil, 1, 1},
		"a controller that joins":      {"controller", threeServers, joins, nil, 0, 3},
		"a combined node that joins":   {both, "localhost:9095", joins, nil, 0, 1},
		"a broker":                     {"broker", threeServers, &QuorumFormat{ClusterID: someClusterID}, nil, 0, 3},
		"another machine's server":     {both, "192.0.2.1:9093", nil, id, 0, 1},
		"a controller and that server": {"controller", "192.0.2.1:9093", nil, id, 0, 1},
		"its own server": {both, "kafka-0:9093", nil,
			with("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://kafka-0:9092"), 1, 1},
		"its own server, without a secret": {both, "kafka-0:9093", nil,
			map[string]string{"KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://kafka-0:9092"}, singleNode, 0},
		"Kafka's quick start": {both, "localhost:9093", standalone, nil, singleNode, 0},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := loadFormatted(t, c.roles, c.servers, c.format, c.env)
			testkit.Check(t, err)
			if c.expect == singleNode {
				if got.Cluster != nil || got.ClusterID != "" {
					t.Fatalf("got the cluster %+v and the required ID %q, want neither", got.Cluster, got.ClusterID)
				}
				return
			}
			if got.Cluster == nil || got.Cluster.BootstrapExpect != c.expect || len(got.Cluster.Join) != c.joins ||
				got.ClusterID != someClusterID || len(got.Warnings) > 0 || slices.Contains(got.Ignored, bootstrapServers) {
				t.Errorf("got cluster %q: %+v, warnings %v, ignored %v; want %q, BootstrapExpect %d, %d to join, no warnings, "+
					"and the bootstrap servers used", got.ClusterID, got.Cluster, got.Warnings, got.Ignored, someClusterID, c.expect,
					c.joins)
			}
		})
	}
}

func TestQuorum_unusable_settings_fail_startup(t *testing.T) {
	voters := func(list string) map[string]string { return map[string]string{"KAFKA_CONTROLLER_QUORUM_VOTERS": list} }
	for name, c := range map[string]struct {
		roles, servers string
		format         *QuorumFormat
		env            map[string]string
		want           string
	}{
		"no secret":           {"controller,broker", threeServers, nil, nil, "CLUSTER_ID"},
		"a broker, no secret": {"broker", "", nil, voters("2@192.0.2.1:9093"), "CLUSTER_ID"},
		"not the only voter":  {"controller,broker", "", nil, voters("2@192.0.2.1:9093"), "node.id"},
		"nothing to join":     {"controller,broker", "", &QuorumFormat{NoInitialControllers: true}, nil, bootstrapServers},
		"a malformed list": {"controller", threeServers, &QuorumFormat{InitialControllers: "kafka-0"}, nil,
			"DIRECTORY-ID"},
		"a bucket":           {"", "", nil, map[string]string{"KBROKER_DATA_DIR": "s3://bucket/path"}, "is a URL"},
		"a second directory": {"", "", nil, map[string]string{"KAFKA_LOG_DIRS": "/a,gs://bucket"}, "is a URL"},
		"a metadata URL":     {"", "", nil, map[string]string{"KAFKA_METADATA_LOG_DIR": "file:///m"}, "is a URL"},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := loadFormatted(t, c.roles, c.servers, c.format, c.env); err == nil ||
				!strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want an error with %q", err, c.want)
			}
		})
	}
}
