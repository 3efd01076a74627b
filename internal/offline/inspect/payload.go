package inspect

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/base/progress"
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
				progress.Bytes(maxTypedBytes))}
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
		d.err = fmt.Errorf("the record exceeds the %s size limit for decoding", progress.Bytes(maxTypedBytes))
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

// groupRecordNames holds the names of the record types of consumer, share and streams groups.
var groupRecordNames = map[int16]string{
	schema.KindConsumerMetadata:     "consumer-group-metadata",
	schema.KindConsumerTopics:       "consumer-group-partition-metadata",
	schema.KindConsumerMember:       "consumer-group-member-metadata",
	schema.KindConsumerTarget:       "consumer-group-target-assignment-metadata",
	schema.KindConsumerMemberTarget: "consumer-group-target-assignment-member",
	schema.KindConsumerAssignment:   "consumer-group-current-member-assignment",
	schema.KindShareTopics:          "share-group-partition-metadata",
	schema.KindShareMember:          "share-group-member-metadata",
	schema.KindShareMetadata:        "share-group-metadata",
	schema.KindShareTarget:          "share-group-target-assignment-metadata",
	schema.KindShareMemberTarget:    "share-group-target-assignment-member",
	schema.KindShareAssignment:      "share-group-current-member-assignment",
	schema.KindShareInitialized:     "share-group-state-partition-metadata",
	schema.KindConsumerRegex:        "consumer-group-regular-expression",
	schema.KindStreamsMetadata:      "streams-group-metadata",
	schema.KindStreamsTopics:        "streams-group-partition-metadata",
	schema.KindStreamsMember:        "streams-group-member-metadata",
	schema.KindStreamsTarget:        "streams-group-target-assignment-metadata",
	schema.KindStreamsMemberTarget:  "streams-group-target-assignment-member",
	schema.KindStreamsAssignment:    "streams-group-current-member-assignment",
	schema.KindStreamsTopology:      "streams-group-topology",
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
	name := groupRecordNames[kind]
	if name == "" {
		return &decoded{kind: fmt.Sprintf("record of type %d", kind), err: fmt.Errorf("unknown record type")}
	}
	d := &decoded{kind: name}
	k := schema.GroupKey{Kind: kind}
	d.err = schema.ReadKey(key, &k)
	d.names, d.key = []string{k.Group}, object{{"group", k.Group}}
	if k.HasSubkey() {
		label := "member"
		if kind == schema.KindConsumerRegex {
			label = "regular_expression"
		}
		d.names, d.key = append(d.names, k.Subkey), d.key.and(label, k.Subkey)
	}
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
	if version != 0 {
		return o.and("bytes", len(value)), nil
	}
	switch kind {
	case schema.KindConsumerMetadata:
		var v schema.ConsumerMetadata
		if err := schema.ReadValue(value, &v); err != nil {
			return nil, err
		}
		o = o.and("epoch", v.Epoch)
	case schema.KindConsumerMember:
		var v schema.ConsumerMember
		if err := schema.ReadValue(value, &v); err != nil {
			return nil, err
		}
		o = o.and("instance", v.InstanceID).and("rack", v.RackID).and("client", v.ClientID).and("host", v.ClientHost).
			and("topics", v.Topics).and("topic_regex", v.Pattern).and("rebalance_timeout_ms", v.RebalanceTimeoutMillis).
			and("assignor", v.Assignor)
	case schema.KindConsumerTarget:
		var v schema.Target
		if err := schema.ReadValue(value, &v); err != nil {
			return nil, err
		}
		o = o.and("assignment_epoch", v.Epoch)
	case schema.KindConsumerMemberTarget:
		var v schema.ConsumerMemberTarget
		if err := schema.ReadValue(value, &v); err != nil {
			return nil, err
		}
		o = o.and("partitions", topicPartitions(v.Topics))
	case schema.KindConsumerAssignment:
		var v schema.ConsumerAssignment
		if err := schema.ReadValue(value, &v); err != nil {
			return nil, err
		}
		o = o.and("member_epoch", v.Epoch).and("previous_member_epoch", v.PreviousEpoch).and("state", v.State).
			and("assigned", topicPartitions(v.Assigned)).and("pending_revocation", topicPartitions(v.Revoking))
	default:
		o = o.and("bytes", len(value))
	}
	return o, nil
}

// topicPartitions returns each topic's partitions under its ID.
func topicPartitions(topics []schema.AssignedTopic) object {
	o := object{}
	for _, t := range topics {
		o = o.and(storage.FormatID(t.ID), t.Partitions)
	}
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
