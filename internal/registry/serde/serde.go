// Package serde converts keys and values between JSON and the wire format of Confluent's serializers.
//
// In that format, a key or value consists of the magic byte 0, a 4-byte big-endian schema ID, and the payload. For
// Protobuf, the payload is preceded by the message indexes, which locate the message in its file: a count followed by
// that many indexes, all as zigzag varints, or the single byte 0 for the first message. Alternatively, the value holds
// only the payload, and the header __value_schema_id (__key_schema_id for a key) holds the magic byte 1, the 16-byte
// schema GUID, and the message indexes.
package serde

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/kbroker/kbroker/internal/registry/schema"
)

// ErrNotFound is wrapped in a Source's error if the registry has no such schema or subject.
var ErrNotFound = errors.New("not found in the registry")

// ErrNoSchema is returned by Decode for a key or value that has no schema ID, such as plain text, raw bytes or nil.
var ErrNoSchema = errors.New("the data has no schema ID")

// Registered is a schema in a registry.
type Registered struct {
	// ID is 0 if the schema was found by its GUID and the registry did not return an ID.
	ID int
	// GUID is a UUID in its usual form, or empty if the registry has none.
	GUID   string
	Schema *schema.Schema
}

// Source looks up schemas in a registry. Its methods may be called concurrently.
type Source interface {
	// SchemaByID returns a schema even if it was soft-deleted. subject is optional. It only selects which
	// schema registry context (namespace) is searched first.
	SchemaByID(ctx context.Context, id int, subject string) (Registered, error)
	// SchemaByGUID expects a lowercase UUID with hyphens.
	SchemaByGUID(ctx context.Context, guid string) (Registered, error)
	// LatestSchema returns the latest version of a subject.
	LatestSchema(ctx context.Context, subject string) (Registered, error)
}

// Part is a record's key or its value.
type Part uint8

// The parts of a record.
const (
	Value Part = iota
	Key
)

func (p Part) String() string {
	if p == Key {
		return "key"
	}
	return "value"
}

// Subject returns the subject that serializers use by default for this part of a topic's records.
func (p Part) Subject(topic string) string { return topic + "-" + p.String() }

// HeaderKey returns the name of the record header that can hold the schema ID or GUID for this part.
func (p Part) HeaderKey() string {
	if p == Key {
		return "__key_schema_id"
	}
	return "__value_schema_id"
}

// Header is a record's header. A kgo.RecordHeader can be converted to this type.
type Header struct {
	Key   string
	Value []byte
}

// Codec decodes and encodes with the schemas of one registry, and is safe for concurrent use. It caches schemas by ID.
// Restoring a broker's state can change what an ID means, so code inside a broker should create a Codec per request,
// which is cheap.
type Codec struct {
	source Source
	style  schema.Style
	cache  cache
}

// New returns a Codec that outputs JSON in the given style. It accepts input in either style.
func New(source Source, style schema.Style) *Codec { return &Codec{source: source, style: style} }

// Decoded is a key or value as JSON, with its schema.
type Decoded struct {
	// JSON is the decoded data, on a single line.
	JSON []byte
	ID   int
	GUID string
	Type schema.Type
	// Name is the full name of the Avro type or Protobuf message, or the JSON Schema's title. It may be empty.
	Name string
	// Placement is where the schema ID was found.
	Placement Placement
}

// Decode converts a record's key or value to JSON. topic may be empty. The error is ErrNoSchema if the data has no
// schema ID. Any other error is meant to be displayed next to the raw bytes; Decoded is then filled in as far as
// possible, including the JSON of the parts that could be read.
func (c *Codec) Decode(ctx context.Context, topic string, part Part, data []byte, headers []Header) (Decoded, error) {
	f, err := readFrame(part, data, headers)
	if err != nil {
		return Decoded{}, err
	}
	key := f.lookupIn(topic, part)
	d, s, err := c.identify(ctx, key)
	d.Placement = Envelope{f}.Placement()
	if err != nil {
		return d, err
	}
	indexes, payload, err := f.content(s)
	if err == nil {
		d.Name = s.Name(indexes)
		d.JSON, err = s.ToJSON(payload, indexes, c.style)
	}
	if err != nil {
		return d, fmt.Errorf("the data does not match %s: %w", key, err)
	}
	return d, nil
}

