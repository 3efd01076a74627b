package record

import (
	"fmt"

	"github.com/kbroker/kbroker/internal/registry/serde"
)

// layout is how an export marks a key or value as decoded. The advice in errors depends on it.
type layout uint8

const (
	_ layout = iota // not decoded
	// These have the JSON in a field of its own, beside the bytes.
	ofCommand
	ofAPI
	// These have the JSON in place of the bytes, and a field with the schema ID.
	ofConsole
	ofKcat
)

// marker returns the name of the field that marks a part as decoded.
func (l layout) marker(part serde.Part) string {
	switch l {
	case ofAPI:
		if part == serde.Key {
			return "decodedKey"
		}
		return "decodedValue"
	case ofConsole:
		return part.String() + "SchemaId"
	case ofKcat:
		return part.String() + "_schema_id"
	default:
		return part.String() + "Decoded"
	}
}

// undecodeFilter returns a jq filter after which an import stores the decoded JSON of a part that has no bytes as text.
func (p Part) undecodeFilter(part serde.Part) string {
	marker := p.layout.marker(part)
	if p.layout == ofConsole || p.layout == ofKcat {
		return fmt.Sprintf("del(.%s)", marker)
	}
	member := "json"
	if p.layout == ofAPI && p.Partial != nil {
		member = "partial"
	}
	return fmt.Sprintf(".%s //= .%s.%s | del(.%[2]s)", part, marker, member)
}
