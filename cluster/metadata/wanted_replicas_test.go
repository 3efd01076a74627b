package metadata

import (
	"testing"

	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/config/sources"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestGrowInternalTopics_gives_a_capped_topic_its_requested_replicas(t *testing.T) {
	flags := pflag.NewFlagSet("kbroker", pflag.ContinueOnError)
	config.AddFlags(flags)
	static := testkit.Must(sources.LoadFrom(flags, []string{"KAFKA_ZOOKEEPER_CONNECT=localhost"})).Static
	create := CreateTopics{Topics: []NewTopic{{Name: "t", Partitions: 1, ReplicationFactor: 2, ClampReplicas: true}}}
	recorded := func(img *Image) int { return len(img.namesOf(resourceWantedReplicas)) }

	_, img := decide[[]CreatedTopic](t, adminImage(t, 1), create)
	expect.Equal(t, "recorded topics without ZooKeeper", recorded(img), 0)

	_, img = decideOn[[]CreatedTopic](t, adminImage(t, 1), static, create)
	expect.Equal(t, "growing with one broker", TopicsGrowing(img, static), false)
	deleted, _ := mustApply(t, img, RemoveTopicRecord{ID: img.Topic("t").ID})
	expect.Equal(t, "recorded topics after a deletion", recorded(deleted), 0)

	img, _ = mustApply(t, img, BrokerRecord{BrokerInfo{ID: 2, Epoch: 1}}, BrokerRecord{BrokerInfo{ID: 3, Epoch: 1}})
	_, img = decideOn[topicGrowth](t, img, static, GrowInternalTopics{})
	p := *img.Topic("t").Partitions[0]
	expect.Equal(t, "replicas with three brokers", len(p.Replicas), 2)
	expect.Equal(t, "growing while the new replica catches up", TopicsGrowing(img, static), true)

	p.ISR, p.Adding, p.PartitionEpoch = p.Replicas, nil, p.PartitionEpoch+1
	img, _ = mustApply(t, img, PartitionRecord{TopicID: img.Topic("t").ID, PartitionInfo: p})
	_, img = decideOn[topicGrowth](t, img, static, GrowInternalTopics{})
	expect.Equal(t, "growing in the end", TopicsGrowing(img, static), false)
	expect.Equal(t, "recorded topics in the end", recorded(img), 0)
}
