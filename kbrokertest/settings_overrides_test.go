package kbrokertest_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestBrokerSettings_overrides_change_the_defaults_of_new_topics(t *testing.T) {
	cluster := kbrokertest.StartCluster(t, 3, kbrokertest.Set("num.partitions", "2"))
	client := testkit.ClientOf(t, cluster.Addr(1))
	admin, ctx := kadm.NewClient(client), testkit.Within(t, time.Minute)
	broker := client.Broker(1)
	alter := func(op kadm.IncrementalOp, name, value string) {
		t.Helper()
		results, err := admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Op: op, Name: name, Value: &value}})
		if err != nil || results[0].Err != nil {
			t.Fatalf("altering %s=%s: got %+v, %v, want no error", name, value, results, err)
		}
	}
	// Another broker may have handled the change, so this waits until broker 1 applies it to a topic's first use.
	topics := 0
	awaitFirstUse := func(want string) {
		t.Helper()
		testkit.Eventually(t, time.Minute, func() error {
			topics++
			req := kmsg.NewPtrMetadataRequest()
			req.AllowAutoTopicCreation = true
			req.Topics = []kmsg.MetadataRequestTopic{{Topic: new(fmt.Sprint("used-", topics))}}
			resp, err := req.RequestWith(ctx, broker)
			if err != nil {
				return err
			}
			got := kerr.UnknownTopicOrPartition.Message
			if topic := resp.Topics[0]; len(topic.Partitions) > 0 {
				got = fmt.Sprintf("%d partitions, %d replicas", len(topic.Partitions), len(topic.Partitions[0].Replicas))
			} else if err := kerr.ErrorForCode(topic.ErrorCode); !errors.Is(err, kerr.UnknownTopicOrPartition) {
				got = fmt.Sprint(err)
			}
			if got != want {
				return fmt.Errorf("got %s, want %s", got, want)
			}
			return nil
		})
	}

	awaitFirstUse("2 partitions, 3 replicas")
	alter(kadm.SetConfig, "kbroker.num.partitions", "5")
	awaitFirstUse("5 partitions, 3 replicas")
	alter(kadm.SetConfig, "kbroker.default.replication.factor", "2")
	awaitFirstUse("5 partitions, 2 replicas")
	created, err := admin.CreateTopic(ctx, -1, -1, nil, "requested")
	if err != nil || created.NumPartitions != 5 || created.ReplicationFactor != 2 {
		t.Errorf("CreateTopics: got %d partitions, %d replicas, %v, want 5 and 2",
			created.NumPartitions, created.ReplicationFactor, err)
	}
	alter(kadm.SetConfig, "kbroker.auto.create.topics.enable", "false")
	awaitFirstUse(kerr.UnknownTopicOrPartition.Message)
	for _, name := range []string{"auto.create.topics.enable", "num.partitions", "default.replication.factor"} {
		alter(kadm.DeleteConfig, "kbroker."+name, "")
	}
	awaitFirstUse("2 partitions, 3 replicas")
}
