package modern

import (
	"fmt"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/schema"
)

// The record types of modern groups in __consumer_offsets.
const (
	ConsumerMetadata     = schema.KindConsumerMetadata
	ConsumerTopics       = schema.KindConsumerTopics
	ConsumerMember       = schema.KindConsumerMember
	ConsumerTarget       = schema.KindConsumerTarget
	ConsumerMemberTarget = schema.KindConsumerMemberTarget
	ConsumerAssignment   = schema.KindConsumerAssignment
	ShareTopics          = schema.KindShareTopics
	ShareMember          = schema.KindShareMember
	ShareMetadata        = schema.KindShareMetadata
	ShareTarget          = schema.KindShareTarget
	ShareMemberTarget    = schema.KindShareMemberTarget
	ShareAssignment      = schema.KindShareAssignment
	ShareInitialized     = schema.KindShareInitialized
	ConsumerRegex        = schema.KindConsumerRegex
	StreamsMetadata      = schema.KindStreamsMetadata
	StreamsTopics        = schema.KindStreamsTopics
	StreamsMember        = schema.KindStreamsMember
	StreamsTarget        = schema.KindStreamsTarget
	StreamsMemberTarget  = schema.KindStreamsMemberTarget
	StreamsAssignment    = schema.KindStreamsAssignment
	StreamsTopology      = schema.KindStreamsTopology
)

// TypeOf returns the group type that a record type belongs to, or "" if it does not belong to a modern group.
func TypeOf(kind int16) string {
	switch {
	case kind >= ConsumerMetadata && kind <= ConsumerAssignment, kind == ConsumerRegex:
		return Consumer
	case kind >= ShareTopics && kind <= ShareInitialized:
		return Share
	case kind >= StreamsMetadata && kind <= StreamsTopology:
		return Streams
	}
	return ""
}

// NewRecord creates a record. subkey is the member ID or regular expression for record types that have one, and
// otherwise "". A nil value creates a tombstone.
func NewRecord(kind int16, group, subkey string, value schema.Record) coord.Record {
	r := coord.Record{Key: schema.Key(kind, &schema.GroupKey{Kind: kind, Group: group, Subkey: subkey})}
	if value != nil {
		r.Value = schema.Value(value)
	}
	return r
}

// ReadKey decodes a record's key. subkey is a member ID, a regular expression, or "".
func ReadKey(b []byte) (kind int16, group, subkey string, err error) {
	if kind, err = schema.KindOf(b); err != nil {
		return 0, "", "", err
	}
	if TypeOf(kind) == "" {
		return kind, "", "", fmt.Errorf("%w: record type %d does not belong to a consumer, share or streams group",
			schema.ErrMalformed, kind)
	}
	k := schema.GroupKey{Kind: kind}
	err = schema.ReadKey(b, &k)
	return kind, k.Group, k.Subkey, err
}

// Read decodes a record's value and, if it is well-formed, passes it to apply.
func Read[V any, P interface {
	*V
	schema.Record
}](value []byte, apply func(P)) error {
	v := P(new(V))
	err := schema.ReadValue(value, v)
	if err == nil {
		apply(v)
	}
	return err
}
