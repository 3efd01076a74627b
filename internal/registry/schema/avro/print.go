package avro

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/kbroker/kbroker/internal/registry/schema/internal/jsontree"
)

// maxPrintBytes bounds the output, which can be longer than the input because it expands short names to full names.
const maxPrintBytes = 64 << 20

// Normalized returns the canonical form with custom attributes and aliases sorted, and with float defaults normalized
// (1 becomes 1.0).
func (s *Schema) Normalized() string {
	text, _ := s.print(printer{sorted: true}) // cannot fail: the canonical form has about the same size
	return text
}

// Resolved returns the canonical form with the types of references inlined.
func (s *Schema) Resolved() (string, error) { return s.print(printer{resolve: true}) }

// Identity returns a text that is the same for schemas that differ only in the order of custom attributes and aliases,
// or in which of their types come from references.
func (s *Schema) Identity() string {
	text, err := s.print(printer{resolve: true, sorted: true})
	if err != nil {
		return s.Normalized()
	}
	return text
}

type printer struct {
	// If resolve is set, referenced types are inlined. If sorted is set, custom attributes and aliases are sorted.
	resolve, sorted bool
	// noDocs omits the docs of types and fields.
	noDocs bool
	// pending holds the types whose definitions still have to be printed; it is unused if all types are inlined. done
	// holds the types whose definitions have been printed.
	pending, done map[name]bool
	out           []byte
	err           error
}

func (s *Schema) print(p printer) (string, error) {
	p.pending, p.done = make(map[name]bool, len(s.defined)), map[name]bool{}
	for _, n := range s.defined {
		p.pending[n.name] = true
	}
	p.node(s.root, "", 0)
	return string(p.out), p.err
}

// definition prints what two definitions of a named type must agree in, which excludes their docs. It refers to all
// other types by name.
func definition(n *node) string {
	p := printer{sorted: true, noDocs: true, pending: map[name]bool{n.name: true}, done: map[name]bool{}}
	p.node(n, "", 0)
	return string(p.out)
}

// needsDefinition reports whether a named type is printed in full at this point, rather than by its name.
func (p *printer) needsDefinition(n *node) bool {
	return !p.done[n.name] && (p.resolve || p.pending[n.name])
}

func (p *printer) node(n *node, space string, depth int) {
	switch {
	case p.err != nil:
	case len(p.out) > maxPrintBytes:
		p.err = fmt.Errorf("the schema's canonical form is longer than %d bytes", maxPrintBytes)
	case n.kind.named() && !p.needsDefinition(n):
		p.out = jsontree.AppendString(p.out, n.name.within(space))
	case n.kind.primitive() && len(p.ownAttributes(n.source, n.reserves)) == 0:
		p.out = jsontree.AppendString(p.out, n.kind.String())
	case depth >= jsontree.MaxDepth:
		p.err = jsontree.ErrTooDeep
	case n.kind == kindUnion:
		p.out = append(p.out, '[')
		for _, branch := range n.branches {
			p.out = jsontree.Comma(p.out)
			p.node(branch, space, depth+1)
		}
		p.out = append(p.out, ']')
	default:
		p.object(n, space, depth+1)
	}
}

func (p *printer) object(n *node, space string, depth int) {
	p.out = append(p.out, '{')
	p.copyString(n.source, "type")
	if n.kind.named() {
		p.done[n.name] = true
		p.string("name", n.name.short)
		if n.name.space != space {
			p.string("namespace", n.name.space)
		}
		p.doc(n.source)
	}
	switch n.kind {
	case kindRecord:
		p.out = append(p.out, `,"fields":[`...)
		for _, f := range n.fields {
			p.field(f, n.name.space, depth+2)
		}
		p.out = append(p.out, ']')
	case kindEnum:
		p.strings("symbols", n.symbols)
		p.copyString(n.source, "default")
	case kindFixed:
		p.out = strconv.AppendInt(append(p.out, `,"size":`...), int64(n.size), 10)
	case kindArray:
		p.out = append(p.out, `,"items":`...)
		p.node(n.element, space, depth)
	case kindMap:
		p.out = append(p.out, `,"values":`...)
		p.node(n.element, space, depth)
	}
	p.attributes(n.source, n.reserves)
	if len(n.aliases) > 0 {
		aliases, names := make([]string, len(n.aliases)), n.aliases
		if p.sorted {
			names = slices.SortedFunc(slices.Values(names), func(a, b name) int { return cmp.Compare(a.String(), b.String()) })
		}
		for i, alias := range names {
			aliases[i] = alias.within(n.name.space)
			if alias.space == "" && n.name.space != "" {
				aliases[i] = "." + alias.short
			}
		}
		p.strings("aliases", aliases)
	}
	p.out = append(p.out, '}')
}

