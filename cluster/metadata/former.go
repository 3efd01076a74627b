package metadata

// Former describes a test cluster as it was before a reset deleted all of its data. Clients that kept running through
// the reset may still have this metadata cached.
type Former struct {
	// NextProducerID is the first producer ID that wasn't allocated.
	NextProducerID int64
	// Topic returns a topic's state before the reset, or the zero FormerTopic if the topic didn't exist.
	Topic func(name string) FormerTopic
}

// FormerTopic is the state of a topic that clients may have cached. Both fields are used when the topic is re-created.
type FormerTopic struct {
	// ID is the old topic ID. It is reused because franz-go stops using a topic whose ID has changed.
	ID TopicID
	// LeaderEpoch is the first leader epoch that the old topic didn't use. The new topic starts with it, because
	// librdkafka and the Java client ignore metadata with an older epoch than they have seen. The newer epoch also lets
	// consumers detect that the log was replaced, so that they apply auto.offset.reset.
	LeaderEpoch int32
}

// topic calls Topic. It returns the zero value if the receiver is nil.
func (f *Former) topic(name string) FormerTopic {
	if f == nil {
		return FormerTopic{}
	}
	return f.Topic(name)
}

// nextProducerID returns the first producer ID that is above all IDs allocated before and after the reset.
func (f *Former) nextProducerID(img *Image) int64 {
	if f == nil {
		return img.NextProducerID
	}
	return max(img.NextProducerID, f.NextProducerID)
}
