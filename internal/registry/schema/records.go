package schema

import (
	"bytes"

	"github.com/kbroker/kbroker/internal/registry/schema/avro"
	"github.com/kbroker/kbroker/internal/registry/schema/jsonschema"
	"github.com/kbroker/kbroker/internal/registry/schema/protobuf"
)

// Style selects the JSON representation of a record.
type Style uint8

const (
	// Readable is the human-readable style. For Avro, times are strings, decimals are numbers, and a union's value is
	// unwrapped unless that is ambiguous. For Protobuf, it is the JSON mapping with the field names of the .proto file,
	// including fields that have their default value.
	Readable Style = iota
	// Confluent is what Confluent's console tools print: the JSON encodings of Avro's and Protobuf's specifications.
	Confluent
)

func (s Style) avro() avro.Style {
	if s == Confluent {
		return avro.Standard
	}
	return avro.Readable
}

// ToJSON converts a record's data, without the schema ID prefix, to JSON on one line. indexes are the message indexes
// that locate a Protobuf message in its file; an empty list means the first message. They are ignored for Avro and JSON
// Schema.
//
// If part of the record cannot be decoded or violates the schema, ToJSON returns both an error and what it could read.
func (s *Schema) ToJSON(data []byte, indexes []int, style Style) ([]byte, error) {
	switch parsed := s.parsed.(type) {
	case *avro.Schema:
		return parsed.ToJSON(data, style.avro())
	case *protobuf.Schema:
		if style == Confluent {
			return parsed.ToJSON(data, indexes, protobuf.CamelCase)
		}
		return parsed.ToJSON(data, indexes, protobuf.Written)
	}
	return s.parsed.(*jsonschema.Schema).ToJSON(data)
}

// FromJSON is the inverse of ToJSON. In the Readable style, a value that cannot be stored exactly is rejected with an
// error that names its field. The Confluent style rounds floats as Confluent's tools do.
func (s *Schema) FromJSON(text []byte, indexes []int, style Style) ([]byte, error) {
	text = bytes.TrimPrefix(text, []byte(byteOrderMark))
	switch parsed := s.parsed.(type) {
	case *avro.Schema:
		return parsed.FromJSON(text, style.avro())
	case *protobuf.Schema:
		return parsed.FromJSON(text, indexes, style == Readable)
	}
	return s.parsed.(*jsonschema.Schema).FromJSON(text)
}

// Name returns the name of the schema's records: the full name of the Avro type or of the Protobuf message at the
// indexes, or the title of the JSON Schema. It may be empty.
func (s *Schema) Name(indexes []int) string {
	switch parsed := s.parsed.(type) {
	case *avro.Schema:
		return parsed.Name()
	case *protobuf.Schema:
		return parsed.Name(indexes)
	}
	return s.parsed.(*jsonschema.Schema).Title()
}

// Indexes returns the message indexes of the named Protobuf message. The name may omit the package. An empty name means
// the first message. For the other languages it returns nil.
func (s *Schema) Indexes(message string) ([]int, error) {
	if parsed, ok := s.parsed.(*protobuf.Schema); ok {
		return parsed.Indexes(message)
	}
	return nil, nil
}

// Counterpart returns the message indexes of the Protobuf message that stands for another schema's message, which is
// given by its full name. For the other languages it returns nil.
func (s *Schema) Counterpart(message string) ([]int, error) {
	if parsed, ok := s.parsed.(*protobuf.Schema); ok {
		return parsed.Counterpart(message)
	}
	return nil, nil
}

// Validate returns an error unless data, without the schema ID prefix, is a valid record of the schema.
func (s *Schema) Validate(data []byte, indexes []int) error {
	switch parsed := s.parsed.(type) {
	case *avro.Schema:
		return parsed.Validate(data)
	case *protobuf.Schema:
		return parsed.Validate(data, indexes)
	}
	_, err := s.ToJSON(data, indexes, Confluent)
	return err
}

// Protobuf returns the schema in its own language, or nil if it isn't a Protobuf schema.
func (s *Schema) Protobuf() *protobuf.Schema {
	parsed, _ := s.parsed.(*protobuf.Schema)
	return parsed
}
