// Package schema provides a common interface to the three schema languages: Avro, Protobuf and JSON Schema. It parses a
// schema with its references, prints it as Confluent's registry does, explains why one schema cannot read the records
// of another, and converts records to JSON and back.
//
// Nothing here does I/O: an import or a $ref is resolved only among the references that the caller passes. A Schema is
// immutable and is safe for concurrent use. Every function limits its running time and output size, whatever the input.
package schema

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/kbroker/kbroker/internal/registry/schema/avro"
	"github.com/kbroker/kbroker/internal/registry/schema/internal/jsontree"
	"github.com/kbroker/kbroker/internal/registry/schema/jsonschema"
	"github.com/kbroker/kbroker/internal/registry/schema/protobuf"
)

// Type is a schema language, by its name in the registry's API.
type Type string

// The schema languages.
const (
	Avro     Type = "AVRO"
	Protobuf Type = "PROTOBUF"
	JSON     Type = "JSON"
)

// Language returns the name of the language for people, or "" for an unknown type.
func (t Type) Language() string {
	return map[Type]string{Avro: "Avro", Protobuf: "Protobuf", JSON: "JSON Schema"}[t]
}

const (
	// MaxBytes bounds the text of one schema.
	MaxBytes = 4 << 20
	// MaxReferences bounds a schema's direct and indirect references.
	MaxReferences = 2000
	// MaxTotalBytes bounds the total length of a schema and its references.
	MaxTotalBytes = 32 << 20
)

// byteOrderMark is what some editors write at the start of a file.
const byteOrderMark = "\uFEFF"

// ErrTooLarge is wrapped in the errors for schemas beyond MaxBytes, MaxReferences or MaxTotalBytes.
var ErrTooLarge = errors.New("the schema is too large")

// Reference is a schema that another schema uses.
type Reference struct {
	// Name is the type's full name in Avro, the import's path in Protobuf, and the $ref in JSON Schema.
	Name   string
	Schema *Schema
}

// language is the interface that all three kinds of parsed schemas implement.
type language interface {
	Canonical() string
	Normalized() string
}

// Schema is a valid schema with its references.
type Schema struct {
	typ        Type
	refs       []Reference
	parsed     language
	normalized func() string
	// referredBytes is the total length of the schema's references.
	referredBytes int
}

// Parse parses a schema that is being registered. An empty type means Avro. A Protobuf schema is the text of a .proto
// file, or a FileDescriptorProto in base64. refs are its direct references; transitive references are resolved through
// them.
func Parse(t Type, text string, refs []Reference) (*Schema, error) { return parse(t, text, refs, true) }

// ParseStored parses a schema that a registry has accepted. It skips the checks that older registries did not perform,
// such as whether an Avro default matches its field, so that their records remain readable.
func ParseStored(t Type, text string, refs []Reference) (*Schema, error) {
	return parse(t, text, refs, false)
}

func parse(t Type, text string, refs []Reference, strict bool) (*Schema, error) {
	if t == "" {
		t = Avro
	}
	if len(text) > MaxBytes {
		return nil, fmt.Errorf("%w: it has %d bytes, and the limit is %d", ErrTooLarge, len(text), MaxBytes)
	}
	text = strings.TrimPrefix(text, byteOrderMark)
	if strings.TrimSpace(text) == "" {
		return nil, errors.New("the schema is empty")
	}
	all, err := closure(t, refs, len(text))
	if err != nil {
		return nil, err
	}
	s := &Schema{typ: t, refs: slices.Clone(refs)}
	for _, ref := range all {
		s.referredBytes += len(ref.Schema.Canonical())
	}
	switch t {
	case Avro:
		s.parsed, err = parseAvro(text, all, strict)
	case Protobuf:
		s.parsed, err = parseProtobuf(text, all, strict)
	case JSON:
		s.parsed, err = parseJSON(text, all, strict)
	default:
		err = fmt.Errorf("unknown schema type %q: it must be AVRO, PROTOBUF or JSON", jsontree.Excerpt(string(t)))
	}
	if err != nil {
		return nil, err
	}
	if n := len(s.Canonical()); n > MaxBytes { // the canonical form is what is stored, and must parse again
		return nil, fmt.Errorf("%w: its canonical form has %d bytes, and the limit is %d", ErrTooLarge, n, MaxBytes)
	}
	s.normalized = sync.OnceValue(s.parsed.Normalized)
	return s, nil
}

