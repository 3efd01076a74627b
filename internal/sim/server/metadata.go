package server

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
)

// Settings returns the configuration of simulated brokers: group session timeouts as short as those of the classic
// members, transaction timeouts of up to a day, and the given settings, which take precedence.
func Settings(more ...config.Setting) *config.Static {
	return must(config.NewStatic(append([]config.Setting{
		{Name: "group.consumer.min.session.timeout.ms", Value: "1500"},
		{Name: "group.consumer.session.timeout.ms", Value: "1500"},
		{Name: "group.consumer.assignment.interval.ms", Value: "200"},
		{Name: "group.streams.min.session.timeout.ms", Value: "1500"},
		{Name: "group.streams.session.timeout.ms", Value: "1500"},
		{Name: "group.streams.assignment.interval.ms", Value: "200"},
		{Name: "group.streams.initial.rebalance.delay.ms", Value: "100"},
		{Name: "group.streams.num.standby.replicas", Value: "1"},
		{Name: "transaction.max.timeout.ms", Value: "86400000"},
	}, more...)...))
}

// NewImage returns the initial metadata of a cluster, for simulations without a controller.
func NewImage() *metadata.Image {
	empty := &metadata.Image{}
	d := must(metadata.FormatCluster{ClusterID: "sim", MinInSyncReplicas: "1"}.Decide(empty, metadata.Env{}))
	img, _, err := empty.Apply(1, d.Records)
	return must(img, err)
}

// WithTopic returns the metadata with one more topic, whose only replica is on the given node.
func WithTopic(img *metadata.Image, name string, id metadata.TopicID, partitions, node int32) *metadata.Image {
	records := []metadata.Record{metadata.TopicRecord{Name: name, ID: id}}
	for i := range partitions {
		records = append(records, metadata.PartitionRecord{TopicID: id, Partition: i,
			PartitionInfo: metadata.PartitionInfo{Replicas: []int32{node}, ISR: []int32{node}, Leader: node}})
	}
	img, _, err := img.Apply(img.Index+1, records)
	return must(img, err)
}

// must panics on an error. It is for inputs that the simulation itself has created.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
