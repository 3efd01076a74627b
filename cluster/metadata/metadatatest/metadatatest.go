// Package metadatatest provides test helpers that build images, records and operations.
package metadatatest

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
)

// Operation adapts a function to the metadata.Operation interface.
type Operation func(img *metadata.Image, env metadata.Env) (metadata.Decision, error)

// Decide calls the function.
func (f Operation) Decide(img *metadata.Image, env metadata.Env) (metadata.Decision, error) {
	return f(img, env)
}

// Records returns an operation that always produces these records.
func Records(rs ...metadata.Record) metadata.Operation {
	return Operation(func(*metadata.Image, metadata.Env) (metadata.Decision, error) {
		return metadata.Decision{Records: rs}, nil
	})
}

// Env returns an Env that generates sequential IDs.
func Env() metadata.Env {
	n := 0
	return metadata.Env{NodeID: 1,
		NewUUID: func() metadata.TopicID { n++; return metadata.TopicID{0: 9, 3: byte(n), 15: byte(n)} }}
}

// Image returns the image of a cluster with the given number of brokers, after applying any additional records.
func Image(t testing.TB, brokers int, more ...metadata.Record) *metadata.Image {
	t.Helper()
	records := []metadata.Record{metadata.ClusterRecord{ClusterID: "adminadminadminadminaQ"},
		metadata.FeatureRecord{Name: metadata.FeatureEligibleLeaderReplicas, Level: 1}}
	for id := range brokers {
		records = append(records, metadata.BrokerRecord{BrokerInfo: metadata.BrokerInfo{ID: int32(id + 1), Epoch: 1}})
	}
	img, _ := Apply(t, &metadata.Image{}, append(records, more...)...)
	return img
}

// Apply applies records to an image and returns the new image.
func Apply(t testing.TB, img *metadata.Image, records ...metadata.Record) (*metadata.Image, metadata.Delta) {
	t.Helper()
	next, d, err := img.Apply(img.Index+1, records)
	if err != nil {
		t.Fatal(err)
	}
	return next, d
}

// Static returns a static broker configuration from alternating names and values.
func Static(t testing.TB, settings ...string) *config.Static {
	t.Helper()
	var list []config.Setting
	for i := 0; i+1 < len(settings); i += 2 {
		list = append(list, config.Setting{Name: settings[i], Value: settings[i+1]})
	}
	s, err := config.NewStatic(list...)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// ID returns a different UUID for each n.
func ID(n int) [16]byte {
	return [16]byte{0: 1, 7: byte(n * 31), 14: byte(n >> 8), 15: byte(n)}
}

// TopicRecords returns the records that create a topic whose topic ID is ID(n). Broker 1 has the only replica of each
// partition.
func TopicRecords(name string, n, partitions int) []metadata.Record {
	records := []metadata.Record{metadata.TopicRecord{Name: name, ID: ID(n)}}
	for p := range partitions {
		records = append(records, metadata.PartitionRecord{TopicID: ID(n), Partition: int32(p),
			PartitionInfo: metadata.PartitionInfo{Replicas: []int32{1}, ISR: []int32{1}, Leader: 1}})
	}
	return records
}
