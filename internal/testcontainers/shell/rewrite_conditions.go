package shell

import (
	"fmt"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// arithmeticTests has the operators of [[ that compare arithmetic expressions. The interpreter takes only numbers.
var arithmeticTests = map[syntax.BinTestOperator]string{syntax.TsEql: "==", syntax.TsNeq: "!=", syntax.TsLeq: "<=",
	syntax.TsGeq: ">=", syntax.TsLss: "<", syntax.TsGtr: ">"}

var fileComparisons = []syntax.BinTestOperator{syntax.TsNewer, syntax.TsOlder, syntax.TsDevIno}

// conditional turns [[ into a list of single tests. The interpreter would expand all operands, and give !, && and ||
// the same precedence.
func (w *rewriter) conditional(c *syntax.TestClause) {
	text := w.alternatives(c.X)
	lineEnds := max(int(c.Right.Line()-c.Left.Line())-strings.Count(text, "\n"), 0)
	w.replace(c.Pos().Offset(), c.End().Offset(), "{ "+strings.Repeat("\n", lineEnds)+text+"; }")
}

// alternatives returns a whole expression, or one in parentheses, as a list.
func (w *rewriter) alternatives(expression syntax.TestExpr) string {
	text, negated := "{ ", false
	var add func(syntax.TestExpr) // it visits the operators and operands in the order of the text
	add = func(e syntax.TestExpr) {
		binary, _ := e.(*syntax.BinaryTest)
		unary, _ := e.(*syntax.UnaryTest)
		switch {
		case binary != nil && binary.Op == syntax.AndTest:
			add(binary.X)
			text += " && "
			add(binary.Y)
		case binary != nil && binary.Op == syntax.OrTest:
			add(binary.X)
			text += "; } || { "
			add(binary.Y)
		case unary != nil && unary.Op == syntax.TsNot:
			negated = !negated
			add(unary.X)
		case negated:
			text += "if " + w.operand(e) + "; then ((0)); fi"
			negated = false
		default:
			text += w.operand(e)
		}
	}
	add(expression)
	return text + "; }"
}

// operand returns an operand of !, && or || as a command.
func (w *rewriter) operand(e syntax.TestExpr) string {
	if group, ok := e.(*syntax.ParenTest); ok {
		return "{ " + w.alternatives(group.X) + "; }"
	}
	if binary, ok := e.(*syntax.BinaryTest); ok && arithmeticTests[binary.Op] != "" {
		return fmt.Sprintf("{ %s=%s %s=%s; ((%[1]s %[5]s %[3]s)); }", leftVariable, w.takeNode(binary.X), rightVariable,
			w.takeNode(binary.Y), arithmeticTests[binary.Op])
	}
	if binary, ok := e.(*syntax.BinaryTest); ok && slices.Contains(fileComparisons, binary.Op) {
		return fmt.Sprintf(`{ %s=%s %s=%s; [ "$%[1]s" %[5]s "$%[3]s" ]; }`, leftVariable, w.takeNode(binary.X),
			rightVariable, w.takeNode(binary.Y), binary.Op)
	}
	return "[[ " + w.takeNode(e) + " ]]"
}
