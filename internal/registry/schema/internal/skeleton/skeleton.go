// Package skeleton writes the JSON of a skeleton: a record with a placeholder in each field, for a user to edit. The
// schema languages walk their types, and this package limits the depth, the size and the work.
package skeleton

import (
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/internal/registry/schema/internal/jsontree"
)

const (
	// maxDepth is how deeply objects and arrays nest. Those at the next level are empty.
	maxDepth = 8
	maxBytes = 64 << 10
	// maxSteps limits the number of fields that are visited, including those that are omitted.
	maxSteps = 100_000
)

// Build returns the JSON that write produces. If that is too large, it calls write again with a lower depth limit.
func Build(write func(*Writer)) ([]byte, error) {
	for depth := maxDepth; depth > 0; depth-- {
		w := &Writer{depth: depth}
		write(w)
		if w.Step() {
			return w.out, nil
		}
	}
	return nil, fmt.Errorf("the schema is too large for a skeleton, which has at most %d bytes", maxBytes)
}

// Writer collects a skeleton.
type Writer struct {
	out          []byte
	depth, steps int
	// enclosing holds the types of the objects and arrays that are being written.
	enclosing []any
}

// Step counts a unit of work, and reports whether the skeleton is still within its limits.
func (w *Writer) Step() bool {
	w.steps++
	return w.steps <= maxSteps && len(w.out) <= maxBytes
}

// Expands reports whether an object or array of this type would get its members here. It wouldn't at the depth limit,
// or inside a value of the same type.
func (w *Writer) Expands(typ any) bool {
	return len(w.enclosing) < w.depth && !slices.Contains(w.enclosing, typ)
}

// Object writes an object. It calls members if the type expands.
func (w *Writer) Object(typ any, members func()) { w.nest("{", "}", typ, members) }

// Array writes an array. It calls members if the type expands.
func (w *Writer) Array(typ any, members func()) { w.nest("[", "]", typ, members) }

func (w *Writer) nest(opening, closing string, typ any, members func()) {
	w.Literal(opening)
	if w.Expands(typ) {
		w.enclosing = append(w.enclosing, typ)
		members()
		w.enclosing = w.enclosing[:len(w.enclosing)-1]
	}
	w.out = append(w.out, closing...)
}

// Key starts a member of an object.
func (w *Writer) Key(name string) { w.out = jsontree.AppendKey(w.out, name) }

// Text writes a string.
func (w *Writer) Text(s string) { w.Literal(string(jsontree.AppendString(nil, s))) }

// Literal writes a value that is already JSON.
func (w *Writer) Literal(json string) {
	if len(w.out) > 0 && w.out[len(w.out)-1] != ':' {
		w.out = jsontree.Comma(w.out)
	}
	w.out = append(w.out, json...)
}
