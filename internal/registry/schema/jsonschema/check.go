package jsonschema

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/kbroker/kbroker/internal/registry/schema/internal/jsontree"
	"github.com/kbroker/kbroker/internal/registry/schema/internal/verdict"
)

// Validating a record tries each branch of each anyOf and oneOf, so the work must be bounded.
const (
	baseCheckSteps    = 1 << 21
	checkStepsPerByte = 64
	maxCheckDepth     = 10 * jsontree.MaxDepth
)

// ToJSON returns a record as compact JSON, and the first schema violation as an error. Well-formed JSON is returned
// even if it violates the schema.
func (s *Schema) ToJSON(text []byte) ([]byte, error) {
	v, err := jsontree.Parse(string(text))
	if err != nil {
		return nil, err
	}
	return jsontree.Form{}.Append(make([]byte, 0, len(text)), v), s.check(v, len(text))
}

// FromJSON validates a record against the schema and returns it as compact JSON.
func (s *Schema) FromJSON(text []byte) ([]byte, error) {
	v, err := jsontree.ParseExact(string(text))
	if err == nil {
		err = s.check(v, len(text))
	}
	if err != nil {
		return nil, err
	}
	return jsontree.Form{}.Append(make([]byte, 0, len(text)), v), nil
}

func (s *Schema) check(v *jsontree.Value, bytes int) error {
	c := checker{steps: baseCheckSteps + checkStepsPerByte*int64(bytes)}
	f := c.check(s.root, v, nil, nil)
	switch {
	case c.undecided != nil:
		return c.undecided
	case c.steps < 0:
		return fmt.Errorf("the value is too complex to validate: validation needs more than %d levels of nesting, or too "+
			"many steps for a value of this size", maxCheckDepth)
	case f != nil:
		return f
	}
	return nil
}

// failure describes how a value violates a schema keyword. Most failures are discarded, so the text is built lazily.
type failure struct {
	at    *verdict.Path
	value *jsontree.Value
	// rule is the part of the error message that follows the offending value. If it contains %s, detail is inserted there.
	rule, detail string
}

const wrongType = "is not of type %s"

func (f *failure) Error() string {
	text := jsontree.Describe(f.value) + " " + strings.Replace(f.rule, "%s", jsontree.Excerpt(f.detail), 1)
	if f.at == nil {
		return text
	}
	return fmt.Sprintf("at %s: %s", f.at, text)
}

type checker struct {
	// steps is the remaining work budget. Once it is negative, results are meaningless.
	steps int64
	depth int
	// undecided is set if a pattern could not be evaluated. That ends the validation, regardless of the keyword that
	// contains the pattern.
	undecided    error
	backtracking time.Duration
	// scope is the dynamic scope: the schema resources that validation has entered, outermost first.
	scope []*resource
}

// evaluated holds the indexes of the items or properties that keywords have evaluated. Only unevaluatedItems and
// unevaluatedProperties need this information, so it is nil if neither applies.
type evaluated map[int]bool

func (e evaluated) add(i int) {
	if e != nil {
		e[i] = true
	}
}

func (c *checker) spend(steps int) bool {
	c.steps -= int64(steps)
	return c.steps >= 0
}

// check validates v against n. If v is valid, check returns nil and adds the evaluated items or properties to seen.
func (c *checker) check(n *node, v *jsontree.Value, at *verdict.Path, seen evaluated) *failure {
	if n == nil {
		return nil
	}
	if c.depth >= maxCheckDepth {
		c.steps = -1
	}
	if !c.spend(1+len(v.Text)/32) || n.never {
		return &failure{at, v, "is not allowed", ""}
	}
	var own evaluated
	rest := n.unevaluatedOf(v)
	if seen != nil || rest != nil {
		own = evaluated{}
	}
	c.depth++
	outer := len(c.scope)
	if outer == 0 || c.scope[outer-1] != n.resource {
		c.scope = append(c.scope, n.resource)
	}
	defer func() { c.depth, c.scope = c.depth-1, c.scope[:outer] }()
	f := c.checkOwnKeywords(n, v, at)
	if f == nil && v.Kind == jsontree.Array && n.array != nil {
		f = c.items(n.array, v, at, own)
	}
	if f == nil && v.Kind == jsontree.Object && n.object != nil {
		f = c.properties(n.object, v, at, own)
	}
	if f == nil {
		f = c.combined(n, v, at, own)
	}
	for i := 0; f == nil && rest != nil && i < len(v.Items); i++ {
		if !own[i] {
			f, own[i] = c.check(rest, v.Items[i], below(at, v, i), nil), true
		}
	}
	if f == nil && seen != nil && c.spend(len(own)) {
		maps.Copy(seen, own)
	}
	return f
}

