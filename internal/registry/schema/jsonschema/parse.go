package jsonschema

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/internal/registry/schema/internal/jsontree"
	"github.com/kbroker/kbroker/internal/registry/schema/internal/verdict"
)

// Parse parses a schema. references holds its direct and indirect references, by name.
func Parse(text string, references map[string]*Schema) (*Schema, error) {
	return parse(text, references, true)
}

// ParseStored is like Parse, but ignores keywords with invalid values. An unresolvable $ref matches any value, because
// Confluent's registry would have fetched it from its URL.
func ParseStored(text string, references map[string]*Schema) (*Schema, error) {
	return parse(text, references, false)
}

// maxSubschemas bounds the number of subschemas.
const maxSubschemas = 200_000

type parser struct {
	schema *Schema
	strict bool
	// unresolved are the nodes whose $ref is not resolved yet.
	unresolved []unresolved
	// byID indexes the subschemas of references by URI. It is built when a $ref does not match a reference's name.
	byID     map[string]*node
	patterns patternSet
	// uriBytes is the total length of the resolved URIs.
	uriBytes int
	// owner is the definition that is being parsed or resolved; nil outside of definitions.
	owner       *jsontree.Value
	definitions definitions
	// err is the first error. Nodes created after it stay empty.
	err error
}

func parse(text string, references map[string]*Schema, strict bool) (*Schema, error) {
	tree, err := jsontree.Parse(text)
	if err != nil {
		return nil, err
	}
	if tree.Kind != jsontree.Object && tree.Kind != jsontree.Bool {
		return nil, fmt.Errorf("%s is not a schema: a JSON Schema must be an object, true or false", jsontree.Describe(tree))
	}
	s := &Schema{tree: tree, canonical: jsontree.Form{}.Print(tree), references: references,
		nodes: map[*jsontree.Value]*node{}, named: map[string]*node{}}
	p := parser{schema: s, strict: strict, definitions: newDefinitions()}
	base := &url.URL{Scheme: ownScheme, Path: "/"}
	s.root = p.node(tree, lexicalContext{document: s, draft: draft7, base: base, resource: new(resource)}, nil)
	s.named[base.String()] = s.root
	p.resolveAll()
	if err := cmp.Or(p.err, p.definitions.firstErrorInUse()); err != nil {
		return nil, err
	}
	return s, nil
}

// failIfNew records an error that makes a schema invalid for registration, but is tolerated in a stored schema
// and in a definition that nothing uses.
func (p *parser) failIfNew(at *verdict.Path, format string, args ...any) {
	switch {
	case !p.strict:
	case p.owner == nil:
		p.fail(at, format, args...)
	case p.definitions.errors[p.owner] == nil:
		p.definitions.errors[p.owner] = func() error { return errorAt(at, format, args...) }
	}
}

func errorAt(at *verdict.Path, format string, args ...any) error {
	return fmt.Errorf("at #%s: %w", at, fmt.Errorf(format, args...))
}

// fail records an error that makes even a stored schema unusable.
func (p *parser) fail(at *verdict.Path, format string, args ...any) {
	if p.err == nil {
		p.err = errorAt(at, format, args...)
	}
}

func draftOf(uri string) (draft, bool) {
	_, rest, _ := strings.Cut(strings.TrimSuffix(uri, "#"), "://json-schema.org/")
	i := slices.Index([]string{"draft-04/schema", "draft-06/schema", "draft-07/schema", "draft/2019-09/schema",
		"draft/2020-12/schema"}, rest)
	return draft(i), i >= 0
}

func (p *parser) node(v *jsontree.Value, in lexicalContext, at *verdict.Path) *node {
	if n := p.schema.nodes[v]; n != nil {
		return n
	}
	n := &node{source: v, lexicalContext: in}
	if len(p.schema.nodes) >= maxSubschemas {
		p.fail(at, "the schema has more than %d subschemas", maxSubschemas)
	}
	if p.err != nil {
		return n
	}
	p.schema.nodes[v] = n
	outer := p.owner
	p.owner = in.owner
	defer func() { p.owner = outer }()
	if v.Kind != jsontree.Object {
		n.never = v.Kind == jsontree.Bool && !v.IsTrue()
		if v.Kind != jsontree.Bool {
			p.failIfNew(at, "%s is not a schema: a JSON Schema must be an object, true or false", jsontree.Describe(v))
		}
		return n
	}
	k := keywords{p, n, at}
	if uri := k.get("$schema", jsontree.String); uri != nil {
		if d, known := draftOf(uri.Text); known {
			n.draft = d
		}
	}
	// Up to draft 7, the siblings of a $ref are ignored. Definitions among them can still be referenced.
	onlyRef := n.draft <= draft7 && v.Get("$ref") != nil
	if !onlyRef || at == nil {
		k.identifiers()
	}
	for _, keyword := range [...]string{"definitions", "$defs"} {
		k.definitionsIn(keyword)
	}
	if !onlyRef {
		k.general()
		k.numbers()
		k.arrays()
		k.objects()
	}
	k.references()
	return n
}

