package jsonschema

import (
	"slices"
	"strconv"
)

type shapeKind uint8

const (
	shapeAnything shapeKind = iota
	shapeNothing
	// shapeTyped is one type, with the keywords that belong to it.
	shapeTyped
	shapeEnum
	// shapeConst is an enum of one value, but Confluent's registry treats a change between the two as a change of type.
	shapeConst
	shapeNot
	shapeAllOf
	shapeAnyOf
	shapeOneOf
	// shapeConditional represents if, then and else, regardless of their contents.
	shapeConditional
)

// shape is a schema in the form that is used for comparison. Each shape expresses a single constraint: a node with
// several constraints becomes an allOf of them, a list of types becomes an anyOf, and a $ref is replaced by its target.
type shape struct {
	kind shapeKind
	n    *node
	typ  jsonType
	enum map[string]bool
	// parts holds the operands of allOf, anyOf and oneOf.
	parts []part
}

// part is a node or a shape. A node is converted to a shape only when it is compared, so cycles need no handling here.
type part struct {
	n     *node
	shape *shape
	// path is the path from the root to this part.
	path []string
}

func (s *shape) isUnion() bool { return s.kind == shapeAnyOf || s.kind == shapeOneOf }

func (s *shape) String() string {
	if s.kind == shapeTyped {
		return s.typ.String()
	}
	return [...]string{"anything", "nothing", "", "enum", "const", "not", "allOf", "anyOf", "oneOf", "if"}[s.kind]
}

// shapes caches the shape of each node. A nil node stands for an absent schema, which allows any value.
type shapes map[*node]*shape

func (all shapes) ofPart(p part) *shape {
	if p.shape != nil {
		return p.shape
	}
	return all.of(p.n)
}

func (all shapes) of(n *node) *shape {
	var aliases []*node
	s := all[n]
	for s == nil { // this terminates, because the parser has broken all cycles of $refs
		aliases = append(aliases, n)
		switch constraints := constraintsOf(n); {
		case len(constraints) == 0:
			s = &shape{kind: shapeAnything, n: n}
		case len(constraints) > 1:
			s = &shape{kind: shapeAllOf, n: n, parts: constraints}
		case constraints[0].shape != nil:
			s = constraints[0].shape
		case n.ref == nil:
			s = &shape{kind: shapeAllOf, n: n, parts: constraints}
		default:
			n = n.ref
			s = all[n]
		}
	}
	for _, alias := range aliases {
		all[alias] = s
	}
	return s
}

// constraintsOf returns the separate constraints of a node.
func constraintsOf(n *node) (constraints []part) {
	if n == nil {
		return nil
	}
	add := func(s shape) {
		s.n = n
		constraints = append(constraints, part{shape: &s})
	}
	if n.never {
		add(shape{kind: shapeNothing})
	}
	if len(n.types) > 1 {
		union := shape{kind: shapeAnyOf}
		for _, t := range n.types {
			union.parts = append(union.parts, part{shape: &shape{kind: shapeTyped, n: n, typ: t}})
		}
		add(union)
	} else {
		for _, t := range n.impliedTypes() {
			add(shape{kind: shapeTyped, typ: t})
		}
	}
	for _, set := range n.enums {
		kind := shapeEnum
		if set.isConst {
			kind = shapeConst
		}
		add(shape{kind: kind, enum: set.values})
	}
	if n.not != nil {
		add(shape{kind: shapeNot})
	}
	if n.condition != nil || n.then != nil || n.otherwise != nil {
		add(shape{kind: shapeConditional})
	}
	if n.anyOf != nil {
		add(shape{kind: shapeAnyOf, parts: partsOf("anyOf", n.anyOf)})
	}
	if n.oneOf != nil {
		add(shape{kind: shapeOneOf, parts: partsOf("oneOf", n.oneOf)})
	}
	if n.ref != nil {
		constraints = append(constraints, part{n: n.ref})
	}
	return append(constraints, partsOf("allOf", n.allOf)...)
}

func partsOf(keyword string, nodes []*node) []part {
	parts := make([]part, len(nodes))
	for i, n := range nodes {
		parts[i] = part{n: n, path: []string{keyword, strconv.Itoa(i)}}
	}
	return parts
}

// impliedTypes returns the node's type or, if it has none, the types whose keywords it uses.
func (n *node) impliedTypes() (types []jsonType) {
	if len(n.types) > 0 {
		return n.types
	}
	has := [...]bool{typeNumber: n.multipleOf != nil, typeString: n.pattern != nil, typeArray: n.array != nil,
		typeObject: n.object != nil}
	for t, found := range has {
		if found || slices.ContainsFunc(n.bounds, func(b bound) bool { return b.of == jsonType(t) }) {
			types = append(types, jsonType(t))
		}
	}
	return types
}