func (n *node) unevaluatedOf(v *jsontree.Value) *node {
	switch {
	case v.Kind == jsontree.Array && n.array != nil:
		return n.array.unevaluated
	case v.Kind == jsontree.Object && n.object != nil:
		return n.object.unevaluated
	}
	return nil
}

// below returns the path of an item or a property.
func below(at *verdict.Path, v *jsontree.Value, i int) *verdict.Path {
	if v.Kind == jsontree.Object {
		return at.To(v.Keys[i])
	}
	return at.To(strconv.Itoa(i))
}

func decimalOf(n int) jsontree.Decimal { return jsontree.DecimalOf(strconv.Itoa(n)) }

// key returns keyOf(v), and charges the cost to the work budget.
func (c *checker) key(v *jsontree.Value) string {
	key := keyOf(v)
	c.spend(len(key) / 4)
	return key
}

// checkOwnKeywords checks the keywords that have no subschemas, such as type, enum and minimum.
func (c *checker) checkOwnKeywords(n *node, v *jsontree.Value, at *verdict.Path) *failure {
	fits := func(t jsonType) bool {
		if t != typeInteger || v.Kind != jsontree.Number {
			return t == jsonType(v.Kind)
		}
		// After draft 4, a number such as 1.0 is an integer too.
		return v.IsInteger() || (n.draft > draft4 && jsontree.DecimalOf(v.Text).IsWhole())
	}
	if len(n.types) > 0 && !slices.ContainsFunc(n.types, fits) {
		names := n.types[0].String()
		for _, t := range n.types[1:] {
			names += " or " + t.String()
		}
		return &failure{at, v, wrongType, names}
	}
	for _, set := range n.enums {
		if !set.values[c.key(v)] {
			return &failure{at, v, "is not one of the values that enum or const allows", ""}
		}
	}
	for _, b := range n.bounds {
		if b.of != jsonType(v.Kind) {
			continue
		}
		measure := decimalOf(len(v.Items))
		switch v.Kind {
		case jsontree.Number:
			measure = jsontree.DecimalOf(v.Text)
		case jsontree.String:
			measure = decimalOf(utf8.RuneCountInString(v.Text))
		}
		if b.beyond(measure) || (b.exclusive && measure == b.value) {
			return &failure{at, v, "violates " + b.keyword + " %s", b.literal}
		}
	}
	if m := n.multipleOf; m != nil && v.Kind == jsontree.Number && c.spend(len(m.Digits)+len(v.Text)) &&
		!jsontree.DecimalOf(v.Text).IsMultipleOf(*m) {
		return &failure{at, v, "is not a multiple of %s", n.source.Get("multipleOf").Text}
	}
	if p := n.pattern; p != nil && v.Kind == jsontree.String && !c.matches(p, v.Text, at) {
		return &failure{at, v, "does not match the pattern %s", p.text}
	}
	return nil
}

func (c *checker) matches(p *pattern, s string, at *verdict.Path) bool {
	if !c.spend(p.cost(s)) {
		return false
	}
	matched, err := p.match(s, &c.backtracking)
	if err != nil {
		c.undecided, c.steps = fmt.Errorf("at %s: %w", at, err), -1
	}
	return matched
}

// target returns the schema that n refers to. A dynamic reference leads to the outermost resource that has its anchor.
func (c *checker) target(n *node) *node {
	if n.dynamicAnchor != "" && c.spend(len(c.scope)/8) {
		for _, r := range c.scope {
			if anchored := r.dynamicAnchors[n.dynamicAnchor]; anchored != nil {
				return anchored
			}
		}
	}
	return n.ref
}

func (c *checker) items(a *arrayRules, v *jsontree.Value, at *verdict.Path, seen evaluated) *failure {
	var keys map[string]bool
	if a.unique {
		keys = map[string]bool{}
	}
	contained := 0
	for i := 0; i < len(v.Items) && c.spend(1); i++ {
		item, schema := v.Items[i], a.rest
		if i < len(a.prefix) {
			schema = a.prefix[i]
		}
		if schema != nil {
			if f := c.check(schema, item, below(at, v, i), nil); f != nil {
				return f
			}
			seen.add(i)
		}
		if a.contains != nil && c.check(a.contains, item, nil, nil) == nil {
			contained++
			if a.contains.draft >= draft2020 {
				seen.add(i)
			}
		}
		if a.unique {
			keys[c.key(item)] = true
			if len(keys) <= i {
				return &failure{below(at, v, i), item, "is a duplicate array item, which violates uniqueItems", ""}
			}
		}
	}

	if a.contains == nil {
		return nil
	}
	count := decimalOf(contained)
	tooFew := count.Compare(a.minContains) < 0
	tooMany := a.hasMaxContains && count.Compare(a.maxContains) > 0
	if tooFew || tooMany {
		return &failure{at, v, `has too few or too many items that match "contains": %s`, strconv.Itoa(contained)}
	}
	return nil
}