// closure returns refs and their transitive references, nearest first. A shared reference appears once, even if it was
// parsed separately for each referrer.
func closure(t Type, refs []Reference, bytes int) ([]Reference, error) {
	type key struct{ name, text string }
	var all []Reference
	visited, seen := map[Reference]bool{}, map[key]bool{}
	for next := 0; ; next++ {
		for _, ref := range refs {
			if visited[ref] {
				continue
			}
			visited[ref] = true
			if ref.Schema == nil {
				return nil, fmt.Errorf("the reference %q has no schema", jsontree.Excerpt(ref.Name))
			}
			if ref.Schema.typ != t {
				return nil, fmt.Errorf("the reference %q is of type %s, not %s", jsontree.Excerpt(ref.Name),
					ref.Schema.typ, jsontree.Excerpt(string(t)))
			}
			k := key{ref.Name, ref.Schema.Canonical()}
			if seen[k] {
				continue
			}
			seen[k] = true
			if all = append(all, ref); len(all) > MaxReferences {
				return nil, fmt.Errorf("%w: it refers to more than %d schemas", ErrTooLarge, MaxReferences)
			}
			bytes += len(k.text)
			if bytes > MaxTotalBytes {
				return nil, fmt.Errorf("%w: the schema and its references exceed %d bytes", ErrTooLarge, MaxTotalBytes)
			}
		}
		if next == len(all) {
			return all, nil
		}
		refs = all[next].Schema.refs
	}
}

func parseAvro(text string, refs []Reference, strict bool) (language, error) {
	others := make([]*avro.Schema, len(refs))
	for i, ref := range refs {
		others[i] = ref.Schema.parsed.(*avro.Schema)
	}
	if strict {
		return avro.Parse(text, others)
	}
	return avro.ParseStored(text, others)
}

// byName returns the references by their names. If two references have the same name, the more direct one wins.
func byName[T language](refs []Reference) map[string]T {
	all := make(map[string]T, len(refs))
	for _, ref := range slices.Backward(refs) {
		all[ref.Name] = ref.Schema.parsed.(T)
	}
	return all
}

func parseProtobuf(text string, refs []Reference, strict bool) (language, error) {
	if strict {
		return protobuf.Parse(text, byName[*protobuf.Schema](refs))
	}
	return protobuf.ParseStored(text, byName[*protobuf.Schema](refs))
}

func parseJSON(text string, refs []Reference, strict bool) (language, error) {
	if strict {
		return jsonschema.Parse(text, byName[*jsonschema.Schema](refs))
	}
	return jsonschema.ParseStored(text, byName[*jsonschema.Schema](refs))
}

// Type returns the schema's language.
func (s *Schema) Type() Type { return s.typ }

// TotalBytes returns the total length of the schema and its references, as a measure of its memory use.
func (s *Schema) TotalBytes() int { return len(s.Canonical()) + s.referredBytes }

// Canonical returns the form that a registry stores and serves. Canonicalization is idempotent.
func (s *Schema) Canonical() string { return s.parsed.Canonical() }

// Normalized returns the form that is used for normalize=true. If the result is parsed again, both its canonical and
// its normalized form are unchanged.
func (s *Schema) Normalized() string { return s.normalized() }

// Identity returns a text that is equal for schemas that count as the same within a subject. For Avro it ignores the
// order of custom attributes and whether a type is referenced or inlined. For the other languages it is the canonical
// form.
func (s *Schema) Identity() string {
	if a, ok := s.parsed.(*avro.Schema); ok {
		return a.Identity()
	}
	return s.Canonical()
}

// Format returns the form that the API's parameter "format" names, ignoring case: "resolved" for Avro, "serialized" and
// "ignore_extensions" for Protobuf. Any other name gives the canonical form.
func (s *Schema) Format(name string) (string, error) {
	switch parsed := s.parsed.(type) {
	case *avro.Schema:
		if strings.EqualFold(name, "resolved") {
			return parsed.Resolved()
		}
	case *protobuf.Schema:
		if strings.EqualFold(name, "serialized") {
			return parsed.Serialized()
		}
		if strings.EqualFold(name, "ignore_extensions") {
			return parsed.WithoutExtensions()
		}
	}
	return s.Canonical(), nil
}
