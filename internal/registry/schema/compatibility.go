package schema

import (
	"fmt"

	"github.com/kbroker/kbroker/internal/registry/schema/avro"
	"github.com/kbroker/kbroker/internal/registry/schema/internal/verdict"
	"github.com/kbroker/kbroker/internal/registry/schema/jsonschema"
	"github.com/kbroker/kbroker/internal/registry/schema/protobuf"
)

// Policy selects how JSON Schemas are compared. The other languages ignore it.
type Policy uint8

const (
	// Strict assumes that existing records may contain any property that their schema doesn't forbid. Adding an optional
	// property can therefore be incompatible.
	Strict Policy = iota
	// Lenient assumes that records have only the properties that their schema names, so that optional properties can be
	// added and removed.
	Lenient
)

// Incompatibilities returns the reasons why reader cannot read all data written with writer, or nil if it can. Each
// reason has the form {errorType:'NAME', description:'...'}, with the error type that Confluent's registry uses.
// Schemas that are too complex to compare are incompatible, with the error type TOO_COMPLEX.
func Incompatibilities(reader, writer *Schema, p Policy) []string {
	return compare(reader, writer, p, &verdict.Report{Reader: "reader", Writer: "writer"})
}

// Backward is Incompatibilities(newer, older, p), with descriptions that refer to the new and the old schema.
func Backward(newer, older *Schema, p Policy) []string {
	return compare(newer, older, p, &verdict.Report{Reader: "new", Writer: "old"})
}

// Forward is Incompatibilities(older, newer, p), with descriptions that refer to the new and the old schema.
func Forward(newer, older *Schema, p Policy) []string {
	return compare(older, newer, p, &verdict.Report{Reader: "old", Writer: "new"})
}

func compare(reader, writer *Schema, p Policy, report *verdict.Report) []string {
	if reader.typ != writer.typ {
		return []string{fmt.Sprintf("Incompatible because of different schema type: the %s schema is %s, but the %s "+
			"schema is %s", report.Reader, reader.typ, report.Writer, writer.typ)}
	}
	switch r := reader.parsed.(type) {
	case *avro.Schema:
		avro.Compare(r, writer.parsed.(*avro.Schema), report)
	case *protobuf.Schema:
		protobuf.Compare(r, writer.parsed.(*protobuf.Schema), report)
	case *jsonschema.Schema:
		if p == Lenient {
			jsonschema.CompareLeniently(r, writer.parsed.(*jsonschema.Schema), report)
		} else {
			jsonschema.Compare(r, writer.parsed.(*jsonschema.Schema), report)
		}
	}
	return report.Reasons()
}
