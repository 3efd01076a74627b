package metadata

// Former is what running clients remember of a cluster whose metadata were reset.
type Former struct {
	// NextProducerID is the first producer id that wasn't given out.
	NextProducerID int64
	// Topic returns what clients know of a topic that existed; the zero FormerTopic: nothing.
	Topic func(name string) FormerTopic
}

// FormerTopic is what clients remember of a topic. It gets both when it is created again.
type FormerTopic struct {
	// ID: franz-go does not continue with a topic whose ID has changed.
	ID TopicID
	// LeaderEpoch is the first unused leader epoch. librdkafka and Java ignore metadata with an older one. A newer one
	// shows consumers that the log is not the one that they have read, and they apply auto.offset.reset.
	LeaderEpoch int32
}

// topic is Topic. A nil Former knows none.
func (f *Former) topic(name string) FormerTopic {
	if f == nil {
		return FormerTopic{}
	}
	return f.Topic(name)
}

// nextProducerID returns the first producer id that was given out neither before nor since.
func (f *Former) nextProducerID(img *Image) int64 {
	if f == nil {
		return img.NextProducerID
	}
	return max(img.NextProducerID, f.NextProducerID)
}
