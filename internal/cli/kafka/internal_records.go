package kafka

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/coord/schema"
)

// The record types and their latest versions come from package schema. The fields are listed here again, because
// Kafka's formatters print a tagged field only if the record contains it, and the coordinators' decoders replace an
// absent field by its default. A test checks these lists against the records that the coordinators write.

// field is a field of a record in an internal topic, with the name that Kafka's formatters print.
type field struct {
	name string
	read reader
	// first and last are the lowest and highest record version that contain the field.
	first, last int16
	// tag is the field's tag, or -1 if it is not a tagged field.
	tag int
}

// reader decodes one value into a form that can be encoded as JSON.
type reader func(d *decoder) any

func has(name string, read reader) field { return field{name, read, 0, math.MaxInt16, -1} }

func (f field) since(version int16) field { f.first = version; return f }
func (f field) until(version int16) field { f.last = version; return f }
func (f field) tagged(tag int) field      { f.tag = tag; return f }

// decoder reads a key or value. Flexible versions have compact lengths and tagged fields.
type decoder struct {
	kbin.Reader
	version  int16
	flexible bool
}

func readInt8(d *decoder) any  { return d.Int8() }
func readInt16(d *decoder) any { return d.Int16() }
func readInt32(d *decoder) any { return d.Int32() }
func readInt64(d *decoder) any { return d.Int64() }
func readUUID(d *decoder) any  { return topicID(d.Uuid()) }

func readString(d *decoder) any {
	if d.flexible {
		return d.CompactNullableString()
	}
	return d.NullableString()
}

func readBytes(d *decoder) any {
	if d.flexible {
		return d.CompactNullableBytes()
	}
	return d.NullableBytes()
}

func listOf(item reader) reader {
	return func(d *decoder) any {
		length := d.ArrayLen // ArrayLen rejects a length that exceeds the remaining bytes
		if d.flexible {
			length = d.CompactArrayLen
		}
		n := length()
		if n < 0 {
			return nil
		}
		items := []any{}
		for ; n > 0 && d.Ok(); n-- {
			items = append(items, item(d))
		}
		return items
	}
}

// structOf returns a reader for a struct with these fields. Tagged fields that are absent from the record are omitted.
func structOf(fields ...field) reader {
	return func(d *decoder) any {
		values := map[string]any{}
		for _, f := range fields {
			if f.tag < 0 && d.version >= f.first && d.version <= f.last {
				values[f.name] = f.read(d)
			}
		}
		tags := uint32(0)
		if d.flexible {
			tags = d.Uvarint()
		}
		for ; tags > 0 && d.Ok(); tags-- {
			tag := int(d.Uvarint())
			content := decoder{kbin.Reader{Src: d.Span(int(d.Uvarint()))}, d.version, true}
			for _, f := range fields {
				if f.tag == tag {
					values[f.name] = f.read(&content)
				}
			}
		}
		var members []any
		for _, f := range fields {
			if value, there := values[f.name]; there {
				members = append(members, f.name, value)
			}
		}
		return object(members...)
	}
}

// recordKind is the key and value schema of one record type.
type recordKind struct {
	key, value reader
	// flexible is the first flexible version of the value, and latest is its highest version.
	flexible, latest int16
}

// recordKinds holds the record types that a formatter prints, indexed by the type ID at the start of the key.
type recordKinds map[int16]recordKind

// internalRecords returns the record types of an internal topic's formatter, or nil for an unknown formatter name.
func internalRecords(formatter string) recordKinds {
	switch formatter {
	case "OffsetsMessageFormatter":
		offset := recordKind{structOf(has("group", readString), has("topic", readString), has("partition", readInt32)),
			structOf(has("offset", readInt64), has("leaderEpoch", readInt32).since(3), has("metadata", readString),
				has("commitTimestamp", readInt64), has("expireTimestamp", readInt64).since(1).until(1),
				has("topicId", readUUID).tagged(0)), 4, schema.MaxOffsetCommitVersion}
		return recordKinds{schema.KindOffsetCommitV0: offset, schema.KindOffsetCommit: offset}
	case "GroupMetadataMessageFormatter":
		member := structOf(has("memberId", readString), has("groupInstanceId", readString).since(3),
			has("clientId", readString), has("clientHost", readString), has("rebalanceTimeout", readInt32).since(1),
			has("sessionTimeout", readInt32), has("subscription", readBytes), has("assignment", readBytes))
		return recordKinds{schema.KindGroupMetadata: {structOf(has("group", readString)), structOf(
			has("protocolType", readString), has("generation", readInt32), has("protocol", readString),
			has("leader", readString), has("currentStateTimestamp", readInt64).since(2), has("members", listOf(member))),
			4, schema.MaxGroupMetadataVersion}}
	case "TransactionLogMessageFormatter":
		partitions := structOf(has("topic", readString), has("partitionIds", listOf(readInt32)))
		return recordKinds{schema.KindTxnMetadata: {structOf(has("transactionalId", readString)), structOf(
			has("producerId", readInt64),
			has("previousProducerId", readInt64).tagged(0), has("nextProducerId", readInt64).tagged(1),
			has("producerEpoch", readInt16), has("nextProducerEpoch", readInt16).tagged(3),
			has("transactionTimeoutMs", readInt32), has("transactionStatus", readInt8),
			has("transactionPartitions", listOf(partitions)), has("transactionLastUpdateTimestampMs", readInt64),
			has("transactionStartTimestampMs", readInt64), has("clientTransactionVersion", readInt16).tagged(2)),
			1, schema.MaxTxnMetadataVersion}}
	case "ShareGroupMessageFormatter":
		return shareGroupRecords()
	case "ShareGroupStateMessageFormatter":
		return shareStateRecords()
	}
	return nil
}

