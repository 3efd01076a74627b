package schema

// ConsumerMetadata is Kafka's ConsumerGroupMetadataValue.
type ConsumerMetadata struct {
	Epoch int32
	// TopicsHash is the metadata hash of the subscribed topics.
	TopicsHash int64
}

// Fields implements Record.
func (v *ConsumerMetadata) Fields(c *Codec) {
	c.Int32(&v.Epoch)
	c.Tags(Tag{Number: 0, Present: v.TopicsHash != 0, Field: func(c *Codec) { c.Int64(&v.TopicsHash) }})
}

// ConsumerMember is Kafka's ConsumerGroupMemberMetadataValue.
type ConsumerMember struct {
	InstanceID, RackID     *string
	ClientID, ClientHost   string
	Topics                 []string
	Pattern                *string
	RebalanceTimeoutMillis int32
	Assignor               *string
	Classic                *ClassicMember
}

// ClassicMember is the additional metadata of a consumer group's member that uses the classic protocol.
type ClassicMember struct {
	SessionTimeoutMillis int32
	Protocols            []ClassicProtocol
}

// ClassicProtocol is a protocol that a classic member supports.
type ClassicProtocol struct {
	Name     string
	Metadata []byte
}

// Fields implements Record.
func (v *ConsumerMember) Fields(c *Codec) {
	c.NullableString(&v.InstanceID)
	c.NullableString(&v.RackID)
	c.String(&v.ClientID)
	c.String(&v.ClientHost)
	Array(c, &v.Topics, (*Codec).String)
	c.NullableString(&v.Pattern)
	c.Int32(&v.RebalanceTimeoutMillis)
	c.NullableString(&v.Assignor)
	// Kafka writes this tagged field even if it is null.
	c.Tags(Tag{Number: 0, Present: true, Field: func(c *Codec) {
		NullableTag(c, &v.Classic, func(c *Codec, m *ClassicMember) {
			c.Int32(&m.SessionTimeoutMillis)
			Array(c, &m.Protocols, func(c *Codec, p *ClassicProtocol) {
				c.String(&p.Name)
				c.Bytes(&p.Metadata)
				c.Tags()
			})
			c.Tags()
		})
	}})
}

// ConsumerMemberTarget is Kafka's ConsumerGroupTargetAssignmentMemberValue.
type ConsumerMemberTarget struct{ Topics []AssignedTopic }

// Fields implements Record.
func (v *ConsumerMemberTarget) Fields(c *Codec) {
	AssignedTopics(c, &v.Topics)
	c.Tags()
}

// ConsumerAssignment is Kafka's ConsumerGroupCurrentMemberAssignmentValue.
type ConsumerAssignment struct {
	Epoch, PreviousEpoch int32
	State                int8
	Assigned, Revoking   []AssignedTopic
}

// Fields implements Record.
func (v *ConsumerAssignment) Fields(c *Codec) {
	c.Int32(&v.Epoch)
	c.Int32(&v.PreviousEpoch)
	c.Int8(&v.State)
	Array(c, &v.Assigned, topicWithEpochs)
	Array(c, &v.Revoking, topicWithEpochs)
	c.Tags()
}

func topicWithEpochs(c *Codec, t *AssignedTopic) {
	c.UUID(&t.ID)
	Array(c, &t.Partitions, (*Codec).Int32)
	c.Tags(Tag{Number: 0, Present: t.Epochs != nil, Field: func(c *Codec) {
		NullableArray(c, &t.Epochs, (*Codec).Int32)
	}})
}
