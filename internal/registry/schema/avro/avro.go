// Package avro parses Avro schemas, prints and compares them as Apache Avro's Java library does, and converts records
// between Avro's binary encoding and JSON. It does no I/O, and a Schema is immutable.
package avro

import (
	"strings"

	"github.com/kbroker/kbroker/internal/registry/schema/internal/jsontree"
)

// Schema is a parsed schema.
type Schema struct {
	root *node
	// defined lists the named types that this schema defines, excluding those of its references.
	defined   []*node
	canonical string
}

// Canonical returns the schema as the Java library prints it. Referenced types appear by name.
func (s *Schema) Canonical() string { return s.canonical }

// Name returns the full name of a record, enum or fixed type. For any other type, it returns the type name, such as
// "string".
func (s *Schema) Name() string { return s.root.label() }

type kind uint8

const (
	kindNull kind = iota
	kindBoolean
	kindInt
	kindLong
	kindFloat
	kindDouble
	kindBytes
	kindString
	kindRecord
	kindEnum
	kindFixed
	kindArray
	kindMap
	kindUnion
	// kindUndefined is a name that was used before its definition.
	kindUndefined
)

var kindNames = [...]string{"null", "boolean", "int", "long", "float", "double", "bytes", "string", "record", "enum",
	"fixed", "array", "map", "union", "undefined"}

func (k kind) String() string  { return kindNames[k] }
func (k kind) primitive() bool { return k <= kindString }
func (k kind) named() bool     { return (k >= kindRecord && k <= kindFixed) || k == kindUndefined }

func kindOf(name string) (kind, bool) {
	for k := kindNull; k <= kindUnion; k++ {
		if kindNames[k] == name {
			return k, true
		}
	}
	return 0, false
}

// name is the name of a record, enum or fixed.
type name struct{ space, short string }

// nameIn resolves a name within a namespace.
func nameIn(space, written string) name {
	if i := strings.LastIndexByte(written, '.'); i >= 0 {
		return name{written[:i], written[i+1:]}
	}
	return name{space, written}
}

func (n name) String() string {
	if n.space == "" {
		return n.short
	}
	return n.space + "." + n.short
}

// node is a type. All uses of a named type share one node, so nodes form cycles.
type node struct {
	kind kind
	// source is the JSON object that defined the type, with its doc and custom attributes. It is nil for a union and for a
	// type that is written as a plain string, such as "int".
	source *jsontree.Value

	name     name
	fullName string
	aliases  []name

	fields   []*field
	symbols  []string
	branches []*node
	// position maps a field name, symbol or branch label to its index.
	position map[string]int
	// element is the type of an array's items or a map's values.
	element *node
	// size is the length of a fixed type, in bytes.
	size int

	// logical is the logical type, if it is known and valid. precision and scale belong to a decimal.
	logical          logicalType
	precision, scale int
	// jsonKinds holds, for each JSON kind (string, number and so on), how many of a union's branches accept it.
	jsonKinds [jsontree.Object + 1]int
}

// label returns the name that identifies the type as a union branch in Avro's JSON encoding.
func (n *node) label() string {
	if n.kind.named() {
		return n.fullName
	}
	return n.kind.String()
}

// defaultSymbol returns the symbol that an enum uses for unknown symbols.
func (n *node) defaultSymbol() (string, bool) { return n.source.GetString("default") }

type field struct {
	name    string
	typ     *node
	aliases []string
	// order is the field's sort order. It is empty for the default, ascending.
	order string
	// defaultValue is the field's default, or nil.
	defaultValue *jsontree.Value
	source       *jsontree.Value
}
