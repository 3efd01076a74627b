package jsonschema

import (
	"strconv"

	"github.com/kbroker/kbroker/internal/registry/schema/internal/verdict"
)

// Rules for the content of objects and arrays. A schema's content model describes the properties or items that it does
// not name: the model is open if they may have any value, closed if they are forbidden, and otherwise partially open.

// member is PROPERTY or ITEM, the prefix of error type names such as PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL.
type member string

const (
	property member = "PROPERTY"
	item     member = "ITEM"
)

// added checks a property or item that only the reader declares. others is the writer's schema for undeclared ones.
func (j *rulePass) added(m member, r, others *node, at *verdict.Path) {
	switch {
	case m == property && j.lenient:
	case j.acceptsNode(r, others):
	case j.shapes.of(others).kind == shapeAnything:
		j.fail(string(m)+"_ADDED_TO_OPEN_CONTENT_MODEL", at, "The %[2]s schema has a property or item at path '%[1]s' "+
			"which is missing in the %[3]s schema, whose open content model allows anything there")
	default:
		j.fail(string(m)+"_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", at, "The %[2]s schema has a property or "+
			"item at path '%[1]s' which is missing in the %[3]s schema, whose partially open content model allows other "+
			"values there")
	}
}

// removed checks a property or item that only the writer declares. others is the reader's schema for undeclared ones.
func (j *rulePass) removed(m member, others, w *node, at *verdict.Path) {
	switch {
	case j.acceptsNode(others, w):
	case j.shapes.of(others).kind == shapeNothing:
		j.fail(string(m)+"_REMOVED_FROM_CLOSED_CONTENT_MODEL", at, "The %[2]s schema has a closed content model and is "+
			"missing a property or item present at path '%[1]s' in the %[3]s schema")
	case m == item || !j.lenient:
		j.fail(string(m)+"_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", at, "A property or item at path '%[1]s' "+
			"in the %[3]s schema is missing in the %[2]s schema, whose partially open content model does not cover it")
	}
}

// others compares the schemas for additional properties or items. reason is the prefix of the error type names.
func (j *rulePass) others(reason string, r, w *node, at *verdict.Path) {
	switch {
	case j.acceptsNode(r, w):
	case j.shapes.of(r).kind == shapeNothing:
		j.fail(reason+"_REMOVED", at, "The %[2]s schema allows no value at path '%[1]s', unlike the %[3]s schema")
	case j.shapes.of(w).kind == shapeAnything:
		j.fail(reason+"_NARROWED", at, keywordNarrowed)
	default:
		j.needNode(r, w, at)
	}
}

// standsAlone reports whether n has no $ref, if, allOf, anyOf or oneOf, so that no other schema evaluates a value's
// properties or items. In that case, unevaluatedProperties and unevaluatedItems mean the same as additionalProperties
// and items.
func (n *node) standsAlone() bool {
	return n.ref == nil && n.condition == nil && len(n.allOf)+len(n.anyOf)+len(n.oneOf) == 0
}

func (n *node) comparedArray() *arrayRules {
	a := *orEmpty(n.array)
	if a.rest == nil && a.contains == nil && n.standsAlone() {
		a.rest = a.unevaluated
	}
	return &a
}

func (n *node) comparedObject() *objectRules {
	o := *orEmpty(n.object)
	if o.additional == nil && n.standsAlone() {
		o.additional = o.unevaluated
	}
	return &o
}

func (j *rulePass) containsCounts(r, w *arrayRules, at *verdict.Path) {
	if r.contains == nil || w.contains == nil {
		return
	}
	if r.minContains.Compare(w.minContains) > 0 {
		j.fail("MIN_CONTAINS_INCREASED", at.To("minContains"), keywordNarrowed)
	}
	switch {
	case !r.hasMaxContains:
	case !w.hasMaxContains:
		j.fail("MAX_CONTAINS_ADDED", at.To("maxContains"), keywordAdded)
	case r.maxContains.Compare(w.maxContains) < 0:
		j.fail("MAX_CONTAINS_DECREASED", at.To("maxContains"), keywordNarrowed)
	}
}

func (j *rulePass) arrays(r, w *arrayRules, at *verdict.Path) {
	j.containsCounts(r, w, at)
	if r.unique && !w.unique {
		j.fail("UNIQUE_ITEMS_ADDED", at.To("uniqueItems"), keywordAdded)
	}
	if len(r.prefix)+len(w.prefix) == 0 {
		j.needNode(r.rest, w.rest, at.To("items"))
		return
	}
	for i := 0; i < max(len(r.prefix), len(w.prefix)) && !j.done(); i++ {
		switch here := at.To("items", strconv.Itoa(i)); {
		case i >= len(w.prefix):
			j.added(item, r.prefix[i], w.rest, here)
		case i >= len(r.prefix):
			j.removed(item, r.rest, w.prefix[i], here)
		default:
			j.needNode(r.prefix[i], w.prefix[i], here)
		}
	}
	j.others("ADDITIONAL_ITEMS", r.rest, w.rest, at.To("additionalItems"))
}

