package kbrokertest_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// A topic that a client creates by writing to it survives the loss of any broker, and Kafka's tools show settings that
// match.
func TestCluster_META_07_CFGB_02_CFGB_17_default_topic_survives_the_loss_of_a_broker(t *testing.T) {
	c := kbrokertest.StartCluster(t, 3)
	ctx := testContext(t)
	cl := clusterClient(t, c, kgo.AllowAutoTopicCreation(), kgo.MaxVersions(byName()))
	write := func() { send(t, cl, "t", "x") }
	write()
	admin := kadm.NewClient(cl)
	topics, err := admin.ListTopics(ctx, "t")
	if err != nil || len(topics["t"].Partitions[0].Replicas) != 3 {
		t.Fatalf("ListTopics: got %+v, %v, want t with 3 replicas", topics, err)
	}
	told := func(configs kadm.ResourceConfigs, err error) map[string]string {
		t.Helper()
		testkit.Check(t, err)
		values := map[string]string{}
		for _, config := range configs[0].Configs {
			values[config.Key] = config.MaybeValue()
		}
		return values
	}
	if got := told(admin.DescribeTopicConfigs(ctx, "t")); got["min.insync.replicas"] != "2" {
		t.Errorf("the topic has min.insync.replicas=%s, want 2", got["min.insync.replicas"])
	}
	if got := told(admin.DescribeBrokerConfigs(ctx, 2)); got["min.insync.replicas"] != "2" ||
		got["default.replication.factor"] != "3" {
		t.Errorf("a broker has min.insync.replicas=%s, default.replication.factor=%s, want 2 and 3",
			got["min.insync.replicas"], got["default.replication.factor"])
	}
	restarted(c, int(topics["t"].Partitions[0].Leader), write)
}
