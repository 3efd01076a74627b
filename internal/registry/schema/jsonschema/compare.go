package jsonschema

import (
	"fmt"
	"slices"
	"time"

	"github.com/kbroker/kbroker/internal/registry/schema/internal/jsontree"
	"github.com/kbroker/kbroker/internal/registry/schema/internal/verdict"
)

// Compare adds to the report any reasons why the reader schema may reject a record that the writer schema allows. Like
// Confluent's registry, it compares keyword by keyword, and ignores format, propertyNames and the schema in contains.
// For if/then/else, it compares only their presence, not their contents.
func Compare(reader, writer *Schema, report *verdict.Report) {
	(&comparison{report: report}).run(reader, writer)
}

// CompareLeniently is like Compare, but assumes that records have only the properties that their schema declares.
func CompareLeniently(reader, writer *Schema, report *verdict.Report) {
	(&comparison{report: report, lenient: true}).run(reader, writer)
}

type pair struct{ reader, writer *shape }

// comparison visits each pair of shapes once to decide compatibility and, if they are incompatible, again to collect
// the reasons.
type comparison struct {
	report   *verdict.Report
	lenient  bool
	shapes   shapes
	known    verdict.Memo[pair]
	reported map[pair]bool
	// backtracking is the total time spent in backtracking pattern matches.
	backtracking time.Duration
}

func (c *comparison) run(reader, writer *Schema) {
	c.shapes, c.reported = shapes{}, map[pair]bool{}
	c.reportReasons(c.shapes.of(reader.root), c.shapes.of(writer.root), nil)
}

// accepts reports whether r accepts every value that w accepts.
func (c *comparison) accepts(r, w *shape) bool {
	if r == w || r.kind == shapeAnything || w.kind == shapeNothing {
		return c.report.Spend(1)
	}
	return c.known.Decide(c.report, pair{r, w}, func() bool {
		j := rulePass{comparison: c}
		j.rules(r, w, nil)
		return !j.failed
	})
}

func (c *comparison) acceptsNode(r, w *node) bool { return c.accepts(c.shapes.of(r), c.shapes.of(w)) }

// reportReasons adds the reasons why r does not accept w to the report.
func (c *comparison) reportReasons(r, w *shape, at *verdict.Path) {
	if c.accepts(r, w) || c.reported[pair{r, w}] || c.report.Full() || !c.report.Enter() {
		return
	}
	defer c.report.Leave()
	c.reported[pair{r, w}] = true
	j := rulePass{comparison: c, reporting: true}
	j.rules(r, w, at)
}

// rulePass applies the compatibility rules once to a pair of shapes, either to decide compatibility or to collect the
// reasons.
type rulePass struct {
	*comparison
	// reporting is set in the pass that collects reasons.
	reporting bool
	failed    bool
}

// done reports whether the remaining rules cannot change the result.
func (j *rulePass) done() bool {
	if j.reporting {
		return j.report.Full()
	}
	return j.failed
}

// fail records a violated rule. In its description, %[1]s is the path, %[2]s the reader and %[3]s the writer.
func (j *rulePass) fail(name string, at *verdict.Path, description string) {
	j.failed = true
	if j.reporting && !j.report.Full() {
		j.report.Add(name, fmt.Sprintf(description, "#"+at.String(), j.report.Reader, j.report.Writer), "")
	}
}

// need fails the pass unless r accepts w.
func (j *rulePass) need(r, w *shape, at *verdict.Path) {
	if !j.done() && !j.accepts(r, w) {
		j.failed = true
		if j.reporting {
			j.reportReasons(r, w, at)
		}
	}
}

func (j *rulePass) needNode(r, w *node, at *verdict.Path) {
	j.need(j.shapes.of(r), j.shapes.of(w), at)
}

func (j *rulePass) rules(r, w *shape, at *verdict.Path) {
	switch {
	case r.kind == shapeAllOf:
		j.allOf(r, w, at)
	case w.kind == shapeAllOf && len(w.parts) > 1 && r.isUnion() && len(r.parts) > 1:
		j.productToUnion(r, w, at)
	case w.kind == shapeAllOf && j.acceptsAnyPart(r, w):
	case w.isUnion() && len(w.parts) == 1:
		if only := j.shapes.ofPart(w.parts[0]); !r.isUnion() || !j.anyBranchAccepts(r, only) {
			j.need(r, only, at)
		}
	case r.isUnion() && w.isUnion():
		j.unions(r, w, at)
	case r.isUnion():
		if !j.anyBranchAccepts(r, w) {
			j.subschemasChanged(r.parts, w, at)
		}
	case w.kind == shapeAllOf:
		if like := j.indexOfAlike(w.parts, r); like >= 0 {
			j.need(r, j.shapes.ofPart(w.parts[like]), at)
		} else {
			j.typeChanged(r, w, at)
		}
	case !alike(r, w):
		j.typeChanged(r, w, at)
	case r.kind == shapeConditional:
	case r.kind == shapeEnum || r.kind == shapeConst:
		j.enums(r.enum, w.enum, at.To("enum"))
	case r.kind == shapeNot:
		if !j.acceptsNode(w.n.not, r.n.not) {
			j.fail("NOT_TYPE_EXTENDED", at.To("not"), "The %[2]s schema excludes more "+
				"values at path '%[1]s' than the %[3]s schema")
		}
	default:
		j.typed(r, w, at)
	}
}

