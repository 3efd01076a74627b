package disks

import (
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

// createInUpperCase tries to create a topic whose name differs from an existing one only in case. If the broker accepts
// it, it must keep the records of both.
func (b *broker) createInUpperCase(existing string) {
	t := metadata.NewTopic{Name: strings.ToUpper(existing), Partitions: 1, ReplicationFactor: 1}
	results, _ := b.do(metadata.CreateTopics{Topics: []metadata.NewTopic{t}}).([]metadata.CreatedTopic)
	if len(results) == 1 && results[0].Err == nil {
		b.truth[storage.TopicPartition{Topic: t.Name}] = nil
	}
}
