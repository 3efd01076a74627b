package inspect

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/coord/schema"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// These are the internal topics whose records are decoded.
const (
	offsetsTopic = "__consumer_offsets"
	txnTopic     = "__transaction_state"
)

// object is a JSON object that keeps its members in order.
type object []member

type member struct {
	name  string
	value any
}

func (o object) MarshalJSON() ([]byte, error) {
	p := printer{json: true}
	p.buf.WriteByte('{')
	for i, m := range o {
		if i > 0 {
			p.buf.WriteByte(',')
		}
		p.marshal(m.name)
		p.buf.WriteByte(':')
		p.marshal(m.value)
	}
	p.buf.WriteByte('}')
	return p.buf.Bytes(), nil
}

func (o object) and(name string, value any) object { return append(o, member{name, value}) }

// decoded is the decoded form of a control record, or of a record in an internal topic.
type decoded struct {
	kind string
	// names are the values that --key is matched against: group, topic and transactional ID.
	names []string
	key   object
	value object // nil for a tombstone
	err   error
}

func (d *decoded) matches(key string) bool {
	for _, n := range d.names {
		if strings.Contains(n, key) {
			return true
		}
	}
	return false
}

// object returns everything that was decoded as one object.
func (d *decoded) object() object {
	o := object{{"type", d.kind}}
	o = append(o, d.key...)
	switch {
	case d.err != nil:
		o = o.and("undecodable", d.err.Error())
	case d.value == nil:
		o = o.and("tombstone", true)
	default:
		o = append(o, d.value...)
	}
	return o
}

// decodeInternal decodes a record of an internal topic. It returns nil for other topics.
func decodeInternal(topic string, key, value []byte) *decoded {
	switch topic {
	case offsetsTopic, txnTopic:
		if len(key) > maxTypedBytes || len(value) > maxTypedBytes {
			return &decoded{kind: "record", err: fmt.Errorf("the record exceeds the %s size limit for decoding",
				sizeText(maxTypedBytes))}
		}
		if len(key) < 2 {
			return &decoded{kind: "record", err: fmt.Errorf("the key has only %d bytes, too few for a record type",
				len(key))}
		}
		if topic == txnTopic {
			return decodeTxn(key, value)
		}
		return decodeOffsets(key, value)
	case quorum.MetadataTopic:
		return decodeMetadata(value)
	}
	return nil
}

// decodeControl decodes a control record.
func decodeControl(key, value []byte) *decoded {
	kind, err := batch.ParseControl(key)
	if err != nil {
		return &decoded{kind: "control", err: err}
	}
	d := &decoded{kind: fmt.Sprintf("control type %d", kind), value: object{}}
	if len(value) > maxTypedBytes {
		d.err = fmt.Errorf("the record exceeds the %s size limit for decoding", sizeText(maxTypedBytes))
		return d
	}
	switch kind {
	case batch.ControlAbort, batch.ControlCommit:
		d.kind = "abort"
		if kind == batch.ControlCommit {
			d.kind = "commit"
		}
		epoch, err := batch.ParseEndTxnValue(value)
		d.value, d.err = object{{"coordinator_epoch", epoch}}, err
	case 2:
		d.kind = "leader-change"
		var m kmsg.LeaderChangeMessage
		d.err = m.ReadFrom(value)
		ids := func(voters []kmsg.LeaderChangeMessageVoter) []int32 {
			ids := make([]int32, len(voters))
			for i, v := range voters {
				ids[i] = v.VoterID
			}
			return ids
		}
		d.value = object{{"version", m.Version}, {"leader", m.LeaderID}, {"voters", ids(m.Voters)},
			{"granting_voters", ids(m.GrantingVoters)}}
	case 3, 4:
		d.kind = "snapshot-header"
		r := kbin.Reader{Src: value}
		d.value = object{{"version", r.Int16()}}
		if kind == 4 {
			d.kind = "snapshot-footer"
		} else {
			d.value = d.value.and("last_contained_log_timestamp", millis(r.Int64()))
		}
		skipTags(&r)
		d.err = r.Complete()
	case 5:
		d.kind = "kraft-version"
		r := kbin.Reader{Src: value}
		d.value = object{{"version", r.Int16()}, {"kraft_version", r.Int16()}}
		skipTags(&r)
		d.err = r.Complete()
	case 6:
		d.kind = "kraft-voters"
		d.value = object{{"bytes", len(value)}}
	}
	return d
}

