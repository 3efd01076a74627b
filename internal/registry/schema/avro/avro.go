// Package avro reads Avro schemas, prints and compares them as Apache Avro's Java library does, and converts records
// between Avro's binary encoding and JSON. It does no I/O, and a Schema never changes.
package avro

import (
	"strings"

	"github.com/kbroker/kbroker/internal/registry/schema/internal/jsontree"
)

// Schema is a parsed schema.
type Schema struct {
	root *node
	// defined are the named types that this schema brings, without those of its references.
	defined   []*node
	canonical string
}

// Canonical returns Java's print, in which the types of references appear by name.
func (s *Schema) Canonical() string { return s.canonical }

// Name returns the full name of a record, enum or fixed, and otherwise the type, such as "string".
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
	// kindUndefined is a name that was used, and whose definition may still follow.
	kindUndefined
)

var kindNames = [...]string{"null", "boolean", "int", "long", "float", "double", "bytes", "string", "record", "enum",
	"fixed", "array", "map", "union", "undefined"}

func (k kind) String() string  { return kindNames[k] }
func (k kind) primitive() bool { return k <= kindString }
func (k kind) named() bool     { return k >= kindRecord && k <= kindFixed || k == kindUndefined }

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

// nameIn returns what a name means inside a namespace.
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

// node is a type. All uses of a named type share one node, so nodes form loops.
type node struct {
	kind kind
	// source is the object that defined the type, with its doc and own attributes; nil for a bare name or a union.
	source *jsontree.Value

	name     name
	fullName string
	aliases  []name

	fields   []*field
	symbols  []string
	branches []*node
	// position finds a field, a symbol or, by its label, a branch.
	position map[string]int
	// element is the type of an array's items or a map's values.
	element *node
	// size is the length of a fixed.
	size int

	// logical is the logical type, if it is known and fits; precision and scale belong to a decimal.
	logical          logicalType
	precision, scale int
	// looks counts a union's branches by what their values look like in JSON.
	looks [jsontree.Object + 1]int
}

// label is what Avro's JSON encoding calls the type in a union.
func (n *node) label() string {
	if n.kind.named() {
		return n.fullName
	}
	return n.kind.String()
}

// defaultSymbol returns what an enum reads in the place of a symbol that it lacks.
func (n *node) defaultSymbol() (string, bool) { return n.source.GetString("default") }

type field struct {
	name    string
	typ     *node
	aliases []string
	// order is empty for ascending.
	order string
	// fallback is the default value, or nil.
	fallback *jsontree.Value
	source   *jsontree.Value
}
