package avro

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/internal/base/jsontext"
	"github.com/kbroker/kbroker/internal/registry/schema/internal/jsontree"
)

const (
	// maxNameBytes is the maximum length of a full name. The limit is needed because a namespace is written only once, but
	// is repeated in every full name inside it.
	maxNameBytes = 4096
	// maxAllNamesBytes bounds the total length of a schema's full names.
	maxAllNamesBytes = 16 << 20
	// maxDefaultSteps limits the work of validating all default values, which may try each branch of each union.
	maxDefaultSteps = 10_000_000
)

// Parse parses a schema. The others argument holds the schema's direct and indirect references, whose named types it
// may use.
func Parse(text string, others []*Schema) (*Schema, error) { return parse(text, others, true) }

// ParseStored is Parse without the checks of names and defaults, which older registries did not perform.
func ParseStored(text string, others []*Schema) (*Schema, error) { return parse(text, others, false) }

type parser struct {
	strict bool
	types  map[name]*node
	// defined lists the types that the text defines. redefined lists those that it defines more than once.
	defined, redefined []*node
	// forwardRefs lists the names that were used before their definition.
	forwardRefs []*node
	// unions lists the union types, which can be validated only after all names are defined.
	unions       []*node
	defaultSteps int
	namesBytes   int
}

func parse(text string, others []*Schema, strict bool) (*Schema, error) {
	tree, err := jsontree.Parse(jsontext.WithoutComments(text))
	if err != nil {
		return nil, err
	}
	p := parser{strict: strict, types: map[name]*node{}}
	for _, other := range others {
		for _, n := range other.defined {
			if p.types[n.name] == nil {
				p.types[n.name] = n
			} else {
				p.redefined = append(p.redefined, n)
			}
		}
	}
	root, err := p.node(tree, "")
	if err != nil {
		return nil, err
	}
	if err := p.finish(); err != nil {
		return nil, err
	}
	s := &Schema{root: root, defined: p.defined}
	s.canonical, err = s.print(printer{})
	return s, err
}

func (p *parser) node(v *jsontree.Value, space string) (*node, error) {
	switch v.Kind {
	case jsontree.String:
		return p.resolveName(v.Text, space)
	case jsontree.Array:
		n := &node{kind: kindUnion}
		for _, item := range v.Items {
			branch, err := p.node(item, space)
			if err != nil {
				return nil, err
			}
			n.branches = append(n.branches, branch)
		}
		p.unions = append(p.unions, n)
		return n, nil
	case jsontree.Object:
		return p.object(v, space)
	}
	return nil, fmt.Errorf("%s is not a type: an Avro type must be a string, an object or an array", jsontree.Describe(v))
}

// resolveName returns the type that a name refers to. If that type is not defined yet, it returns a placeholder that
// the definition fills in later.
func (p *parser) resolveName(written, space string) (*node, error) {
	if k, ok := kindOf(written); ok && k.primitive() {
		return &node{kind: k}, nil
	}
	full := nameIn(space, written)
	if n := p.types[full]; n != nil {
		return n, nil
	}
	if n := p.types[name{"", written}]; n != nil && n.kind != kindUndefined {
		return n, nil
	}
	if err := p.checkNameLength(full); err != nil {
		return nil, err
	}
	n := &node{kind: kindUndefined, name: full, fullName: full.String()}
	p.types[full] = n
	p.forwardRefs = append(p.forwardRefs, n)
	return n, nil
}

// checkNameLength checks a new name against the limits on name length.
func (p *parser) checkNameLength(n name) error {
	length := len(n.space) + len(n.short)
	if length > maxNameBytes {
		return fmt.Errorf("the name %q is longer than %d bytes", jsontree.Excerpt(n.String()), maxNameBytes)
	}
	p.namesBytes += length
	if p.namesBytes > maxAllNamesBytes {
		return fmt.Errorf("the names in the schema, including their namespaces, exceed %d bytes in total", maxAllNamesBytes)
	}
	return nil
}

