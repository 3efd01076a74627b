package console

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	jsonrecord "github.com/kbroker/kbroker/internal/control/record"
	"github.com/kbroker/kbroker/internal/registry/serde"
	"github.com/kbroker/kbroker/storage/batch"
)

// typedInput is a key, value or header value as entered by the user.
type typedInput struct {
	Form, Text string
	// The other fields are for the "schema" format. Own selects the schema and message of the record that is being resent.
	// Otherwise, Version defaults to the subject's latest, and Message to the resent record's or the first.
	Own                       bool
	Subject, Version, Message string
	Placement                 serde.Placement
}

// bytes returns the bytes to produce. before holds the original bytes if a record is being resent.
func (e typedInput) bytes(before []byte) ([]byte, error) {
	switch e.Form {
	case asNull, "":
		return nil, nil
	case asBefore:
		return before, nil
	case asJSON:
		if !json.Valid([]byte(e.Text)) {
			return nil, fmt.Errorf("is not valid JSON: %s", jsonSyntaxError([]byte(e.Text)))
		}
		return []byte(e.Text), nil
	case asText:
		return []byte(e.Text), nil
	case asInteger, asLong:
		return encodeInteger(e.Text, numberBytes(e.Form))
	case asDouble:
		return encodeDouble(e.Text)
	case asHex:
		b, err := hex.DecodeString(strings.TrimPrefix(strings.Join(strings.Fields(e.Text), ""), "0x"))
		if err != nil {
			return nil, errors.New("is not valid hex: it must be an even number of the digits 0-9 and a-f")
		}
		return b, nil
	case asBase64:
		b, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(strings.Join(strings.Fields(e.Text), ""), "="))
		if err != nil {
			return nil, fmt.Errorf("is not valid Base64: %w", err)
		}
		return b, nil
	}
	return nil, fmt.Errorf("has the unknown format %q: it must be text, json, hex, base64, integer, long, double, "+
		"schema or null", e.Form)
}

// newRecord is a record that the page sends.
type newRecord struct {
	// Partition is nil if the console chooses the partition: by key, or round-robin for a record without a key.
	Partition  *int32
	Key, Value typedInput
	Headers    []struct {
		// Name and Value are nil if they are those of the original header.
		Name  *string
		Value *typedInput
		// Before is the index of the original header in the record that is being resent, or nil for a new header.
		Before *int
	}
	// Again identifies the record that is being resent. The parts that the user hasn't edited are copied on the broker, so
	// they keep their exact bytes.
	Again *struct {
		partitionID
		Offset int64
		// Digest, if set, is that of the record that the user has seen. An offset may get another record when the topic is
		// re-created or restored.
		Digest string
	}
}

// digest identifies the record's key, value and headers.
func (r *record) digest() string {
	h := sha256.New()
	add := func(b []byte) {
		fmt.Fprintf(h, "%d %t ", len(b), b == nil)
		h.Write(b)
	}
	add(r.key)
	add(r.value)
	for name, value := range r.headers.All() {
		add(name)
		add(value)
	}
	return hex.EncodeToString(h.Sum(nil))
}

func (c *call) sendRecord() (any, error) {
	t, err := c.nonInternalTopic(kmsg.ACLOperationWrite)
	if err != nil {
		return nil, err
	}
	var in newRecord
	if err := c.body(&in); err != nil {
		return nil, err
	}
	before := &record{}
	if in.Again != nil {
		if before, err = c.recordAt(in.Again.partitionID, in.Again.Offset); err != nil {
			return nil, err
		}
		if in.Again.Digest != "" && in.Again.Digest != before.digest() {
			return nil, statusErrorf(http.StatusConflict, "nothing was sent: offset %d of %s holds a different record by "+
				"now, for example because the topic was re-created. Open the record again", before.offset, before.partitionID)
		}
	}
	key, value, headers, err := c.encodeRecord(&in, before)
	if err != nil {
		return nil, err
	}
	var n int32
	switch {
	case in.Partition != nil:
		n = *in.Partition
	case key == nil:
		n = int32(c.keyless.Add(1) % uint32(len(t.Partitions)))
	default:
		// Choose the partition from the key, as the Java client does.
		n = int32(kgo.StickyKeyPartitioner(nil).ForTopic(t.Name).Partition(&kgo.Record{Key: key}, len(t.Partitions)))
	}
	id, err := partitionOf(t, n)
	if err != nil {
		return nil, err
	}
	offset, err := c.produce(id, batch.NewBuilder().Append(c.NowMillis(), key, value, headers...).Build())
	return map[string]int64{"partition": int64(n), "offset": offset}, err
}