// keywords reads the keywords of one node.
type keywords struct {
	*parser
	n  *node
	at *verdict.Path
}

// get returns a keyword's value if that value has the given JSON kind.
func (k keywords) get(keyword string, kind jsontree.Kind) *jsontree.Value {
	v := k.n.source.Get(keyword)
	if v != nil && v.Kind != kind {
		k.failIfNew(k.at.To(keyword), "%s is not of type %s", jsontree.Describe(v), kind)
		return nil
	}
	return v
}

// since reports whether the keyword is present and exists in the node's draft.
func (k keywords) since(d draft, keyword string) bool {
	return k.n.draft >= d && k.n.source.Get(keyword) != nil
}

func (k keywords) child(v *jsontree.Value, path ...string) *node {
	return k.node(v, k.n.lexicalContext, k.at.To(path...))
}

// schemaSince returns the subschema of a keyword that was introduced in draft d. It returns nil if the keyword is
// absent or the node's draft is older.
func (k keywords) schemaSince(d draft, keyword string) *node {
	if !k.since(d, keyword) {
		return nil
	}
	return k.child(k.n.source.Get(keyword), keyword)
}

func (k keywords) schemaList(keyword string) (all []*node) {
	if list := k.get(keyword, jsontree.Array); list != nil {
		all = make([]*node, len(list.Items))
		for i := 0; i < len(all) && k.err == nil; i++ {
			all[i] = k.child(list.Items[i], keyword, strconv.Itoa(i))
		}
	}
	return all
}

func (k keywords) schemaMap(keyword string, each func(key string, schema *node)) {
	if object := k.get(keyword, jsontree.Object); object != nil {
		for i, key := range object.Keys {
			each(key, k.child(object.Items[i], keyword, key))
		}
	}
}

func (k keywords) names(list *jsontree.Value, path ...string) (all []string) {
	for _, item := range list.Items {
		if item.Kind != jsontree.String {
			k.failIfNew(k.at.To(path...), "%s is not a string", jsontree.Describe(item))
			continue
		}
		all = append(all, item.Text)
	}
	return all
}

func (k keywords) general() {
	n := k.n
	k.get("title", jsontree.String)
	k.get("description", jsontree.String)
	k.get("format", jsontree.String)
	if n.draft >= draft7 {
		k.get("readOnly", jsontree.Bool)
		k.get("writeOnly", jsontree.Bool)
	}
	k.types()
	if list := k.get("enum", jsontree.Array); list != nil {
		set := make(map[string]bool, len(list.Items))
		for _, item := range list.Items {
			set[keyOf(item)] = true
		}
		n.enums = append(n.enums, valueSet{values: set})
	}
	if k.since(draft6, "const") {
		n.enums = append(n.enums, valueSet{values: map[string]bool{keyOf(n.source.Get("const")): true}, isConst: true})
	}
	if text := k.get("pattern", jsontree.String); text != nil {
		n.pattern = k.pattern(text.Text, k.at.To("pattern"))
	}
	n.allOf, n.anyOf, n.oneOf = k.schemaList("allOf"), k.schemaList("anyOf"), k.schemaList("oneOf")
	n.not, n.condition = k.schemaSince(draft4, "not"), k.schemaSince(draft7, "if")
	n.then, n.otherwise = k.schemaSince(draft7, "then"), k.schemaSince(draft7, "else")
}

func (k keywords) types() {
	v := k.n.source.Get("type")
	if v == nil {
		return
	}
	written := []*jsontree.Value{v}
	if v.Kind == jsontree.Array {
		written = v.Items
	}
	for _, name := range written {
		t := jsonType(0)
		for t <= typeInteger && t.String() != name.Text {
			t++
		}
		if t > typeInteger || name.Kind != jsontree.String {
			k.failIfNew(k.at.To("type"), "%s is not a type: it must be one of the strings null, boolean, integer, "+
				"number, string, array and object", jsontree.Describe(name))
		} else if !slices.Contains(k.n.types, t) {
			k.n.types = append(k.n.types, t)
		}
	}
}