func (p *parser) object(v *jsontree.Value, space string) (*node, error) {
	typeName, ok := v.GetString("type")
	if !ok {
		return nil, errors.New(`a JSON object that defines an Avro type needs a "type" whose value is a string`)
	}
	k, ok := kindOf(typeName)
	if typeName == "error" {
		k = kindRecord
	} else if !ok || k == kindUnion {
		return p.resolveName(typeName, space)
	}
	if k.named() {
		return p.define(k, v, space)
	}
	n := &node{kind: k, source: v}
	if k.primitive() {
		n.findLogicalType()
		return n, nil
	}
	key := "items"
	if k == kindMap {
		key = "values"
	}
	if v.Get(key) == nil {
		return nil, fmt.Errorf("the type %s needs %q as an attribute", k, key)
	}
	var err error
	n.element, err = p.node(v.Get(key), space)
	return n, err
}

func (p *parser) define(k kind, v *jsontree.Value, space string) (*node, error) {
	written, ok := v.GetString("name")
	if !ok {
		return nil, fmt.Errorf(`the type %s needs a "name"`, k)
	}
	if own, ok := v.GetString("namespace"); ok {
		space = own
	}
	full := nameIn(space, written)
	if err := p.checkName(full); err != nil {
		return nil, err
	}
	if primitive, ok := kindOf(full.short); ok && primitive.primitive() && full.space == "" {
		return nil, fmt.Errorf("a %s cannot have the name of the primitive type %s", k, primitive)
	}
	first := p.types[full]
	n := first
	switch {
	case first == nil:
		n = new(node)
		first, p.types[full] = n, n
		fallthrough
	case first.kind == kindUndefined:
		p.defined = append(p.defined, n)
	default:
		n = new(node)
		p.redefined = append(p.redefined, n)
	}
	*n = node{kind: k, source: v, name: full, fullName: full.String()}
	aliases, err := aliasesOf(v)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", full, err)
	}
	for _, alias := range aliases {
		a := nameIn(full.space, alias)
		if err := p.checkNameLength(a); err != nil {
			return nil, err
		}
		n.aliases = append(n.aliases, a)
	}
	n.aliases = unique(n.aliases)
	switch k {
	case kindRecord:
		err = p.fields(n)
	case kindEnum:
		err = p.symbols(n)
	default:
		err = n.readSize()
	}
	return first, err
}

func (p *parser) checkName(n name) error {
	if err := p.checkNameLength(n); err != nil {
		return err
	}
	if n.space != "" {
		for part := range strings.SplitSeq(n.space, ".") {
			if err := p.checkIdentifier(part); err != nil {
				return fmt.Errorf("namespace %q: %w", jsontree.Excerpt(n.space), err)
			}
		}
	}
	return p.checkIdentifier(n.short)
}

