package avro

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/internal/registry/schema/internal/jsontree"
	"github.com/kbroker/kbroker/internal/registry/schema/internal/verdict"
)

// Compare adds to the report any reasons why the reader schema cannot read data written with the writer schema,
// following the schema resolution in Avro's specification. Names are compared without their namespace, only the
// reader's aliases apply, and logical types are ignored.
func Compare(reader, writer *Schema, report *verdict.Report) {
	c := comparison{report: report, reported: map[pair]bool{}, unions: map[*node]*branchIndex{}}
	c.reportReasons(reader.root, writer.root, nil)
}

type pair struct{ reader, writer *node }

// comparison visits each pair of types once to decide compatibility and, if they are incompatible, again to collect the
// reasons.
type comparison struct {
	report   *verdict.Report
	known    verdict.Memo[pair]
	reported map[pair]bool
	unions   map[*node]*branchIndex
}

// canRead reports whether r can read w.
func (c *comparison) canRead(r, w *node) bool {
	if r.kind.primitive() && w.kind.primitive() {
		return c.report.Spend(1) && promotes(r.kind, w.kind)
	}
	return c.known.Decide(c.report, pair{r, w}, func() bool {
		ok := true
		c.applyRules(r, w, nil, func(r, w *node, _ *verdict.Path) { ok = ok && c.canRead(r, w) },
			func(func() (string, string, string)) { ok = false })
		return ok
	})
}

// reportReasons adds the reasons why r cannot read w to the report.
func (c *comparison) reportReasons(r, w *node, at *verdict.Path) {
	if c.canRead(r, w) || c.reported[pair{r, w}] || c.report.Full() || !c.report.Enter() {
		return
	}
	defer c.report.Leave()
	c.reported[pair{r, w}] = true
	c.applyRules(r, w, at, c.reportReasons, func(reason func() (string, string, string)) {
		if !c.report.Full() {
			c.report.Add(reason())
		}
	})
}

func promotes(reader, writer kind) bool {
	switch reader {
	case kindLong, kindFloat, kindDouble:
		return writer >= kindInt && writer <= reader
	case kindBytes, kindString:
		return writer == kindBytes || writer == kindString
	}
	return reader == writer
}

// applyRules applies Avro's resolution rules to the reader type r and the writer type w. It calls checkNested for each
// pair of nested types that must be compatible, and onViolation for each rule that r and w themselves violate. A
// reason's text is built only when it is reported.
func (c *comparison) applyRules(r, w *node, at *verdict.Path, checkNested func(r, w *node, at *verdict.Path),
	onViolation func(reason func() (name, description, info string))) {
	reader, writer := c.report.Reader, c.report.Writer
	switch {
	case r.kind == kindUnion:
		written := w.branches
		if w.kind != kindUnion {
			written = []*node{w}
		}
		for i, branch := range written {
			if c.someBranchReads(r, branch) {
				continue
			}
			onViolation(func() (string, string, string) {
				if w.kind == kindUnion {
					return missingBranch(reader, writer, at.To(strconv.Itoa(i)), branch)
				}
				return missingBranch(reader, writer, at, branch)
			})
		}
		return
	case w.kind == kindUnion:
		for _, branch := range w.branches {
			checkNested(r, branch, at)
		}
		return
	case !promotes(r.kind, w.kind):
		onViolation(func() (string, string, string) {
			return "TYPE_MISMATCH", fmt.Sprintf("The type (path '%s') of a field in the %s schema does not match with "+
					"the %s schema", at, reader, writer),
				fmt.Sprintf("reader type: %s not compatible with writer type: %s", upper(r.kind), upper(w.kind))
		})
		return
	}
	if !c.report.Spend(len(r.aliases) + len(r.fields) + len(w.symbols)) {
		return
	}
	if r.kind.named() && r.name.short != w.name.short && !slices.Contains(r.aliases, w.name) {
		onViolation(func() (string, string, string) {
			return "NAME_MISMATCH", fmt.Sprintf("The name of the schema has changed (path '%s')", at.To("name")),
				"expected: " + w.fullName
		})
	}
	switch r.kind {
	case kindArray:
		checkNested(r.element, w.element, at.To("items"))
	case kindMap:
		checkNested(r.element, w.element, at.To("values"))
	case kindFixed:
		if r.size != w.size {
			onViolation(func() (string, string, string) {
				return "FIXED_SIZE_MISMATCH", fmt.Sprintf("The size of FIXED type field at path '%s' in the %s schema "+
						"does not match with the %s schema", at.To("size"), reader, writer),
					fmt.Sprintf("expected: %d, found: %d", w.size, r.size)
			})
		}
	case kindEnum:
		if missing := missingSymbols(r, w); len(missing) > 0 {
			onViolation(func() (string, string, string) {
				list := "[" + jsontree.Excerpt(strings.Join(missing, ", ")) + "]"
				return "MISSING_ENUM_SYMBOLS", fmt.Sprintf("The %s schema is missing enum symbols '%s' at path '%s' in "+
					"the %s schema", reader, list, at.To("symbols"), writer), list
			})
		}
	case kindRecord:
		for i, f := range r.fields {
			here := at.To("fields", strconv.Itoa(i))
			switch written := c.writtenAs(f, w); {
			case len(written) == 1:
				checkNested(f.typ, written[0].typ, here.To("type"))
			case len(written) > 1:
				onViolation(func() (string, string, string) {
					return "NAME_MISMATCH", fmt.Sprintf("The field '%s' at path '%s' in the %s schema matches several "+
						"fields of the %s schema through its aliases", f.name, here, reader, writer), f.name
				})
			case f.defaultValue == nil:
				onViolation(func() (string, string, string) {
					return "READER_FIELD_MISSING_DEFAULT_VALUE", fmt.Sprintf("The field '%s' at path '%s' in the %s "+
						"schema has no default value and is missing in the %s schema", f.name, here, reader, writer), f.name
				})
			}
		}
	}
}

