package replica

import "sync/atomic"

// TopicStats counts a topic's incoming and outgoing traffic since this process began to host the topic. All partitions
// of a topic share one TopicStats. Each counter is exported as a metric through httpapi's topicCounters.
type TopicStats struct {
	// MessagesIn and BytesIn count appended records and the bytes their batches take in the log.
	MessagesIn, BytesIn atomic.Int64
	// BytesOut counts the bytes of records that were sent to readers.
	BytesOut atomic.Int64
}