// alike reports whether two shapes are of the same kind and type, treating integers as numbers.
func alike(a, b *shape) bool {
	isNumber := func(s *shape) bool { return s.typ == typeNumber || s.typ == typeInteger }
	bothNumbers := isNumber(a) && isNumber(b)
	return a.kind == b.kind && (a.typ == b.typ || bothNumbers)
}

// indexOfAlike returns the index of the first part that has the same kind and type as s, or -1.
func (j *rulePass) indexOfAlike(parts []part, s *shape) int {
	j.report.Spend(len(parts) / 8)
	return slices.IndexFunc(parts, func(p part) bool { return alike(j.shapes.ofPart(p), s) })
}

func (j *rulePass) typeChanged(r, w *shape, at *verdict.Path) {
	j.failed = true
	if j.reporting {
		j.fail("TYPE_CHANGED", at, "A type at path '%[1]s' is different between the %[2]s schema ("+r.String()+
			") and the %[3]s schema ("+w.String()+")")
	}
}

// subschemasChanged reports that none of the reader's parts accepts w, and adds the reasons for the first part that has
// the same kind and type as w.
func (j *rulePass) subschemasChanged(parts []part, w *shape, at *verdict.Path) {
	j.fail("COMBINED_TYPE_SUBSCHEMAS_CHANGED", at,
		"A type that the %[3]s schema allows at path '%[1]s' has no counterpart in the %[2]s schema")
	if j.done() {
		return
	}
	if like := j.indexOfAlike(parts, w); like >= 0 {
		j.need(j.shapes.ofPart(parts[like]), w, at.To(parts[like].path...))
	}
}

func (j *rulePass) acceptsAnyPart(r, w *shape) bool {
	return slices.ContainsFunc(w.parts, func(p part) bool { return j.accepts(r, j.shapes.ofPart(p)) })
}

func (j *rulePass) anyBranchAccepts(r, w *shape) bool {
	return slices.ContainsFunc(r.parts, func(p part) bool { return j.accepts(j.shapes.ofPart(p), w) })
}

// productToUnion compares a writer that has several constraints, such as a type and an enum, with a reader that is a
// union. Like Confluent's registry, it matches each constraint with a branch of the union. It can therefore report an
// incompatibility even if one branch is identical to the entire writer schema.
func (j *rulePass) productToUnion(r, w *shape, at *verdict.Path) {
	for _, p := range w.parts {
		if union := j.shapes.ofPart(p); union.isUnion() && j.accepts(r, union) {
			return
		}
	}
	j.unions(r, w, at)
}

// allOf checks a reader that is an allOf. Each of its parts must accept either the whole writer schema or one of the
// writer's parts.
func (j *rulePass) allOf(r, w *shape, at *verdict.Path) {
	for i := 0; i < len(r.parts) && !j.done(); i++ {
		p, path := j.shapes.ofPart(r.parts[i]), at.To(r.parts[i].path...)
		inPlace := w.kind == shapeAllOf && i < len(w.parts)
		acceptsPart := inPlace && j.accepts(p, j.shapes.ofPart(w.parts[i]))
		if acceptsPart || j.accepts(p, w) {
			continue
		}
		if len(r.parts) > 1 && (w.kind != shapeAllOf || len(r.parts) > len(w.parts)) {
			j.fail("PRODUCT_TYPE_EXTENDED", path,
				"The %[2]s schema has a condition at path '%[1]s' that is not in the %[3]s schema")
		} else if inPlace && alike(p, j.shapes.ofPart(w.parts[i])) {
			j.need(p, j.shapes.ofPart(w.parts[i]), path)
		} else {
			j.need(p, w, path)
		}
	}
}

// unions checks that each branch of the writer is accepted by a separate branch of the reader.
func (j *rulePass) unions(r, w *shape, at *verdict.Path) {
	if r.kind == shapeOneOf && w.kind != shapeOneOf {
		j.fail("COMBINED_TYPE_CHANGED", at, "The %[2]s schema has oneOf at path '%[1]s', where the %[3]s schema has "+
			"anyOf, allOf or a list of types")
		return
	}
	if len(r.parts) < len(w.parts) {
		j.fail("SUM_TYPE_NARROWED", at, "The %[2]s schema allows fewer types at path '%[1]s' than the %[3]s schema")
		return
	}
	m := matching{comparison: j.comparison, readers: r.parts, writers: w.parts, partner: make([]int, len(r.parts)),
		visited: make([]int, len(r.parts))}
	j.report.Spend(len(r.parts) / 8)
	var left []int
	for i := range w.parts {
		if !m.assign(i, i+1) {
			j.failed, left = true, append(left, i)
			if !j.reporting || len(left) >= verdict.MaxReasons {
				break
			}
		}
	}
	if !j.reporting {
		return
	}
	var free []part
	for i, p := range r.parts {
		if m.partner[i] == 0 {
			free = append(free, p)
		}
	}
	for _, i := range left {
		j.subschemasChanged(free, j.shapes.ofPart(w.parts[i]), at)
	}
}