// unnamed returns the schema that applies to a property that is not declared in "properties".
func (j *rulePass) unnamed(o *objectRules, name string) *node {
	for _, p := range o.patterns {
		if !j.report.Spend(p.pattern.cost(name)) {
			break
		}
		matched, err := p.pattern.match(name, &j.backtracking)
		if err != nil {
			// The pattern can't be evaluated. Exhaust the step budget, so that the schemas are reported as incompatible.
			j.report.Spend(verdict.MaxSteps + 1)
		}
		if matched {
			return p.schema
		}
	}
	return o.additional
}

func (j *rulePass) objects(r, w *objectRules, at *verdict.Path) {
	for i := 0; i < len(w.names) && !j.done() && j.report.Spend(1+len(w.names[i])/64); i++ {
		name := w.names[i]
		if here := at.To("properties", name); r.properties[name] != nil {
			j.needNode(r.properties[name], w.properties[name], here)
		} else {
			j.removed(property, j.unnamed(r, name), w.properties[name], here)
		}
	}
	for i := 0; i < len(r.names) && !j.done() && j.report.Spend(1+len(r.names[i])/64); i++ {
		if name := r.names[i]; w.properties[name] == nil {
			j.added(property, r.properties[name], j.unnamed(w, name), at.To("properties", name))
		}
	}
	if j.done() {
		return
	}
	j.required(r, w, at)
	j.patternProperties(r, w, at)
	j.dependencies(r, w, at)
	// An object that declares only additionalProperties is a map. Its value schemas are compared even under the lenient
	// policy.
	isMap := len(w.names) == 0 && j.shapes.of(w.additional).kind != shapeAnything
	if !j.lenient || isMap {
		j.others("ADDITIONAL_PROPERTIES", r.additional, w.additional, at.To("additionalProperties"))
	}
}

func (j *rulePass) setOf(names []string) map[string]bool {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		if !j.report.Spend(1 + len(name)/64) {
			break
		}
		set[name] = true
	}
	return set
}

func (j *rulePass) required(r, w *objectRules, at *verdict.Path) {
	before := j.setOf(w.required)
	for _, name := range r.required {
		switch {
		case !j.report.Spend(1+len(name)/64) || before[name] || j.hasDefault(r.properties[name]):
		case w.properties[name] == nil && r.properties[name] != nil:
			j.fail("REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL", at.To("properties", name),
				"The %[2]s schema has a required property without a default at path '%[1]s' which is missing in the "+
					"%[3]s schema")
		default:
			j.fail("REQUIRED_ATTRIBUTE_ADDED", at.To("required", name), keywordAdded)
		}
	}
}

func (j *rulePass) hasDefault(n *node) bool {
	for ; n != nil && j.report.Spend(1); n = n.ref {
		if n.source.Get("default") != nil {
			return true
		}
	}
	return false
}

// patternProperties compares the schemas of the patterns that both r and w have.
func (j *rulePass) patternProperties(r, w *objectRules, at *verdict.Path) {
	written := make(map[string]*node, len(w.patterns))
	for _, p := range w.patterns {
		j.report.Spend(1 + len(p.pattern.text)/64)
		written[p.pattern.text] = p.schema
	}
	for _, p := range r.patterns {
		if other := written[p.pattern.text]; j.report.Spend(1+len(p.pattern.text)/64) && other != nil {
			j.needNode(p.schema, other, at.To("patternProperties", p.pattern.text))
		}
	}
}

func (j *rulePass) dependencies(r, w *objectRules, at *verdict.Path) {
	type key struct {
		property string
		isSchema bool
	}
	// A property may have several dependencies, because draft 2019-09 added "dependentRequired" and "dependentSchemas"
	// alongside "dependencies".
	written := make(map[key][]dependency, len(w.dependencies))
	for _, d := range w.dependencies {
		j.report.Spend(1 + len(d.property)/64)
		k := key{d.property, d.schema != nil}
		written[k] = append(written[k], d)
	}
	for _, d := range r.dependencies {
		if j.done() || !j.report.Spend(1+len(d.property)/64) {
			return
		}
		others, here := written[key{d.property, d.schema != nil}], at.To("dependencies", d.property)
		switch {
		case d.schema == nil:
			j.dependentNames(d.required, others, here)
		case len(others) == 0:
			j.fail("DEPENDENCY_SCHEMA_ADDED", here, keywordAdded)
		case !j.acceptsNode(d.schema, others[len(others)-1].schema):
			j.needNode(d.schema, others[0].schema, here)
		}
	}
}

func (j *rulePass) dependentNames(required []string, others []dependency, at *verdict.Path) {
	var all []string
	for _, d := range others {
		all = append(all, d.required...)
	}
	before, now, kept := j.setOf(all), j.setOf(required), 0
	for name := range now {
		if before[name] {
			kept++
		}
	}
	switch {
	case kept == len(now):
	case len(others) == 0:
		j.fail("DEPENDENCY_ARRAY_ADDED", at, keywordAdded)
	case kept == len(before):
		j.fail("DEPENDENCY_ARRAY_EXTENDED", at, keywordNarrowed)
	default:
		j.fail("DEPENDENCY_ARRAY_CHANGED", at, keywordChanged)
	}
}
