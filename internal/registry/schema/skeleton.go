package schema

import (
	"github.com/kbroker/kbroker/internal/registry/schema/avro"
	"github.com/kbroker/kbroker/internal/registry/schema/jsonschema"
	"github.com/kbroker/kbroker/internal/registry/schema/protobuf"
)

// Skeleton returns a record with a placeholder in each field, as JSON in the Readable style, for a user to edit. Its
// depth is limited, and a recursive type appears once. message names a Protobuf message, as for Indexes.
//
// FromJSON accepts the skeleton, unless a required field lies beyond the depth limit, or a JSON Schema has constraints
// that the placeholders don't meet.
func (s *Schema) Skeleton(message string) ([]byte, error) {
	switch parsed := s.parsed.(type) {
	case *avro.Schema:
		return parsed.Skeleton()
	case *protobuf.Schema:
		return parsed.Skeleton(message)
	}
	return s.parsed.(*jsonschema.Schema).Skeleton()
}
