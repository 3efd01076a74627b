package broker

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// Each partition of the dead-letter topic has a different leader than its source partition. One of the three brokers
// stops during the test, so some partitions change their leader (SHARE-25).
func TestCluster_dead_letters_on_other_brokers(t *testing.T) {
	const partitions, each = 3, 4
	c := newTestCluster(t, partitions, testKey)
	c.mustStart(map[string]string{"bootstrap-expect": "3", "kafka:default.replication.factor": "3",
		"kafka:share.coordinator.state.topic.num.partitions": "3"}, 0, 1, 2)
	ctx, node := testkit.Within(t, time.Minute), c.brokers[0].current.Load().node
	topic := func(name string, shift int32, configs ...metadata.ConfigValue) metadata.NewTopic {
		n := metadata.NewTopic{Name: name, Partitions: -1, ReplicationFactor: -1, Configs: configs}
		for p := range int32(partitions) {
			n.Assignment = append(n.Assignment, metadata.ReplicaAssignment{Partition: p,
				Replicas: []int32{(p+shift)%3 + 1, (p+shift+1)%3 + 1, (p+shift+2)%3 + 1}})
		}
		return n
	}
	enabled := "true"
	if _, err := node.Do(ctx, metadata.CreateTopics{Topics: []metadata.NewTopic{topic("work", 0),
		topic("dlq.work", 1, metadata.ConfigValue{Key: "errors.deadletterqueue.group.enable",
			Value: &enabled})}}); err != nil {
		t.Fatal(err)
	}
	settings := metadata.ConfigAlteration{Resource: metadata.ConfigResource{Type: metadata.ResourceGroup, Name: "readers"}}
	for key, value := range map[string]string{"errors.deadletterqueue.topic.name": "dlq.work",
		"errors.deadletterqueue.copy.record.enable": "true", "share.auto.offset.reset": "earliest"} {
		settings.Changes = append(settings.Changes, metadata.ConfigChange{Key: key, Op: metadata.ConfigSet, Value: &value})
	}
	op := metadata.AlterConfigs{Resources: []metadata.ConfigAlteration{settings}, Incremental: true}
	if _, err := node.Do(ctx, op.ValidatedLocally(node.Image(), c.brokers[0].cfg.Static)); err != nil {
		t.Fatal(err)
	}

	at := c.brokers[0].Addrs()[0]
	producer := testkit.ClientOf(t, at, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DefaultProduceTopic("work"))
	readers := testkit.ClientOf(t, at, kgo.ShareGroup("readers"), kgo.ConsumeTopics("work"))
	letters := testkit.ClientOf(t, at, kgo.ConsumeTopics("dlq.work"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	found := map[string]int{}
	for round := range 2 {
		for p := range int32(partitions) {
			for i := range each {
				producer.Produce(ctx, &kgo.Record{Partition: p, Value: fmt.Appendf(nil, "%d/%d/%d", round, p, i)}, nil)
			}
		}
		testkit.Check(t, producer.Flush(ctx))
		for len(found) < (round+1)*partitions*each && ctx.Err() == nil {
			for _, r := range readers.PollFetches(testkit.Within(t, time.Second)).Records() {
				r.Ack(kgo.AckReject)
			}
			for _, r := range letters.PollFetches(testkit.Within(t, time.Second)).Records() {
				if string(r.Headers[1].Value) != fmt.Sprint(r.Partition) {
					t.Errorf("the letter of partition %s is in partition %d", r.Headers[1].Value, r.Partition)
				}
				found[string(r.Value)]++
			}
		}
		if len(found) < (round+1)*partitions*each {
			t.Fatalf("round %d: only these records have dead letters: %v", round, found)
		}
		if round == 0 {
			c.stop(2)
		}
	}
}