func (c *checker) has(v *jsontree.Value, at *verdict.Path, required []string) *failure {
	for _, name := range required {
		if !c.spend(1+len(name)/32) || v.Get(name) == nil {
			return &failure{at, v, `is missing the required property "%s"`, name}
		}
	}
	return nil
}

func (c *checker) properties(o *objectRules, v *jsontree.Value, at *verdict.Path, seen evaluated) *failure {
	if f := c.has(v, at, o.required); f != nil {
		return f
	}
	for i := 0; i < len(v.Keys) && c.spend(1+len(v.Keys[i])/32); i++ {
		if f := c.property(o, v, i, at, seen); f != nil {
			return f
		}
	}
	for _, d := range o.dependencies {
		if !c.spend(1+len(d.property)/32) || v.Get(d.property) == nil {
			continue
		}
		if f := c.has(v, at, d.required); f != nil {
			return f
		}
		if f := c.check(d.schema, v, at, seen); f != nil {
			return f
		}
	}
	return nil
}

func (c *checker) property(o *objectRules, v *jsontree.Value, i int, at *verdict.Path, seen evaluated) *failure {
	name := v.Keys[i]
	if o.propertyNames != nil {
		if f := c.check(o.propertyNames, &jsontree.Value{Kind: jsontree.String, Text: name}, at, nil); f != nil {
			return f
		}
	}
	covered := o.properties[name] != nil
	f := c.check(o.properties[name], v.Items[i], at.To(name), nil)
	for _, p := range o.patterns {
		if f != nil || c.steps < 0 {
			break
		}
		if c.matches(p.pattern, name, at.To(name)) {
			f, covered = c.check(p.schema, v.Items[i], at.To(name), nil), true
		}
	}
	if f == nil && !covered && o.additional != nil {
		if o.additional.never {
			return &failure{at, v, `has the property "%s", which the schema does not allow`, name}
		}
		f, covered = c.check(o.additional, v.Items[i], at.To(name), nil), true
	}
	if covered {
		seen.add(i)
	}
	return f
}

// combined checks the keywords that apply other schemas to v as a whole: $ref, allOf, anyOf, oneOf, not and if.
func (c *checker) combined(n *node, v *jsontree.Value, at *verdict.Path, seen evaluated) *failure {
	if f := c.check(c.target(n), v, at, seen); f != nil {
		return f
	}
	for _, part := range n.allOf {
		if f := c.check(part, v, at, seen); f != nil {
			return f
		}
	}
	if n.anyOf != nil {
		enough := 1
		// Try all branches if the evaluated properties and items are tracked, because each matching branch adds to them.
		if seen != nil {
			enough = len(n.anyOf)
		}
		if fitting, intended := c.branches(n.anyOf, enough, v, at, seen); fitting == 0 {
			return cmp.Or(intended, &failure{at, v, "matches no branch of anyOf", ""})
		}
	}
	if n.oneOf != nil {
		if fitting, intended := c.branches(n.oneOf, 2, v, at, seen); fitting == 0 {
			return cmp.Or(intended, &failure{at, v, "matches no branch of oneOf", ""})
		} else if fitting > 1 {
			return &failure{at, v, "matches more than one branch of oneOf", ""}
		}
	}
	if n.not != nil && c.check(n.not, v, at, nil) == nil {
		return &failure{at, v, `matches the schema in "not", which it must not match`, ""}
	}
	if n.condition == nil {
		return nil
	}
	if c.check(n.condition, v, at, seen) == nil {
		return c.check(n.then, v, at, seen)
	}
	return c.check(n.otherwise, v, at, seen)
}

// branches counts the branches that v matches, and stops once the count reaches enough. If exactly one branch fails for
// a reason other than v's type, that failure is also returned.
func (c *checker) branches(all []*node, enough int, v *jsontree.Value, at *verdict.Path,
	seen evaluated) (fitting int, intended *failure) {
	candidates := 0
	for i := 0; i < len(all) && fitting < enough && c.steps >= 0; i++ {
		switch f := c.check(all[i], v, at, seen); {
		case f == nil:
			fitting++
		case f.value != v || f.rule != wrongType:
			candidates, intended = candidates+1, f
		}
	}
	if candidates != 1 {
		return fitting, nil
	}
	return fitting, intended
}