// matching computes a bipartite matching of branches with augmenting paths, in polynomial time. If both schemas list
// their branches in the same order, each match is found on the first try.
type matching struct {
	*comparison
	readers, writers []part
	// partner holds, for each reader branch, the index of its matched writer branch plus one. visited holds the last round
	// that tried to reassign the reader branch.
	partner, visited []int
	// next is where the search starts: after the last match.
	next int
}

// assign finds a reader branch for a writer branch: an unmatched one, or else one whose current writer branch can be
// matched with another reader branch.
func (m *matching) assign(writer, round int) bool {
	if !m.report.Enter() {
		return false
	}
	defer m.report.Leave()
	w, start := m.shapes.ofPart(m.writers[writer]), m.next
	for _, wantFree := range [...]bool{true, false} {
		for step := 0; step < len(m.readers) && m.report.Spend(1); step++ {
			i := (start + step) % len(m.readers)
			if (m.partner[i] == 0) != wantFree || m.visited[i] == round || !m.accepts(m.shapes.ofPart(m.readers[i]), w) {
				continue
			}
			m.visited[i] = round
			if wantFree || m.assign(m.partner[i]-1, round) {
				m.partner[i], m.next = writer+1, i+1
				return true
			}
		}
	}
	return false
}

func (j *rulePass) enums(r, w map[string]bool, at *verdict.Path) {
	lost := 0
	for key := range w {
		j.report.Spend(1 + len(key)/64)
		if !r[key] {
			lost++
		}
	}
	name := "ENUM_ARRAY_CHANGED"
	if len(r) == len(w)-lost {
		name = "ENUM_ARRAY_NARROWED"
	}
	if lost > 0 {
		j.fail(name, at, "The %[2]s schema is missing values at path '%[1]s' that the %[3]s schema allows")
	}
}

const (
	keywordAdded    = "The keyword at path '%[1]s' in the %[2]s schema is not present in the %[3]s schema"
	keywordNarrowed = "The value at path '%[1]s' in the %[2]s schema is more restrictive than in the %[3]s schema"
	keywordChanged  = "The value at path '%[1]s' is different between the %[2]s and the %[3]s schema"
)

// typed compares two shapes of the same type.
func (j *rulePass) typed(r, w *shape, at *verdict.Path) {
	t := r.typ
	if t == typeInteger {
		t = typeNumber
		if w.typ == typeNumber {
			j.fail("TYPE_NARROWED", at, "The %[2]s schema allows only integers at path '%[1]s', but the %[3]s schema allows "+
				"all numbers")
		}
	}
	for _, b := range r.n.bounds {
		switch i := slices.IndexFunc(w.n.bounds, func(other bound) bool { return other.limit == b.limit }); {
		case b.of != t:
		case i < 0:
			j.fail(b.reason+"_ADDED", at.To(b.keyword), keywordAdded)
		case b.beyond(w.n.bounds[i].value) && b.upper:
			j.fail(b.reason+"_DECREASED", at.To(b.keyword), keywordNarrowed)
		case b.beyond(w.n.bounds[i].value):
			j.fail(b.reason+"_INCREASED", at.To(b.keyword), keywordNarrowed)
		}
	}
	switch t {
	case typeNumber:
		j.multiples(r.n.multipleOf, w.n.multipleOf, at.To("multipleOf"))
	case typeString:
		switch p, other := r.n.pattern, w.n.pattern; {
		case p == nil:
		case other == nil:
			j.fail("PATTERN_ADDED", at.To("pattern"), keywordAdded)
		case !j.report.Spend(len(p.text)/1024) || p.text != other.text:
			j.fail("PATTERN_CHANGED", at.To("pattern"), keywordChanged)
		}
	case typeArray:
		j.arrays(r.n.comparedArray(), w.n.comparedArray(), at)
	case typeObject:
		j.objects(r.n.comparedObject(), w.n.comparedObject(), at)
	}
}

func orEmpty[T any](rules *T) *T {
	if rules == nil {
		return new(T)
	}
	return rules
}

func (j *rulePass) multiples(r, w *jsontree.Decimal, at *verdict.Path) {
	switch {
	case r == nil:
	case w == nil:
		j.fail("MULTIPLE_OF_ADDED", at, keywordAdded)
	case !j.report.Spend(len(r.Digits)+len(w.Digits)) || w.IsMultipleOf(*r):
	case r.IsMultipleOf(*w):
		j.fail("MULTIPLE_OF_EXPANDED", at, keywordNarrowed)
	default:
		j.fail("MULTIPLE_OF_CHANGED", at, keywordChanged)
	}
}