func (p *printer) field(f *field, space string, depth int) {
	p.out = append(jsontree.Comma(p.out), '{')
	p.string("name", f.name)
	p.out = append(p.out, `,"type":`...)
	p.node(f.typ, space, depth)
	p.doc(f.source)
	if f.defaultValue != nil {
		form := jsontree.Form{Sorted: p.sorted, Number: javaNumber}
		if p.sorted && (f.typ.kind == kindFloat || f.typ.kind == kindDouble) {
			form.Number = javaDouble
		}
		p.out = form.Append(append(p.out, `,"default":`...), f.defaultValue)
	}
	if f.order != "" {
		p.string("order", f.order)
	}
	if aliases := f.aliases; len(aliases) > 0 {
		if p.sorted {
			aliases = slices.Sorted(slices.Values(aliases))
		}
		p.strings("aliases", aliases)
	}
	p.attributes(f.source, fieldReserves)
	p.out = append(p.out, '}')
}

// within returns the name as it is written inside a namespace.
func (n name) within(space string) string {
	if _, keyword := kindOf(n.short); n.space == space && !keyword {
		return n.short
	}
	return n.String()
}

// reserves reports whether a JSON key is a reserved attribute of at least one Avro type. Java omits such a key even
// from types in which it has no meaning.
func (n *node) reserves(key string) bool {
	switch key {
	case "type", "name", "namespace", "doc", "aliases", "fields", "symbols", "size", "items", "values":
		return true
	}
	return key == "default" && n.kind == kindEnum
}

func fieldReserves(key string) bool {
	switch key {
	case "name", "type", "doc", "default", "order", "aliases":
		return true
	}
	return false
}

func (p *printer) ownAttributes(source *jsontree.Value, reserved func(string) bool) []string {
	if source == nil {
		return nil
	}
	keys := slices.DeleteFunc(slices.Clone(source.Keys), reserved)
	if p.sorted {
		// Confluent's normalized form starts with the attributes of the logical type.
		var first []string
		if logical, _ := source.GetString("logicalType"); logical == "decimal" {
			first = []string{"scale", "precision", "logicalType"}
		} else if slices.Contains(logicalNames[1:], logical) {
			first = []string{"logicalType"}
		}
		slices.SortFunc(keys, func(a, b string) int {
			return cmp.Or(slices.Index(first, b)-slices.Index(first, a), cmp.Compare(a, b))
		})
	}
	return keys
}

func (p *printer) attributes(source *jsontree.Value, reserved func(string) bool) {
	for _, key := range p.ownAttributes(source, reserved) {
		p.out = jsontree.Form{Sorted: p.sorted, Number: javaNumber}.Append(jsontree.AppendKey(p.out, key), source.Get(key))
	}
}

func (p *printer) string(key, s string) {
	p.out = jsontree.AppendString(jsontree.AppendKey(p.out, key), s)
}

func (p *printer) copyString(source *jsontree.Value, key string) {
	if s, ok := source.GetString(key); ok {
		p.string(key, s)
	}
}

func (p *printer) doc(source *jsontree.Value) {
	if !p.noDocs {
		p.copyString(source, "doc")
	}
}

func (p *printer) strings(key string, all []string) {
	p.out = append(jsontree.AppendKey(p.out, key), '[')
	for _, s := range all {
		p.out = jsontree.AppendString(jsontree.Comma(p.out), s)
	}
	p.out = append(p.out, ']')
}

// javaNumber returns a number as Java prints it: integers are kept, and other numbers become doubles.
func javaNumber(literal string) string {
	if literal == "-0" {
		return "0"
	}
	if (&jsontree.Value{Kind: jsontree.Number, Text: literal}).IsInteger() {
		return literal
	}
	return javaDouble(literal)
}

func javaDouble(literal string) string {
	f, _ := strconv.ParseFloat(literal, 64) // out of range gives infinity, as in Java
	return jsontree.JavaFloat(f, 64)
}
