// Package schema is the registry's view of the three schema languages: Avro, Protobuf and JSON Schema. It parses a
// schema with its references, prints it as Confluent's registry does, says why one schema can't read the records of
// another, and converts records to JSON and back.
//
// Nothing here does I/O: an import or a $ref is found among the references that the caller hands in, or nowhere. A
// Schema never changes and is safe for concurrent use. Every function ends within a named bound, whatever it is given.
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

const (
	// MaxBytes is the length of one schema's text.
	MaxBytes = 4 << 20
	// MaxReferences is how many schemas one may refer to, directly or through others.
	MaxReferences = 2000
	// MaxTotalBytes is the length of a schema together with all that it refers to.
	MaxTotalBytes = 32 << 20
)

// byteOrderMark is what some editors begin a file with.
const byteOrderMark = "\uFEFF"

// ErrTooLarge is in the errors for schemas beyond MaxBytes, MaxReferences or MaxTotalBytes.
var ErrTooLarge = errors.New("the schema is too large")

// Reference is a schema that another one uses.
type Reference struct {
	// Name is the type's full name in Avro, the import's path in Protobuf, and the $ref in JSON Schema.
	Name   string
	Schema *Schema
}

// language is what all three kinds of parsed schemas can do.
type language interface {
	Canonical() string
	Normalized() string
}

// Schema is a valid schema with all that it refers to.
type Schema struct {
	typ        Type
	refs       []Reference
	parsed     language
	normalized func() string
	// referredBytes is the length of all that it refers to.
	referredBytes int
}

// Parse reads a schema that somebody wants to register. An empty type means Avro. A Protobuf schema is the text of a
// .proto file, or a FileDescriptorProto in base64. refs are its direct references; theirs are followed.
func Parse(t Type, text string, refs []Reference) (*Schema, error) { return parse(t, text, refs, true) }

// ParseStored reads a schema that a registry has accepted. It leaves out the checks that older registries didn't make,
// such as whether an Avro default fits its field, so that their records can still be read.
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
	if n := len(s.Canonical()); n > MaxBytes { // the print is what is stored, and must parse again
		return nil, fmt.Errorf("%w: its canonical form has %d bytes, and the limit is %d", ErrTooLarge, n, MaxBytes)
	}
	s.normalized = sync.OnceValue(s.parsed.Normalized)
	return s, nil
}

// closure returns refs and all that they refer to, the nearest first. A schema that several refer to comes once, even
// if it was parsed for each of them.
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
			if bytes += len(k.text); bytes > MaxTotalBytes {
				return nil, fmt.Errorf("%w: with its references it has more than %d bytes", ErrTooLarge, MaxTotalBytes)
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

// byName returns the references by their names. Of two with one name, the nearer one counts.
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

// TotalBytes returns the length of the schema and of all that it refers to: a measure of the memory that it holds.
func (s *Schema) TotalBytes() int { return len(s.Canonical()) + s.referredBytes }

// Canonical returns the print that a registry stores and serves. Parsing it gives the same print again.
func (s *Schema) Canonical() string { return s.parsed.Canonical() }

// Normalized returns the print for normalize=true. Parsing it gives a schema with this as both its prints.
func (s *Schema) Normalized() string { return s.normalized() }

// Identity returns a text that is equal for schemas that count as one within a subject. For Avro the order of own
// attributes doesn't matter, nor whether a type is referred to or put in. For the others it is the canonical print.
func (s *Schema) Identity() string {
	if a, ok := s.parsed.(*avro.Schema); ok {
		return a.Identity()
	}
	return s.Canonical()
}

// Format returns the print that the API's parameter "format" names, in any case: "resolved" for Avro, "serialized" and
// "ignore_extensions" for Protobuf. Any other name gives the canonical print.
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