// groupKey returns the name and the key fields of a record type in __consumer_offsets, as Kafka's group coordinator
// defines them. It covers only consumer, share and streams groups, whose key fields are all strings.
func groupKey(kind int16) (name string, fields []string) {
	group, member := []string{"group"}, []string{"group", "member"}
	switch kind {
	case 3:
		return "consumer-group-metadata", group
	case 4:
		return "consumer-group-partition-metadata", group
	case 5:
		return "consumer-group-member-metadata", member
	case 6:
		return "consumer-group-target-assignment-metadata", group
	case 7:
		return "consumer-group-target-assignment-member", member
	case 8:
		return "consumer-group-current-member-assignment", member
	case 9:
		return "share-group-partition-metadata", group
	case 10:
		return "share-group-member-metadata", member
	case 11:
		return "share-group-metadata", group
	case 12:
		return "share-group-target-assignment-metadata", group
	case 13:
		return "share-group-target-assignment-member", member
	case 14:
		return "share-group-current-member-assignment", member
	case 15:
		return "share-group-state-partition-metadata", group
	case 16:
		return "consumer-group-regular-expression", []string{"group", "regular_expression"}
	case 17:
		return "streams-group-metadata", group
	case 18:
		return "streams-group-partition-metadata", group
	case 19:
		return "streams-group-member-metadata", member
	case 20:
		return "streams-group-target-assignment-metadata", group
	case 21:
		return "streams-group-target-assignment-member", member
	case 22:
		return "streams-group-current-member-assignment", member
	case 23:
		return "streams-group-topology", group
	}
	return "", nil
}

func decodeOffsets(key, value []byte) *decoded {
	kind := int16(binary.BigEndian.Uint16(key))
	switch kind {
	case schema.KindOffsetCommitV0, schema.KindOffsetCommit:
		d := &decoded{kind: "offset-commit"}
		var k kmsg.OffsetCommitKey
		if k, _, d.err = schema.ReadOffsetCommitKey(key); d.err != nil {
			return d
		}
		d.names = []string{k.Group, k.Topic}
		d.key = object{{"group", k.Group}, {"topic", k.Topic}, {"partition", k.Partition}}
		if value == nil {
			return d
		}
		var v kmsg.OffsetCommitValue
		v, d.err = schema.ReadOffsetCommit(value)
		d.value = object{{"version", v.Version}, {"offset", v.Offset}}
		if v.Version >= 3 {
			d.value = d.value.and("leader_epoch", v.LeaderEpoch)
		}
		d.value = d.value.and("metadata", v.Metadata).and("commit_timestamp", v.CommitTimestamp)
		if v.Version == 1 {
			d.value = d.value.and("expire_timestamp", v.ExpireTimestamp)
		}
		if v.TopicID != ([16]byte{}) {
			d.value = d.value.and("topic_id", storage.FormatID(v.TopicID))
		}
		return d
	case schema.KindGroupMetadata:
		return decodeClassicGroup(key, value)
	}
	name, fields := groupKey(kind)
	if name == "" {
		return &decoded{kind: fmt.Sprintf("record of type %d", kind), err: fmt.Errorf("unknown record type")}
	}
	d := &decoded{kind: name}
	d.err = schema.ReadKey(key, schema.FieldsFunc(func(c *schema.Codec) {
		for _, name := range fields {
			s := next(c.String)
			d.names = append(d.names, s)
			d.key = d.key.and(name, s)
		}
	}))
	if d.err != nil || value == nil {
		return d
	}
	d.value, d.err = decodeConsumerGroup(kind, value)
	return d
}

func decodeClassicGroup(key, value []byte) *decoded {
	d := &decoded{kind: "group-metadata"}
	var k kmsg.GroupMetadataKey
	if d.err = k.ReadFrom(key); d.err != nil {
		return d
	}
	d.names = []string{k.Group}
	d.key = object{{"group", k.Group}}
	if value == nil {
		return d
	}
	var v kmsg.GroupMetadataValue
	if v, d.err = schema.ReadGroupMetadata(value); d.err != nil {
		return d
	}
	d.value = object{{"version", v.Version}, {"protocol_type", v.ProtocolType}, {"generation", v.Generation},
		{"protocol", v.Protocol}, {"leader", v.Leader}}
	if v.Version >= 2 {
		d.value = d.value.and("current_state_timestamp", v.CurrentStateTimestamp)
	}
	members := make([]object, 0, len(v.Members))
	for i := range v.Members {
		m := &v.Members[i]
		o := object{{"member", m.MemberID}, {"instance", m.InstanceID}, {"client", m.ClientID}, {"host", m.ClientHost},
			{"rebalance_timeout_ms", m.RebalanceTimeoutMillis}, {"session_timeout_ms", m.SessionTimeoutMillis}}
		if v.ProtocolType == "consumer" {
			o = append(o, consumerProtocol(m.Subscription, m.Assignment)...)
		} else {
			o = o.and("subscription_base64", m.Subscription).and("assignment_base64", m.Assignment)
		}
		members = append(members, o)
	}
	d.value = d.value.and("members", members)
	return d
}

