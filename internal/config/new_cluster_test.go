package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestNewCluster_has_Kafkas_min_ISR_where_the_settings_rely_on_it(t *testing.T) {
	const (
		production = "KBROKER_PROFILE=production"
		topics     = "KAFKA_DEFAULT_REPLICATION_FACTOR=2"
		offsets    = "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=2"
		voters     = "KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:9093,2@b:9093,3@c:9093"
		join       = "KBROKER_JOIN=a"
	)
	for settings, want := range map[string]string{
		join:                                    "",
		join + " " + topics:                     "default.replication.factor is 2",
		topics + " " + production:               "default.replication.factor is 2",
		join + " " + offsets:                    "offsets.topic.replication.factor is 2",
		offsets + " " + production:              "",
		voters:                                  "the cluster is formed from Kafka's quorum settings",
		voters + " " + production:               "",
		voters + " " + join:                     "",
		topics + " KAFKA_MIN_INSYNC_REPLICAS=2": "",
		"KAFKA_DEFAULT_REPLICATION_FACTOR=3":    "",
	} {
		t.Run(settings, func(t *testing.T) {
			c := mustLoad(t, variables(append(strings.Fields(settings), "KAFKA_NODE_ID=1",
				"KBROKER_CLUSTER_KEY="+clusterKey)...))
			c, err := c.WithNodeID(1)
			testkit.Check(t, err)
			expect.Equal(t, "the reason", c.Static.NewCluster().KafkaMinISR, want)
		})
	}
}

func TestSaveQuorumFormat_a_single_node_gets_the_ID_only_for_new_data(t *testing.T) {
	for name, env := range map[string]map[string]string{
		"standalone":       nil,
		"bootstrap-expect": {"KBROKER_BOOTSTRAP_EXPECT": "1", "KBROKER_CLUSTER_KEY": clusterKey},
	} {
		t.Run(name, func(t *testing.T) {
			c, err := loadFormatted(t, "broker,controller", "localhost:9093", &QuorumFormat{ClusterID: "my cluster"}, env)
			testkit.Check(t, err)
			expect.Equal(t, "the ID for new data", c.Static.NewCluster().ID, "my cluster")
			expect.Equal(t, "the ID that existing data must have", c.ClusterID, "")
		})
	}
}

func TestSaveQuorumFormat_an_ID_that_is_not_saved_has_its_own_error(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	testkit.Check(t, os.WriteFile(file, nil, 0o644))
	_, err := loadFormatted(t, "broker,controller", "", &QuorumFormat{ClusterID: someClusterID},
		map[string]string{"KAFKA_LOG_DIRS": filepath.Join(file, "data")})
	expect.ErrorIs(t, "a directory that can't be created", err, ErrClusterIDNotSaved)

	_, err = loadFormatted(t, "broker,controller", "", &QuorumFormat{ClusterID: "a\nb"}, nil)
	expect.ErrorIs(t, "an ID that CLUSTER_ID rejects", err, ErrClusterIDNotSaved)
}