// count returns the value of a keyword that must be a non-negative integer.
func (k keywords) count(keyword string) (jsontree.Decimal, bool) {
	v := k.get(keyword, jsontree.Number)
	if v == nil {
		return jsontree.Decimal{}, false
	}
	d := jsontree.DecimalOf(v.Text)
	if !d.IsWhole() || d.Negative {
		k.failIfNew(k.at.To(keyword), "%s is not a non-negative integer", jsontree.Describe(v))
		return d, false
	}
	return d, true
}

func (k keywords) numbers() {
	source := k.n.source
	for i := range limits {
		l := &limits[i]
		keyword, ok := l.keyword, false
		if v := source.Get(keyword); l.exclusive && v != nil && v.Is(jsontree.Bool) != (k.n.draft == draft4) {
			k.failIfNew(k.at.To(keyword), "%s is invalid: exclusiveMinimum and exclusiveMaximum must be "+
				"a boolean in draft 4 and a number in later drafts",
				jsontree.Describe(v))
		}
		switch {
		case l.of != typeNumber:
			_, ok = k.count(keyword)
		case l.exclusive && source.Get(keyword).Is(jsontree.Bool):
			// In draft 4, an exclusive limit is a boolean that modifies the inclusive limit.
			keyword = limits[i-2].keyword
			ok = source.Get(l.keyword).IsTrue() && source.Get(keyword).Is(jsontree.Number)
		default:
			ok = k.get(keyword, jsontree.Number) != nil
		}
		if ok {
			literal := source.Get(keyword).Text
			k.n.bounds = append(k.n.bounds, bound{l, jsontree.DecimalOf(literal), literal})
		}
	}
	if v := k.get("multipleOf", jsontree.Number); v != nil {
		if d := jsontree.DecimalOf(v.Text); d.Sign() > 0 {
			k.n.multipleOf = &d
		} else {
			k.failIfNew(k.at.To("multipleOf"), "%s is not greater than 0", jsontree.Describe(v))
		}
	}
}

func (k keywords) arrays() {
	a := arrayRules{contains: k.schemaSince(draft6, "contains"), unevaluated: k.schemaSince(draft2019, "unevaluatedItems"),
		unique: k.get("uniqueItems", jsontree.Bool).IsTrue(), minContains: jsontree.Decimal{Digits: "1"}}
	if k.n.source.Get("items").Is(jsontree.Array) {
		if k.n.draft >= draft2020 {
			k.failIfNew(k.at.To("items"), "an array is not a schema: in draft 2020-12, a list of schemas goes into prefixItems")
		}
		a.prefix, a.rest = k.schemaList("items"), k.schemaSince(draft4, "additionalItems")
	} else {
		a.rest = k.schemaSince(draft4, "items")
		if k.n.draft >= draft2020 {
			a.prefix = k.schemaList("prefixItems")
		}
	}
	if k.n.draft >= draft2019 {
		if least, ok := k.count("minContains"); ok {
			a.minContains = least
		}
		a.maxContains, a.hasMaxContains = k.count("maxContains")
	}
	if a.prefix != nil || a.rest != nil || a.contains != nil || a.unevaluated != nil || a.unique {
		k.n.array = new(a)
	}
}

func (k keywords) objects() {
	o := objectRules{additional: k.schemaSince(draft4, "additionalProperties"),
		propertyNames: k.schemaSince(draft6, "propertyNames"),
		unevaluated:   k.schemaSince(draft2019, "unevaluatedProperties")}
	k.schemaMap("properties", func(name string, schema *node) {
		if o.properties == nil {
			o.properties = map[string]*node{}
		}
		o.names, o.properties[name] = append(o.names, name), schema
	})
	k.schemaMap("patternProperties", func(text string, schema *node) {
		o.patterns = append(o.patterns, patternProperty{k.pattern(text, k.at.To("patternProperties")), schema})
	})
	if list := k.get("required", jsontree.Array); list != nil {
		o.required = k.names(list, "required")
	}
	o.dependencies = k.dependencies("dependencies")
	if k.n.draft >= draft2019 {
		o.dependencies = slices.Concat(o.dependencies, k.dependencies("dependentRequired"),
			k.dependencies("dependentSchemas"))
	}
	if len(o.names)+len(o.patterns)+len(o.required)+len(o.dependencies) > 0 || o.additional != nil ||
		o.propertyNames != nil || o.unevaluated != nil {
		k.n.object = new(o)
	}
}

func (k keywords) dependencies(keyword string) (all []dependency) {
	object := k.get(keyword, jsontree.Object)
	for i := 0; object != nil && i < len(object.Keys); i++ {
		d := dependency{property: object.Keys[i]}
		if v := object.Items[i]; v.Kind == jsontree.Array {
			d.required = k.names(v, keyword, d.property)
		} else {
			d.schema = k.child(v, keyword, d.property)
		}
		all = append(all, d)
	}
	return all
}