// consumerProtocol decodes a member's subscription and assignment in the "consumer" protocol, omitting whatever is
// invalid.
func consumerProtocol(subscription, assignment []byte) object {
	var o object
	var s kmsg.ConsumerMemberMetadata
	if err := s.ReadFrom(subscription); err == nil {
		o = o.and("topics", s.Topics)
		if len(s.OwnedPartitions) > 0 {
			owned := object{}
			for _, t := range s.OwnedPartitions {
				owned = owned.and(t.Topic, t.Partitions)
			}
			o = o.and("owned", owned)
		}
	} else {
		o = o.and("subscription_base64", subscription)
	}
	var a kmsg.ConsumerMemberAssignment
	if err := a.ReadFrom(assignment); err == nil {
		assigned := object{}
		for _, t := range a.Topics {
			assigned = assigned.and(t.Topic, t.Partitions)
		}
		return o.and("assigned", assigned)
	}
	if len(assignment) == 0 {
		return o
	}
	return o.and("assignment_base64", assignment)
}

// decodeConsumerGroup decodes the record values of KIP-848 consumer groups (version 0, flexible). For other record
// types, it returns only the version and the length.
func decodeConsumerGroup(kind int16, value []byte) (object, error) {
	if len(value) < 2 {
		return nil, fmt.Errorf("%w: the value has only %d bytes, too few for a version", schema.ErrMalformed, len(value))
	}
	version := int16(binary.BigEndian.Uint16(value))
	o := object{{"version", version}}
	if version != 0 || kind == 4 || kind > 8 {
		return o.and("bytes", len(value)), nil
	}
	err := schema.ReadValue(value, schema.FieldsFunc(func(c *schema.Codec) {
		switch kind {
		case 3:
			o = o.and("epoch", next(c.Int32))
		case 5:
			o = o.and("instance", next(c.NullableString)).and("rack", next(c.NullableString)).
				and("client", next(c.String)).and("host", next(c.String))
			topics := []string{}
			schema.Array(c, &topics, (*schema.Codec).String)
			o = o.and("topics", topics).and("topic_regex", next(c.NullableString)).
				and("rebalance_timeout_ms", next(c.Int32)).and("assignor", next(c.NullableString))
		case 6:
			o = o.and("assignment_epoch", next(c.Int32))
		case 7:
			o = o.and("partitions", topicPartitions(c))
		case 8:
			o = o.and("member_epoch", next(c.Int32)).and("previous_member_epoch", next(c.Int32)).
				and("state", next(c.Int8)).and("assigned", topicPartitions(c)).and("pending_revocation", topicPartitions(c))
		}
		c.Tags()
	}))
	return o, err
}

// next reads one field with the given schema.Codec method and returns its value.
func next[T any](read func(*T)) (v T) {
	read(&v)
	return v
}

// topicPartitions reads an array of topic IDs and their partitions.
func topicPartitions(c *schema.Codec) object {
	o := object{}
	schema.Array(c, new([]struct{}), func(c *schema.Codec, _ *struct{}) {
		id, partitions := next(c.UUID), []int32{}
		schema.Array(c, &partitions, (*schema.Codec).Int32)
		c.Tags()
		o = o.and(storage.FormatID(id), partitions)
	})
	return o
}

// skipTags skips tagged fields. It caps the declared number of fields at the number of remaining bytes, so that a
// corrupt count can't cause a long loop.
func skipTags(r *kbin.Reader) {
	for range min(r.Uvarint(), uint32(len(r.Src))) {
		r.Uvarint()
		r.Span(int(r.Uvarint()))
		if !r.Ok() {
			return
		}
	}
}

func decodeTxn(key, value []byte) *decoded {
	d := &decoded{kind: "transaction"}
	if kind := int16(binary.BigEndian.Uint16(key)); kind != schema.KindTxnMetadata {
		d.kind, d.err = fmt.Sprintf("record of type %d", kind), fmt.Errorf("unknown record type")
		return d
	}
	var k kmsg.TxnMetadataKey
	if k, _, d.err = schema.ReadTxnMetadataKey(key); d.err != nil {
		return d
	}
	d.names = []string{k.TransactionalID}
	d.key = object{{"transactional_id", k.TransactionalID}}
	if value == nil {
		return d
	}
	var v kmsg.TxnMetadataValue
	if v, d.err = schema.ReadTxnMetadata(value); d.err != nil {
		return d
	}
	d.value = object{{"version", v.Version}, {"producer_id", v.ProducerID}, {"producer_epoch", v.ProducerEpoch},
		{"timeout_ms", v.TimeoutMillis},
		{"state", v.State.String()}, {"last_update_timestamp", v.LastUpdateTimestamp}, {"start_timestamp", v.StartTimestamp}}
	if v.Version >= 1 {
		d.value = d.value.and("previous_producer_id", v.PreviousProducerID).and("next_producer_id", v.NextProducerID).
			and("next_producer_epoch", v.NextProducerEpoch).and("client_transaction_version", v.ClientTransactionVersion)
	}
	topics := object{}
	for _, t := range v.Topics {
		topics = topics.and(t.Topic, t.Partitions)
	}
	d.value = d.value.and("partitions", topics)
	return d
}
