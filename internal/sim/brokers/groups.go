package brokers

import (
	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/storage"
)

// internalTopics are the repartition and changelog topics of the Kafka Streams application.
var internalTopics = []string{clients.Repartition(readGroup), clients.Changelog(readGroup)}

// reads reports whether the run has a group that only reads.
func (w *world) reads() bool { return w.cfg.Groups || w.cfg.Streams }

// read returns the partitions that the group reads.
func (w *world) read() []storage.TopicPartition { return w.partitions(topicName, internalTopics[0]) }