func (p *parser) checkIdentifier(s string) error {
	valid := s != "" && len(s) <= maxNameBytes
	for i := 0; i < len(s) && valid && p.strict; i++ {
		c := s[i]
		isLetter := (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z')
		isDigit := c >= '0' && c <= '9'
		valid = c == '_' || isLetter || (isDigit && i > 0)
	}
	if !valid {
		return fmt.Errorf("%q is not a valid name: it must match [A-Za-z_][A-Za-z0-9_]* and have at most %d bytes",
			jsontree.Excerpt(s), maxNameBytes)
	}
	return nil
}

func aliasesOf(v *jsontree.Value) ([]string, error) {
	if v.Get("aliases") == nil {
		return nil, nil
	}
	aliases, ok := stringsOf(v.Get("aliases"))
	if !ok {
		return nil, errors.New(`"aliases" must be an array of names`)
	}
	return unique(aliases), nil
}

func stringsOf(v *jsontree.Value) ([]string, bool) {
	if !v.Is(jsontree.Array) {
		return nil, false
	}
	all := make([]string, len(v.Items))
	for i, item := range v.Items {
		if item.Kind != jsontree.String {
			return nil, false
		}
		all[i] = item.Text
	}
	return all, true
}

// unique removes duplicates and keeps the order.
func unique[T comparable](all []T) []T {
	seen := map[T]bool{}
	return slices.DeleteFunc(all, func(item T) bool {
		repeated := seen[item]
		seen[item] = true
		return repeated
	})
}

func (p *parser) fields(n *node) error {
	list := n.source.Get("fields")
	if !list.Is(jsontree.Array) {
		return fmt.Errorf(`the record %s needs an array of "fields"`, n.name)
	}
	n.position = make(map[string]int, len(list.Items))
	for i, v := range list.Items {
		f := &field{source: v, defaultValue: v.Get("default")}
		var ok bool
		if f.name, ok = v.GetString("name"); !ok {
			return fmt.Errorf(`field %d of the record %s needs a "name"`, i+1, n.name)
		}
		if err := p.attributes(f); err != nil {
			return fmt.Errorf("field %s.%s: %w", n.name, jsontree.Excerpt(f.name), err)
		}
		if _, twice := n.position[f.name]; twice {
			return fmt.Errorf("record %s has a duplicate field %s", n.name, f.name)
		}
		var err error
		if f.typ, err = p.node(v.Get("type"), n.name.space); err != nil {
			return err
		}
		// Java accepts a float's default in quotes, because NaN cannot be written otherwise.
		if (f.typ.kind == kindFloat || f.typ.kind == kindDouble) && f.defaultValue.Is(jsontree.String) {
			if x, err := strconv.ParseFloat(f.defaultValue.Text, 64); err == nil {
				f.defaultValue, _ = jsontree.Parse(jsontree.JavaFloat(x, 64))
			}
		}
		n.position[f.name] = i
		n.fields = append(n.fields, f)
	}
	return nil
}

// attributes validates and reads a field's attributes other than its type and default.
func (p *parser) attributes(f *field) (err error) {
	if err := p.checkIdentifier(f.name); err != nil {
		return err
	}
	if f.source.Get("type") == nil {
		return errors.New(`the field needs a "type"`)
	}
	if order := f.source.Get("order"); order != nil {
		switch lower := strings.ToLower(order.Text); lower {
		case "ascending":
		case "descending", "ignore":
			f.order = lower
		default:
			return fmt.Errorf("%s is not a sort order: it must be ascending, descending or ignore", jsontree.Describe(order))
		}
	}
	f.aliases, err = aliasesOf(f.source)
	return err
}

func (p *parser) symbols(n *node) error {
	var ok bool
	if n.symbols, ok = stringsOf(n.source.Get("symbols")); !ok {
		return fmt.Errorf(`the enum %s needs a "symbols" attribute that is an array of names`, n.name)
	}
	n.position = make(map[string]int, len(n.symbols))
	for i, symbol := range n.symbols {
		if err := p.checkIdentifier(symbol); err != nil {
			return fmt.Errorf("enum %s: %w", n.name, err)
		}
		if _, twice := n.position[symbol]; twice {
			return fmt.Errorf("enum %s has a duplicate symbol %s", n.name, symbol)
		}
		n.position[symbol] = i
	}
	if symbol, ok := n.defaultSymbol(); ok && p.strict {
		if _, known := n.position[symbol]; !known {
			return fmt.Errorf("the default %q of the enum %s is not one of its symbols", jsontree.Excerpt(symbol), n.name)
		}
	}
	return nil
}

func (n *node) readSize() error {
	size, ok := smallNumber(n.source.Get("size"))
	if !ok {
		return fmt.Errorf(`the fixed type %s needs a "size" from 0 to %d`, n.name, math.MaxInt32)
	}
	n.size = size
	n.findLogicalType()
	return nil
}

// smallNumber returns v if it is an integer from 0 to Avro's largest int.
func smallNumber(v *jsontree.Value) (int, bool) {
	if !v.IsInteger() {
		return 0, false
	}
	n, err := strconv.ParseInt(v.Text, 10, 32)
	return int(n), err == nil && n >= 0
}

// finish runs the checks that need all definitions.
func (p *parser) finish() error {
	for _, n := range p.forwardRefs {
		if n.kind == kindUndefined {
			return fmt.Errorf("the type %q is defined neither in the schema nor in a reference",
				jsontree.Excerpt(n.fullName))
		}
	}
	for _, union := range p.unions {
		union.position = make(map[string]int, len(union.branches))
		for i, branch := range union.branches {
			if branch.kind == kindUnion {
				return errors.New("a union cannot directly contain another union")
			}
			if _, twice := union.position[branch.label()]; twice {
				return fmt.Errorf("a union has a duplicate branch %s", branch.label())
			}
			union.position[branch.label()] = i
			union.countJSONKinds(branch)
		}
	}
	first := map[name]string{}
	for _, n := range p.redefined {
		if first[n.name] == "" {
			first[n.name] = definition(p.types[n.name])
		}
		if definition(n) != first[n.name] {
			return fmt.Errorf("type %s has two conflicting definitions", n.name)
		}
	}
	if !p.strict {
		return nil
	}
	for _, n := range p.defined {
		for _, f := range n.fields {
			if f.defaultValue == nil || p.isValidDefault(f.typ, f.defaultValue, 0) {
				continue
			}
			if p.defaultSteps > maxDefaultSteps {
				return fmt.Errorf("the default of the field %s.%s is too complex to check: the limits are %d steps and %d levels "+
					"of nesting",
					n.name, f.name, maxDefaultSteps, jsontree.MaxDepth)
			}
			return fmt.Errorf("the default of the field %s.%s, %s, does not match the field's type %s",
				n.name, f.name, jsontree.Describe(f.defaultValue), f.typ.describe())
		}
	}
	return nil
}

// isValidDefault reports whether Java accepts v as a default for the type. It does not check the content of strings.
func (p *parser) isValidDefault(n *node, v *jsontree.Value, depth int) bool {
	p.defaultSteps++
	if depth > jsontree.MaxDepth {
		p.defaultSteps += maxDefaultSteps
	}
	if v == nil || p.defaultSteps > maxDefaultSteps {
		return false
	}
	allFit := func() bool {
		return !slices.ContainsFunc(v.Items, func(item *jsontree.Value) bool {
			return !p.isValidDefault(n.element, item, depth+1)
		})
	}
	switch n.kind {
	case kindNull:
		return v.Kind == jsontree.Null
	case kindBoolean:
		return v.Kind == jsontree.Bool
	case kindInt, kindLong:
		_, err := strconv.ParseInt(v.Text, 10, n.bits())
		return v.Kind == jsontree.Number && err == nil
	case kindFloat, kindDouble:
		_, special := specialFloat(v)
		return v.Kind == jsontree.Number || special
	case kindArray:
		return v.Kind == jsontree.Array && allFit()
	case kindMap:
		return v.Kind == jsontree.Object && allFit()
	case kindUnion:
		return slices.ContainsFunc(n.branches, func(branch *node) bool { return p.isValidDefault(branch, v, depth) })
	case kindRecord:
		return v.Kind == jsontree.Object && !slices.ContainsFunc(n.fields, func(f *field) bool {
			given := v.Get(f.name)
			if given == nil {
				given = f.defaultValue
			}
			return !p.isValidDefault(f.typ, given, depth+1)
		})
	}
	return v.Kind == jsontree.String
}

// bits returns the size of a numeric type, in bits.
func (n *node) bits() int {
	if n.kind == kindInt || n.kind == kindFloat {
		return 32
	}
	return 64
}

// describedBranches is how many of a union's branches an error message lists.
const describedBranches = 8

// describe names the type for an error message.
func (n *node) describe() string {
	if n.logical != logicalNone {
		return fmt.Sprintf("%s (%s)", n.label(), logicalNames[n.logical])
	}
	if n.kind != kindUnion {
		return n.label()
	}
	var labels []string
	for _, branch := range n.branches[:min(len(n.branches), describedBranches)] {
		labels = append(labels, branch.describe())
	}
	if len(n.branches) > describedBranches {
		labels = append(labels, "...")
	}
	return "[" + strings.Join(labels, ", ") + "]"
}