func upper(k kind) string { return strings.ToUpper(k.String()) }

func missingBranch(reader, writer string, at *verdict.Path, branch *node) (name, description, info string) {
	return "MISSING_UNION_BRANCH", fmt.Sprintf("The %s schema is missing a type inside a union field at path '%s' in "+
		"the %s schema", reader, at, writer), "reader union lacking writer type: " + upper(branch.kind)
}

func missingSymbols(r, w *node) (missing []string) {
	if symbol, ok := r.defaultSymbol(); ok && slices.Contains(r.symbols, symbol) {
		return nil
	}
	for _, symbol := range w.symbols {
		if _, ok := r.position[symbol]; !ok {
			missing = append(missing, symbol)
		}
	}
	return missing
}

// writtenAs returns the fields of the writer's record w whose name is the name of f or one of f's aliases.
func (c *comparison) writtenAs(f *field, w *node) (found []*field) {
	c.report.Spend(len(f.aliases))
	if i, ok := w.position[f.name]; ok {
		found = append(found, w.fields[i])
	}
	for _, alias := range f.aliases {
		if i, ok := w.position[alias]; ok && alias != f.name {
			found = append(found, w.fields[i])
		}
	}
	return found
}

// branchIndex finds the branches of a union that may read a type, which avoids comparing large unions pairwise.
type branchIndex struct {
	unnamed []*node
	byShort map[string][]*node
	byAlias map[name][]*node
}

func (c *comparison) someBranchReads(union, w *node) bool {
	index := c.unions[union]
	if index == nil {
		index = &branchIndex{byShort: map[string][]*node{}, byAlias: map[name][]*node{}}
		for _, branch := range union.branches {
			if !c.report.Spend(1 + len(branch.aliases)) {
				return false
			}
			if !branch.kind.named() {
				index.unnamed = append(index.unnamed, branch)
				continue
			}
			index.byShort[branch.name.short] = append(index.byShort[branch.name.short], branch)
			for _, alias := range branch.aliases {
				index.byAlias[alias] = append(index.byAlias[alias], branch)
			}
		}
		c.unions[union] = index
	}
	reads := func(branch *node) bool { return c.canRead(branch, w) }
	if i, ok := union.position[w.label()]; ok && reads(union.branches[i]) {
		return true
	}
	if !c.report.Spend(1) {
		return false
	}
	if !w.kind.named() {
		return slices.ContainsFunc(index.unnamed, reads)
	}
	return slices.ContainsFunc(index.byShort[w.name.short], reads) || slices.ContainsFunc(index.byAlias[w.name], reads)
}
