package modern

import (
	"fmt"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/schema"
)

// The record types of modern groups in __consumer_offsets. The values match Kafka's.
const (
	ConsumerMetadata     int16 = 3
	ConsumerTopics       int16 = 4 // written by Kafka before 4.1
	ConsumerMember       int16 = 5
	ConsumerTarget       int16 = 6
	ConsumerMemberTarget int16 = 7
	ConsumerAssignment   int16 = 8
	ShareTopics          int16 = 9 // written by Kafka before 4.1
	ShareMember          int16 = 10
	ShareMetadata        int16 = 11
	ShareTarget          int16 = 12
	ShareMemberTarget    int16 = 13
	ShareAssignment      int16 = 14
	ShareInitialized     int16 = 15 // lists the partitions that have state in the share coordinator
	ConsumerRegex        int16 = 16
	StreamsMetadata      int16 = 17
	StreamsTopics        int16 = 18 // written by Kafka before 4.2
	StreamsMember        int16 = 19
	StreamsTarget        int16 = 20
	StreamsMemberTarget  int16 = 21
	StreamsAssignment    int16 = 22
	StreamsTopology      int16 = 23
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

// key is the record key of all modern group records: the group ID and, for some record types, a subkey.
type key struct {
	group string
	// subkey is a member ID or a regular expression.
	subkey string
	// groupLevel is set for records that describe the whole group. Their key has no subkey.
	groupLevel bool
}

func (k *key) Fields(c *schema.Codec) {
	c.String(&k.group)
	if !k.groupLevel {
		c.String(&k.subkey)
	}
}

func isGroupLevel(kind int16) bool {
	switch kind {
	case ConsumerMember, ConsumerMemberTarget, ConsumerAssignment, ConsumerRegex,
		ShareMember, ShareMemberTarget, ShareAssignment, StreamsMember, StreamsMemberTarget, StreamsAssignment:
		return false
	}
	return true
}

// NewRecord creates a record. subkey is the member ID or regular expression for record types that have one, and
// otherwise "". A nil value creates a tombstone.
func NewRecord(kind int16, group, subkey string, value schema.Record) coord.Record {
	r := coord.Record{Key: schema.Key(kind, &key{group: group, subkey: subkey, groupLevel: isGroupLevel(kind)})}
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
	k := key{groupLevel: isGroupLevel(kind)}
	err = schema.ReadKey(b, &k)
	return kind, k.group, k.subkey, err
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