func shareGroupRecords() recordKinds {
	group, id, name := has("groupId", readString), has("topicId", readUUID), has("topicName", readString)
	ofGroup, ofMember := structOf(group), structOf(group, has("memberId", readString))
	numbers := has("partitions", listOf(readInt32))
	assigned, named := listOf(structOf(id, numbers)), listOf(structOf(id, name, numbers))
	return recordKinds{
		schema.KindShareMember: {key: ofMember, value: structOf(has("rackId", readString), has("clientId", readString),
			has("clientHost", readString), has("subscribedTopicNames", listOf(readString)))},
		schema.KindShareMetadata: {key: ofGroup, value: structOf(has("epoch", readInt32),
			has("metadataHash", readInt64))},
		schema.KindShareTarget: {key: ofGroup, value: structOf(has("assignmentEpoch", readInt32),
			has("assignmentTimestamp", readInt64).tagged(0))},
		schema.KindShareMemberTarget: {key: ofMember, value: structOf(has("topicPartitions", assigned))},
		schema.KindShareAssignment: {key: ofMember, value: structOf(has("memberEpoch", readInt32),
			has("previousMemberEpoch", readInt32), has("state", readInt8), has("assignedPartitions", assigned))},
		schema.KindShareInitialized: {key: ofGroup, value: structOf(has("initializingTopics", named),
			has("initializedTopics", named), has("deletingTopics", listOf(structOf(id, name))))},
	}
}

func shareStateRecords() recordKinds {
	key := structOf(has("groupId", readString), has("topicId", readUUID), has("partition", readInt32))
	snapshot, leader := has("snapshotEpoch", readInt32), has("leaderEpoch", readInt32)
	start, complete := has("startOffset", readInt64), has("deliveryCompleteCount", readInt32).tagged(0)
	batches := has("stateBatches", listOf(structOf(has("firstOffset", readInt64), has("lastOffset", readInt64),
		has("deliveryState", readInt8), has("deliveryCount", readInt16))))
	return recordKinds{
		schema.KindShareSnapshot: {key: key, value: structOf(snapshot, has("stateEpoch", readInt32), leader, start,
			complete, has("createTimestamp", readInt64), has("writeTimestamp", readInt64), batches)},
		schema.KindShareUpdate: {key: key, value: structOf(snapshot, leader, start, complete, batches)},
	}
}

var errNotInternal = errors.New("cannot decode the record. Check that --topic is the internal topic that --formatter " +
	"is meant for")

// write prints a record as JSON if it has one of these types. Like Kafka's tool, it appends no newline.
func (kinds recordKinds) write(out *bytes.Buffer, r *kgo.Record) error {
	if r.Key == nil {
		return nil
	}
	d := &decoder{Reader: kbin.Reader{Src: r.Key}}
	number := d.Int16()
	kind, shown := kinds[number]
	if !shown && d.Ok() {
		return nil
	} else if !shown {
		return errNotInternal
	}
	key, value := object("type", number, "data", kind.key(d)), json.RawMessage("null")
	if d.Ok() && r.Value != nil {
		d = &decoder{Reader: kbin.Reader{Src: r.Value}}
		if d.version = d.Int16(); d.version < 0 || d.version > kind.latest {
			return fmt.Errorf("cannot decode the record: unknown value version %d", d.version)
		}
		d.flexible = d.version >= kind.flexible
		value = object("version", d.version, "data", kind.value(d))
	}
	if !d.Ok() {
		return errNotInternal
	}
	out.Write(object("key", key, "value", value))
	return nil
}
