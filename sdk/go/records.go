package kbroker

import (
	"encoding/json"
	"errors"
	"net/url"
	"testing"
	"time"
)

// NewTopic is a topic to create. If Partitions or Replicas is 0, the broker's default applies.
type NewTopic struct {
	Name       string            `json:"name"`
	Partitions int               `json:"partitions,omitempty"`
	Replicas   int               `json:"replicas,omitempty"`
	Config     map[string]string `json:"config,omitempty"`
}

// CreateTopics creates topics, unless they exist.
func (k *Kafka) CreateTopics(t testing.TB, topics ...NewTopic) {
	t.Helper()
	if len(topics) > 0 {
		k.Call(t, "POST", "/topics", topics, nil)
	}
}

// Data is a record key, record value or header value. nil represents null.
type Data []byte

type binary struct {
	Base64 []byte `json:"base64"`
}

// MarshalJSON implements json.Marshaler.
func (d Data) MarshalJSON() ([]byte, error) {
	if d == nil {
		return []byte("null"), nil
	}
	return json.Marshal(binary{d})
}

// UnmarshalJSON implements json.Unmarshaler.
func (d *Data) UnmarshalJSON(given []byte) error {
	var text *string
	if json.Unmarshal(given, &text) == nil {
		*d = nil
		if text != nil {
			*d = Data(*text)
		}
		return nil
	}
	var b binary
	err := json.Unmarshal(given, &b)
	*d = b.Base64
	return err
}

// Header is a header of a record.
type Header struct {
	Key   string `json:"key"`
	Value Data   `json:"value"`
}

// NewRecord is a record to produce.
type NewRecord struct {
	Key     Data     `json:"key"`
	Value   Data     `json:"value"`
	Headers []Header `json:"headers,omitempty"`
	// If Partition is nil, the key determines the partition.
	Partition *int32 `json:"partition,omitempty"`
	// Schema is a subject name. If it is set, Value must be JSON, and is encoded with the subject's latest schema.
	Schema string `json:"valueSchema,omitempty"`
}

// Produce produces records. It creates the topic if necessary.
func (k *Kafka) Produce(t testing.TB, topic string, records ...NewRecord) {
	t.Helper()
	if len(records) > 0 {
		k.Call(t, "POST", topicPath(topic)+"/records", records, nil)
	}
}

// ProduceText produces a record for each value.
func (k *Kafka) ProduceText(t testing.TB, topic string, values ...string) {
	t.Helper()
	records := make([]NewRecord, len(values))
	for i, value := range values {
		records[i].Value = Data(value)
	}
	k.Produce(t, topic, records...)
}

// Record is a record that was read.
type Record struct {
	Partition  int32
	Offset     int64
	Timestamp  time.Time
	Key, Value Data
	Headers    []Header
	// DecodedValue is nil unless the value was written with a schema.
	DecodedValue *Decoded
}

// Decoded holds a record value that was decoded with its schema and converted to JSON. If decoding failed, Error has
// the reason.
type Decoded struct {
	JSON     json.RawMessage
	SchemaID int
	Error    string
}

// Decode reads the value as JSON into v. Avro and Protobuf values are decoded with their schema.
func (r Record) Decode(v any) error {
	switch {
	case r.DecodedValue == nil:
		return json.Unmarshal(r.Value, v)
	case r.DecodedValue.Error != "":
		return errors.New(r.DecodedValue.Error)
	}
	return json.Unmarshal(r.DecodedValue.JSON, v)
}

// maxRecords is the maximum number of records that the broker returns in one response.
const maxRecords = 10_000

// Records waits until a topic has at least count committed records, and returns the topic's records, at most 10,000.
func (k *Kafka) Records(t testing.TB, topic string, count int) (records []Record) {
	t.Helper()
	wanted := k.timed(object{"count": count, "limit": maxRecords})
	k.Call(t, "GET", topicPath(topic)+"/records"+query(wanted), nil, &records)
	return records
}

// SchemaType is the language of a schema.
type SchemaType string

// The languages of schemas.
const (
	Avro       SchemaType = "AVRO"
	Protobuf   SchemaType = "PROTOBUF"
	JSONSchema SchemaType = "JSON"
)

// RegisterSchema registers a schema, and returns its ID.
func (k *Kafka) RegisterSchema(t testing.TB, subject string, kind SchemaType, schema string) int {
	t.Helper()
	var created struct{ ID int }
	path := k.registryPath() + "/subjects/" + url.PathEscape(subject) + "/versions"
	check(t, k.server.call("POST", path, object{"schemaType": kind, "schema": schema}, &created))
	return created.ID
}

func topicPath(topic string) string { return "/topics/" + url.PathEscape(topic) }