// lookupIn returns the query for the schema of a key or value in a topic, which may be empty.
func (f frame) lookupIn(topic string, part Part) lookup {
	key := lookup{id: f.id, guid: f.guid}
	if topic != "" && f.guid == "" {
		key.subject = part.Subject(topic)
	}
	return key
}

// identify returns a schema with its ID, GUID and type. After an error, Decoded has what the query has.
func (c *Codec) identify(ctx context.Context, key lookup) (Decoded, *schema.Schema, error) {
	found, err := c.find(ctx, key)
	if err != nil {
		return Decoded{ID: key.id, GUID: key.guid}, nil, err
	}
	d := Decoded{ID: cmp.Or(key.id, found.ID), GUID: cmp.Or(key.guid, found.GUID), Type: found.Schema.Type()}
	return d, found.Schema, nil
}

// Target selects the schema to encode with. If ID is not 0, the schema with that ID is used; otherwise, the latest
// version of Subject is used.
type Target struct {
	Subject string
	ID      int
	// Message is the name of a Protobuf message; empty means the first in its file.
	Message string
}

// Encoder encodes with one schema, and is safe for concurrent use.
type Encoder struct {
	Registered
	indexes []int
	style   schema.Style
	// hasMessage is set if the Target has named a Protobuf message.
	hasMessage bool
}

// Encoder looks up the target's schema and returns an Encoder for it. A subject's latest version is requested on every
// call, so reuse the Encoder for a series of records.
func (c *Codec) Encoder(ctx context.Context, t Target) (*Encoder, error) {
	var found Registered
	var err error
	if t.ID != 0 {
		found, err = c.find(ctx, lookup{id: t.ID, subject: t.Subject})
	} else if found, err = c.source.LatestSchema(ctx, t.Subject); err != nil {
		err = fmt.Errorf("subject %q: %w", t.Subject, err)
	}
	if err != nil {
		return nil, err
	}
	return newEncoder(found, t.Message, c.style)
}

// newEncoder returns an Encoder for a schema that the caller has found or registered.
func newEncoder(r Registered, message string, style schema.Style) (*Encoder, error) {
	indexes, err := r.Schema.Indexes(message)
	if err != nil {
		return nil, fmt.Errorf("schema %d: %w", r.ID, err)
	}
	return &Encoder{Registered: r, indexes: indexes, style: style, hasMessage: message != ""}, nil
}

// ForCopyOf returns the Encoder for JSON that was decoded from the Protobuf message with this full name. That is e if
// the name is empty, if the Target has named a message, or if the schema isn't Protobuf.
func (e *Encoder) ForCopyOf(message string) (*Encoder, error) {
	if message == "" || e.hasMessage || e.Schema.Type() != schema.Protobuf {
		return e, nil
	}
	indexes, err := e.Schema.Counterpart(message)
	if err != nil {
		return nil, err
	}
	return &Encoder{Registered: e.Registered, indexes: indexes, style: e.style}, nil
}

// Encode converts JSON of either style to a key or value that starts with the schema's ID.
func (e *Encoder) Encode(json []byte) ([]byte, error) {
	payload, err := e.Payload(json)
	if err != nil {
		return nil, err
	}
	data, _, err := e.Frame(payload, BeforePayload)
	return data, err
}

// Payload is like Encode, but writes no schema ID. The result is not nil, even if it is empty.
func (e *Encoder) Payload(json []byte) ([]byte, error) {
	data, err := e.Schema.FromJSON(json, e.indexes, e.style)
	if err != nil {
		if e.Schema.Type() == schema.Protobuf { // the user may have meant another message
			err = fmt.Errorf("as the message %s: %w", e.Schema.Name(e.indexes), err)
		}
		return nil, fmt.Errorf("the data does not match schema %d: %w", e.ID, err)
	}
	if data == nil {
		data = []byte{}
	}
	return data, nil
}
