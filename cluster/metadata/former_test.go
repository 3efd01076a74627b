package metadata_test

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// What clients remember goes on: a topic's ID, leader epochs and producer IDs.
func TestFormer_topic_IDs_leader_epochs_and_producer_IDs_continue(t *testing.T) {
	env := metadatatest.Env()
	env.Static = metadatatest.Static(t)
	const formerID = 1 << 53 // above all IDs that are derived from the time
	env.Former = &metadata.Former{NextProducerID: formerID, Topic: func(name string) (f metadata.FormerTopic) {
		if name == "known" {
			f = metadata.FormerTopic{ID: metadatatest.ID(5), LeaderEpoch: 3}
		}
		return f
	}}
	img := metadatatest.Image(t, 1)
	decide := func(op metadata.Operation) any {
		t.Helper()
		d, err := op.Decide(img, env)
		testkit.Check(t, err)
		img, _ = metadatatest.Apply(t, img, d.Records...)
		return d.Result
	}

	decide(metadata.CreateTopics{Topics: []metadata.NewTopic{{Name: "known", Partitions: 2, ReplicationFactor: 1},
		{Name: "new", Partitions: 1, ReplicationFactor: 1}}})
	known, fresh := img.Topic("known"), img.Topic("new")
	expect.Equal(t, "ID of the former topic", known.ID, metadatatest.ID(5))
	expect.Equal(t, "leader epoch of the former topic", known.Partitions[1].LeaderEpoch, 3)
	expect.Equal(t, "leader epoch of a new topic", fresh.Partitions[0].LeaderEpoch, 0)

	for block, want := range []int64{formerID, formerID + metadata.ProducerIDBlock} {
		first := decide(metadata.AllocateProducerIDs{}).(int64)
		expect.Equal(t, fmt.Sprint("first producer ID of block ", block), first, want)
	}
}

// Other brokers take the places of those that an image has.
func TestImage_Renewed_moves_the_replicas_to_other_brokers(t *testing.T) {
	id := metadatatest.ID(1)
	img := metadatatest.Image(t, 3, metadata.TopicRecord{Name: "orders", ID: id},
		metadata.PartitionRecord{TopicID: id, PartitionInfo: metadata.PartitionInfo{Replicas: []int32{2, 3, 1},
			ISR: []int32{3, 2}, Leader: 3, LeaderEpoch: 4, ELR: []int32{1}}},
		metadata.PartitionRecord{TopicID: id, Partition: 1, PartitionInfo: metadata.PartitionInfo{Replicas: []int32{9, 1},
			Leader: -1, LeaderEpoch: 9, LastKnownELR: []int32{9}}},
		metadata.ProducerIDsRecord{Next: 1000})
	r := metadata.Renewal{ClusterID: "renewedrenewedrenewedQ", NextProducerID: 5000,
		Brokers:     []metadata.BrokerInfo{{ID: 4, Fenced: true}, {ID: 5}, {ID: 6}},
		LeaderEpoch: func(topic string) int32 { return int32(len(topic)) }}

	next, err := img.Renewed(r)
	testkit.Check(t, err)
	expect.Equal(t, "cluster ID", next.ClusterID, r.ClusterID)
	expect.Equal(t, "next producer ID", next.NextProducerID, 5000)
	expect.Equal(t, "brokers", len(next.Brokers()), 3)
	expect.Equal(t, "Fenced of broker 4", next.Broker(4).Fenced, false)

	p := next.Topic("orders").Partitions
	expect.Equal(t, "replicas of partition 0", p[0].Replicas, []int32{5, 6, 4})
	expect.Equal(t, "ISR of partition 0", p[0].ISR, []int32{6, 5})
	expect.Equal(t, "leader of partition 0", p[0].Leader, 6)
	expect.Equal(t, "leader epoch of partition 0", p[0].LeaderEpoch, 6)
	expect.Equal(t, "replicas of partition 1", p[1].Replicas, []int32{4})
	expect.Equal(t, "leader of partition 1", p[1].Leader, 4)
	expect.Equal(t, "leader epoch of partition 1", p[1].LeaderEpoch, 9)

	again, err := img.Renewed(r)
	expect.RequireNoError(t, "the same renewal again", err)
	expect.Equal(t, "snapshot after the same renewal", again.EncodeSnapshot(), next.EncodeSnapshot())

	r.Brokers = r.Brokers[:1]
	_, err = img.Renewed(r)
	expect.ErrorContains(t, "renewal with too few brokers", err, "a cluster of 3 brokers")
}

// A broker in memory, or one with a restored backup, doesn't know which IDs its living producers have.
func TestAllocateProducerIDs_IDEM_02_no_id_is_reused_after_metadata_loss(t *testing.T) {
	env := metadatatest.Env()
	env.NowMillis = 1_800_000_000_000
	backup, given := metadatatest.Image(t, 1), map[int64]bool{}
	for range 3 {
		img := backup
		for range 5 {
			d, err := metadata.AllocateProducerIDs{}.Decide(img, env)
			expect.RequireNoError(t, "AllocateProducerIDs", err)
			first := d.Result.(int64)
			if given[first] || first >= 1<<53 {
				t.Fatalf("first producer ID of a block: got %d, want one below 2^53 that isn't in %v", first, given)
			}
			given[first] = true
			img, _ = metadatatest.Apply(t, img, d.Records...)
		}
		env.NowMillis += 10
	}
}

// A forwarding link writes the batches of two clusters' producers to one log.
func TestAllocateProducerIDs_clusters_that_allocate_at_the_same_time_get_different_IDs(t *testing.T) {
	env, given := metadatatest.Env(), map[int64]bool{}
	for _, clusterID := range []string{"source", "target", "target2"} {
		img, _ := metadatatest.Apply(t, new(metadata.Image), metadata.ClusterRecord{ClusterID: clusterID})
		for millis := range int64(1000) {
			env.NowMillis = 1_800_000_000_000 + millis
			first := testkit.Must(metadata.AllocateProducerIDs{}.Decide(img, env)).Result.(int64)
			if given[first] || first >= 1<<53 {
				t.Fatalf("first producer ID in cluster %s at +%d ms: got %d, want an unused one below 2^53", clusterID, millis,
					first)
			}
			given[first] = true
		}
	}
}
