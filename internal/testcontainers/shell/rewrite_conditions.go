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
// the same precedence. The results of those tests must not show in $?, so each starts by restoring it.
func (w *rewriter) conditional(c *syntax.TestClause) {
	text := w.alternatives(c.X)
	lineEnds := max(int(c.Right.Line()-c.Left.Line())-strings.Count(text, "\n"), 0)
	w.replace(c.Pos().Offset(), c.End().Offset(), "{ "+strings.Repeat("\n", lineEnds)+saveStatus+"; "+text+"; }")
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
	return "{ " + restoreStatus + "; " + w.singleTest(e) + "; }"
}

// singleTest returns the commands for a test without !, && and ||.
func (w *rewriter) singleTest(e syntax.TestExpr) string {
	binary, isBinary := e.(*syntax.BinaryTest)
	switch {
	case isBinary && arithmeticTests[binary.Op] != "":
		return w.expandFirst(binary.X, leftVariable) + w.expandFirst(binary.Y, rightVariable) +
			fmt.Sprintf("((%s %s %s))", leftVariable, arithmeticTests[binary.Op], rightVariable)
	case isBinary && slices.Contains(fileComparisons, binary.Op):
		return w.expandFirst(binary.X, leftVariable) + w.expandFirst(binary.Y, rightVariable) +
			fmt.Sprintf(`[ "$%s" %s "$%s" ]`, leftVariable, binary.Op, rightVariable)
	case !hasSubstitution(e):
		return "[[ " + w.takeNode(e) + " ]]"
	}

	var expansions string
	switch e := e.(type) {
	case *syntax.UnaryTest:
		expansions = w.expandFirst(e.X, leftVariable)
	case *syntax.BinaryTest:
		expansions = w.expandFirst(e.X, leftVariable)
		if isDoubleQuoted(e.Y) { // any other word is a pattern
			expansions += w.expandFirst(e.Y, rightVariable)
		}
	default:
		expansions = w.expandFirst(e, leftVariable)
	}
	return expansions + "[[ " + w.takeNode(e) + " ]]"
}

// expandFirst replaces a word with a variable, and returns the commands that assign it. A command substitution changes
// $? for the later words, and the interpreter reports its exit code only in an assignment.
func (w *rewriter) expandFirst(word syntax.TestExpr, variable string) string {
	commands := variable + "=" + w.takeNode(word) + "; "
	w.replace(word.Pos().Offset(), word.End().Offset(), `"$`+variable+`"`)
	if hasSubstitution(word) {
		commands += saveStatus + "; "
	}
	return commands + restoreStatus + "; "
}

func isDoubleQuoted(e syntax.TestExpr) bool {
	word, isWord := e.(*syntax.Word)
	if !isWord || len(word.Parts) != 1 {
		return false
	}
	_, isQuoted := word.Parts[0].(*syntax.DblQuoted)
	return isQuoted
}
