package schema

import (
	"slices"
	"sync/atomic"
)

// Memo remembers the last successful result of its Parse, for a schema that is registered repeatedly. It is safe for
// concurrent use. A nil Memo remembers nothing.
type Memo struct{ last atomic.Pointer[parsedText] }

type parsedText struct {
	text   string
	schema *Schema
}

// Parse is like the function Parse.
func (m *Memo) Parse(t Type, text string, refs []Reference) (*Schema, error) {
	if m == nil {
		return Parse(t, text, refs)
	}
	if p := m.last.Load(); p != nil && p.schema.typ == t && p.text == text && sameReferences(t, p.schema.refs, refs) {
		return p.schema, nil
	}
	s, err := Parse(t, text, refs)
	if err == nil {
		m.last.Store(&parsedText{text, s})
	}
	return s, err
}

// sameReferences reports whether two lists have the same names and texts, also in their indirect references.
func sameReferences(t Type, a, b []Reference) bool {
	allOfA, errOfA := closure(t, a, 0)
	allOfB, errOfB := closure(t, b, 0)
	if errOfA != nil || errOfB != nil || len(a) != len(b) {
		return false
	}
	return slices.EqualFunc(allOfA, allOfB, func(x, y Reference) bool {
		return x.Name == y.Name && x.Schema.Canonical() == y.Schema.Canonical()
	})
}
