package schema

// The record types of consumer, share and streams groups in __consumer_offsets. The values match Kafka's.
const (
	KindConsumerMetadata     int16 = 3
	KindConsumerTopics       int16 = 4 // written by Kafka before 4.1
	KindConsumerMember       int16 = 5
	KindConsumerTarget       int16 = 6
	KindConsumerMemberTarget int16 = 7
	KindConsumerAssignment   int16 = 8
	KindShareTopics          int16 = 9 // written by Kafka before 4.1
	KindShareMember          int16 = 10
	KindShareMetadata        int16 = 11
	KindShareTarget          int16 = 12
	KindShareMemberTarget    int16 = 13
	KindShareAssignment      int16 = 14
	KindShareInitialized     int16 = 15 // lists the partitions that have state in the share coordinator
	KindConsumerRegex        int16 = 16
	KindStreamsMetadata      int16 = 17
	KindStreamsTopics        int16 = 18 // written by Kafka before 4.2
	KindStreamsMember        int16 = 19
	KindStreamsTarget        int16 = 20
	KindStreamsMemberTarget  int16 = 21
	KindStreamsAssignment    int16 = 22
	KindStreamsTopology      int16 = 23
)

// GroupKey is the key of all records of consumer, share and streams groups.
type GroupKey struct {
	// Kind determines whether the key has a subkey. It must be set before the key is read, too.
	Kind  int16
	Group string
	// Subkey is a member ID or a regular expression. It is empty in records that describe the whole group.
	Subkey string
}

// HasSubkey reports whether the record describes a member or a regular expression, rather than the whole group.
func (k *GroupKey) HasSubkey() bool {
	switch k.Kind {
	case KindConsumerMember, KindConsumerMemberTarget, KindConsumerAssignment, KindConsumerRegex,
		KindShareMember, KindShareMemberTarget, KindShareAssignment,
		KindStreamsMember, KindStreamsMemberTarget, KindStreamsAssignment:
		return true
	}
	return false
}

// Fields implements Record.
func (k *GroupKey) Fields(c *Codec) {
	c.String(&k.Group)
	if k.HasSubkey() {
		c.String(&k.Subkey)
	}
}

// Target records when the target assignment was computed, and for which group epoch. It corresponds to Kafka's
// ConsumerGroupTargetAssignmentMetadataValue, and the equivalents for share and streams groups.
type Target struct {
	Epoch int32
	// Wall is the time of the computation in Unix milliseconds, or 0 if there was nothing to assign.
	Wall int64
}

// Fields implements Record.
func (t *Target) Fields(c *Codec) {
	c.Int32(&t.Epoch)
	c.Tags(Tag{Number: 0, Present: t.Wall != 0, Field: func(c *Codec) { c.Int64(&t.Wall) }})
}

// AssignedTopic is a member's partitions of one topic.
type AssignedTopic struct {
	ID         [16]byte
	Partitions []int32
	// Epochs holds the epoch at which each partition was assigned. Only a ConsumerAssignment stores it, and may omit it.
	Epochs []int32
}

// AssignedTopics reads or writes an array of topics, without their epochs.
func AssignedTopics(c *Codec, topics *[]AssignedTopic) {
	Array(c, topics, func(c *Codec, t *AssignedTopic) {
		c.UUID(&t.ID)
		Array(c, &t.Partitions, (*Codec).Int32)
		c.Tags()
	})
}
