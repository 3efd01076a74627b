package schema

// The record types in __share_group_state.
const (
	// KindShareSnapshot holds a share partition's complete state. With a null value, it is the partition's tombstone.
	KindShareSnapshot int16 = 0
	// KindShareUpdate holds the changes since the previous snapshot or update.
	KindShareUpdate int16 = 1
)

// ShareKey is Kafka's ShareSnapshotKey and ShareUpdateKey.
type ShareKey struct {
	Group     string
	TopicID   [16]byte
	Partition int32
}

// Fields implements Record.
func (k *ShareKey) Fields(c *Codec) {
	c.String(&k.Group)
	c.UUID(&k.TopicID)
	c.Int32(&k.Partition)
}

// ShareInitialized is Kafka's ShareGroupStatePartitionMetadataValue, in __consumer_offsets. It lists the partitions for
// which a share group has state in __share_group_state. The group coordinator initializes any that isn't listed.
type ShareInitialized struct{ Initializing, Initialized, Deleting []SharedTopic }

// SharedTopic is a topic in a ShareInitialized record.
type SharedTopic struct {
	ID         [16]byte
	Name       string
	Partitions []int32 // empty for topics that are being deleted
	// OriginalCount is kbroker's own: the topic's number of partitions when the group first subscribed to it. It is 0 if
	// that is unknown, or if the topic isn't initializing.
	OriginalCount int32
}

// tagOriginalCount is far above the tags that Kafka assigns. Kafka and older brokers skip it.
const tagOriginalCount = 10_000

// Fields implements Record.
func (v *ShareInitialized) Fields(c *Codec) {
	withPartitions := func(c *Codec, t *SharedTopic) {
		c.UUID(&t.ID)
		c.String(&t.Name)
		Array(c, &t.Partitions, (*Codec).Int32)
		c.Tags(Tag{Number: tagOriginalCount, Present: t.OriginalCount != 0,
			Field: func(c *Codec) { c.Int32(&t.OriginalCount) }})
	}
	Array(c, &v.Initializing, withPartitions)
	Array(c, &v.Initialized, withPartitions)
	Array(c, &v.Deleting, func(c *Codec, t *SharedTopic) {
		c.UUID(&t.ID)
		c.String(&t.Name)
		c.Tags()
	})
	c.Tags()
}
