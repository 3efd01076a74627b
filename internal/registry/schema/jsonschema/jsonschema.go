// Package jsonschema parses JSON Schemas of the drafts 4, 6, 7, 2019-09 and 2020-12, prints and compares them as
// Confluent's registry does, and checks records against them. It does no I/O: a $ref is resolved within the schema and
// its references, and is never fetched from its URL. A Schema is immutable.
//
// A schema without $schema is treated as draft 7. "format" is not validated. Compatibility checks treat $dynamicRef and
// $recursiveRef like $ref. A record is rejected if a pattern cannot be evaluated within its time limit.
//
// The package uses no third-party JSON Schema library, because the libraries that support all drafts compile their
// meta-schemas at program startup, and none of them limits validation time.
package jsonschema

import (
	"net/url"

	"github.com/kbroker/kbroker/internal/registry/schema/internal/jsontree"
)

// Schema is a parsed schema.
type Schema struct {
	tree      *jsontree.Value
	root      *node
	canonical string
	// nodes holds the parsed form of each subschema in the tree.
	nodes map[*jsontree.Value]*node
	// named holds the subschemas that have a URI: the root, those with an $id, and anchors.
	named map[string]*node
	// references holds the schema's direct and indirect references, by name.
	references map[string]*Schema
}

// Canonical returns the schema as compact JSON.
func (s *Schema) Canonical() string { return s.canonical }

// Normalized returns the canonical form with the keys of all objects sorted.
func (s *Schema) Normalized() string { return jsontree.Form{Sorted: true}.Print(s.tree) }

// Title returns the title, or "".
func (s *Schema) Title() string {
	title, _ := s.tree.GetString("title")
	return title
}

type draft uint8

const (
	draft4 draft = iota
	draft6
	draft7
	draft2019
	draft2020
)

// jsonType is a value of the keyword "type": a jsontree.Kind, or integer.
type jsonType uint8

const (
	typeNumber  = jsonType(jsontree.Number)
	typeString  = jsonType(jsontree.String)
	typeArray   = jsonType(jsontree.Array)
	typeObject  = jsonType(jsontree.Object)
	typeInteger = typeObject + 1
)

func (t jsonType) String() string {
	if t == typeInteger {
		return "integer"
	}
	return jsontree.Kind(t).String()
}

// limit is a keyword that bounds a number, or the size of a string, an array or an object.
type limit struct {
	keyword string
	// reason is the prefix of the error type names for a limit that is added or narrowed.
	reason           string
	of               jsonType
	upper, exclusive bool
}

var limits = [...]limit{
	{"minimum", "MINIMUM", typeNumber, false, false},
	{"maximum", "MAXIMUM", typeNumber, true, false},
	{"exclusiveMinimum", "EXCLUSIVE_MINIMUM", typeNumber, false, true},
	{"exclusiveMaximum", "EXCLUSIVE_MAXIMUM", typeNumber, true, true},
	{"minLength", "MIN_LENGTH", typeString, false, false},
	{"maxLength", "MAX_LENGTH", typeString, true, false},
	{"minItems", "MIN_ITEMS", typeArray, false, false},
	{"maxItems", "MAX_ITEMS", typeArray, true, false},
	{"minProperties", "MIN_PROPERTIES", typeObject, false, false},
	{"maxProperties", "MAX_PROPERTIES", typeObject, true, false},
}

// bound is a limit with its value.
type bound struct {
	*limit
	value   jsontree.Decimal
	literal string
}

// beyond reports whether x is outside the bound.
func (b bound) beyond(x jsontree.Decimal) bool {
	order := x.Compare(b.value)
	if b.upper {
		return order > 0
	}
	return order < 0
}

// lexicalContext is what a subschema inherits from the schemas that enclose it.
type lexicalContext struct {
	document *Schema
	draft    draft
	// base is the URI against which $ref and $id are resolved.
	base     *url.URL
	resource *resource
	// owner is the innermost entry of "definitions" or "$defs" that contains the subschema, or nil.
	owner *jsontree.Value
}

// resource is a schema resource: a document, or a subschema with its own $id.
type resource struct {
	// dynamicAnchors holds the subschemas with a $dynamicAnchor, by name. If the resource's root has "$recursiveAnchor":
	// true, it is stored under the key recursiveAnchor.
	dynamicAnchors map[string]*node
}

// recursiveAnchor is the key for $recursiveAnchor in dynamicAnchors. It cannot collide with a valid $dynamicAnchor
// name.
const recursiveAnchor = "#"

// node is a schema or subschema, normalized to the latest draft. Nodes form cycles through ref.
type node struct {
	source *jsontree.Value
	lexicalContext
	// never is set for the boolean schema false.
	never bool
	ref   *node
	// dynamicAnchor names the anchor of a dynamic reference. If an outer resource declares the same anchor, that
	// declaration is used instead of the ref field.
	dynamicAnchor string

	types []jsonType
	// enums holds one set of values for "enum" and one for "const".
	enums      []valueSet
	bounds     []bound
	multipleOf *jsontree.Decimal
	pattern    *pattern

	// array and object are nil if the schema has no array keywords or no object keywords, respectively.
	array  *arrayRules
	object *objectRules

	allOf, anyOf, oneOf             []*node
	not, condition, then, otherwise *node
}

// valueSet holds the values that "enum" or "const" allows, represented by keyOf.
type valueSet struct {
	values  map[string]bool
	isConst bool
}

type arrayRules struct {
	// prefix holds one schema for each of the first items. rest is the schema for all remaining items.
	prefix                      []*node
	rest, contains, unevaluated *node
	minContains, maxContains    jsontree.Decimal
	hasMaxContains, unique      bool
}

type objectRules struct {
	// names holds the keys of the "properties" keyword, in the order in which they were written.
	names      []string
	properties map[string]*node
	patterns   []patternProperty
	required   []string

	additional, propertyNames, unevaluated *node
	dependencies                           []dependency
}

type patternProperty struct {
	pattern *pattern
	schema  *node
}

// dependency is a requirement that applies to an object if it has a certain property.
type dependency struct {
	property string
	required []string
	schema   *node
}

// keyOf returns a text that is the same for values that JSON Schema treats as equal.
func keyOf(v *jsontree.Value) string {
	return jsontree.Form{Sorted: true, Number: func(s string) string { return jsontree.DecimalOf(s).String() }}.Print(v)
}
