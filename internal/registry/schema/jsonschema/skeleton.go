package jsonschema

import (
	"cmp"

	"github.com/kbroker/kbroker/internal/registry/schema/internal/jsontree"
	"github.com/kbroker/kbroker/internal/registry/schema/internal/skeleton"
)

// Skeleton returns a record with a placeholder in each property. It follows $ref, and uses the keywords const, default,
// enum and type. It ignores bounds, patterns and combinations such as oneOf; a value without a known type is null.
func (s *Schema) Skeleton() ([]byte, error) {
	return skeleton.Build(func(w *skeleton.Writer) { s.root.target(w).writeSkeleton(w) })
}

// target follows references until a schema has properties of its own, or no reference.
func (n *node) target(w *skeleton.Writer) *node {
	for n.ref != nil && n.object == nil && w.Step() {
		n = n.ref
	}
	return n
}

// skeletonType returns the first type other than null that the schema names or implies.
func (n *node) skeletonType() jsonType {
	const typeNull = jsonType(jsontree.Null)
	for _, t := range n.types {
		if t != typeNull {
			return t
		}
	}
	switch {
	case len(n.types) > 0:
		return typeNull
	case n.object != nil:
		return typeObject
	case n.array != nil:
		return typeArray
	}
	return typeNull
}

// hasSkeleton is false if the schema allows no value, or for an object that would be written without its properties.
func (n *node) hasSkeleton(w *skeleton.Writer) bool {
	return !n.never && (n.skeletonType() != typeObject || w.Expands(n))
}

// suggestedValue returns a value that the schema itself names, or nil.
func (n *node) suggestedValue() *jsontree.Value {
	var fallback, first *jsontree.Value
	// The default of an object or array is usually empty, and doesn't show the structure.
	if v := n.source.Get("default"); !v.Is(jsontree.Null) && n.object == nil && n.array == nil {
		fallback = v
	}
	if list := n.source.Get("enum"); list.Is(jsontree.Array) && len(list.Items) > 0 {
		first = list.Items[0]
	}
	return cmp.Or(n.source.Get("const"), fallback, first)
}

func (n *node) writeSkeleton(w *skeleton.Writer) {
	if v := n.suggestedValue(); v != nil {
		w.Literal(jsontree.Form{}.Print(v))
		return
	}
	switch n.skeletonType() {
	case typeObject:
		w.Object(n, func() { n.writePropertySkeletons(w) })
	case typeArray:
		w.Array(n, func() { n.writeItemSkeletons(w) })
	case typeString:
		w.Text("")
	case typeNumber, typeInteger:
		w.Literal("0")
	case jsonType(jsontree.Bool):
		w.Literal("false")
	default:
		w.Literal("null")
	}
}

func (n *node) writePropertySkeletons(w *skeleton.Writer) {
	for i := 0; n.object != nil && i < len(n.object.names) && w.Step(); i++ {
		name := n.object.names[i]
		if property := n.object.properties[name].target(w); property.hasSkeleton(w) {
			w.Key(name)
			property.writeSkeleton(w)
		}
	}
}

// writeItemSkeletons writes the items of a tuple, or else one item.
func (n *node) writeItemSkeletons(w *skeleton.Writer) {
	if n.array == nil {
		return
	}
	items := n.array.prefix
	if len(items) == 0 && n.array.rest != nil {
		items = []*node{n.array.rest}
	}
	for _, item := range items {
		item = item.target(w)
		if !w.Step() || !item.hasSkeleton(w) {
			return
		}
		item.writeSkeleton(w)
	}
}