// encodeRecord returns the bytes of a record. before is the record that is being resent, or else empty. The parameters
// "keyAs" and "valueAs" have the formats in which the user has seen it.
func (c *call) encodeRecord(in *newRecord, before *record) (key, value []byte, _ []batch.RecordHeader, err error) {
	keyAs, keyErr := c.format("keyAs")
	valueAs, valueErr := c.format("valueAs")
	var had []jsonrecord.Header
	for name, value := range before.headers.All() {
		had = append(had, jsonrecord.Header{Key: string(name), Value: value})
	}
	headers, err := in.headers(had)
	if err := cmp.Or(keyErr, valueErr, err); err != nil {
		return nil, nil, nil, err
	}

	newKey, err := c.encode(serde.Key, in.Key, resent{c.decodeKey(before).as(keyAs), before.Topic, had})
	if err != nil {
		return nil, nil, nil, invalid("the key %v", err)
	}
	newValue, err := c.encode(serde.Value, in.Value, resent{c.decodeValue(before).as(valueAs), before.Topic, had})
	if err != nil {
		return nil, nil, nil, invalid("the value %v", err)
	}

	var all []batch.RecordHeader
	for _, h := range newValue.Headers(newKey.Headers(headers)) {
		all = append(all, batch.RecordHeader{Key: h.Key, Value: h.Value})
	}
	return newKey.Data, newValue.Data, all, nil
}

// headers returns the headers of the form. had holds those of the record that is being resent.
func (in *newRecord) headers(had []jsonrecord.Header) (headers []jsonrecord.Header, err error) {
	for _, h := range in.Headers {
		var header jsonrecord.Header
		if h.Before != nil {
			if *h.Before < 0 || *h.Before >= len(had) {
				return nil, invalid("the original record has no header number %d", *h.Before)
			}
			header = had[*h.Before]
		}
		header.Key = *cmp.Or(h.Name, &header.Key)
		if h.Value != nil {
			if header.Value, err = h.Value.bytes(nil); err != nil {
				return nil, invalid("the header %s %v", header.Key, err)
			}
		}
		headers = append(headers, header)
	}
	return append(headers, had[min(len(had), maxHeaders):]...), nil // keep the headers that the page does not show
}

// produce appends a batch, and returns its offset once it is committed.
func (c *call) produce(id partitionID, records []byte) (int64, error) {
	leader, err := c.leader(id)
	if err != nil {
		return 0, err
	}
	resp, err := sendRequest[*kmsg.ProduceResponse](c.ctx, c.kafka, leader, 9, &kmsg.ProduceRequest{Acks: -1,
		TimeoutMillis: requestTimeoutMillis, Topics: []kmsg.ProduceRequestTopic{{Topic: id.Topic,
			Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: id.Partition, Records: records}}}}})
	if err != nil {
		return 0, outcomeUnknown(err)
	}
	p := resp.Topics[0].Partitions[0]
	if len(p.ErrorRecords) > 0 {
		p.ErrorMessage = p.ErrorRecords[0].ErrorMessage
	}
	err = brokerError(p.ErrorCode, p.ErrorMessage)
	switch kerr.TypedErrorForCode(p.ErrorCode) {
	case kerr.RequestTimedOut, kerr.NotEnoughReplicasAfterAppend, kerr.NotLeaderForPartition, kerr.KafkaStorageError,
		kerr.UnknownServerError:
		err = outcomeUnknown(err) // these can follow the append
	}
	return p.BaseOffset, err
}

func outcomeUnknown(err error) error {
	return fmt.Errorf("the record may have been written, so check the topic before you send it again: %w", err)
}
