package shell

import (
	"fmt"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// loop has what the corrections of all kinds of loops share.
type loop struct {
	// inside is the scope of its condition and its body.
	inside scope
	// status is the variable for the exit code of its body. It is -1 before the first round.
	status string
}

func (w *rewriter) newLoop(node syntax.Node, in scope) loop {
	if in.loops++; in.loops == 1 {
		in.hasJump = new(bool)
	}
	return loop{inside: in, status: fmt.Sprintf("%sloop_%x_%d", ownPrefix, w.checksum, node.Pos().Offset())}
}

// jump corrects a break or a continue.
func (w *rewriter) jump(c *syntax.CallExpr, in scope) {
	start, end := c.Pos().Offset(), c.End().Offset()
	if in.loops == 0 { // in a function, the interpreter would leave the caller's loop
		w.replace(start, end, ":")
		return
	}

	*in.hasJump = true
	levels := "1"
	if len(c.Args) > 1 {
		levels = w.takeNode(c.Args[1])
	}
	// An empty count is 1, and a count beyond the outermost loop means that loop.
	count := fmt.Sprintf("%s = %[1]s < 1 ? 1 : %[1]s > %d ? %[2]d : %[1]s", leftVariable, in.loops)
	w.replace(start, end, fmt.Sprintf(`{ %s=%s; %s "$((%s, %s = %d - %[1]s, %[1]s))"; }`, leftVariable, levels,
		c.Args[0].Lit(), count, jumpVariable, in.loops+1))
}

// endJump is the arithmetic that completes a break or a continue, if this loop is its target.
func (l loop) endJump() string {
	return fmt.Sprintf("%s = %[1]s == %d ? 0 : %[1]s", jumpVariable, l.inside.loops)
}

// beforeCondition is the command that starts each round of a loop with a condition. The interpreter forgets the exit
// code of the body there.
func (l loop) beforeCondition() string {
	return keepStatus(fmt.Sprintf("%s, %s = $?, %s = %s < 0, %[4]s = %[3]s ? 0 : $?", l.endJump(), statusVariable,
		firstVariable, l.status))
}

// keepBodyStatus makes a loop with a condition return the exit code of its body.
func (w *rewriter) keepBodyStatus(node syntax.Node, l loop, initial string) {
	w.surround(node.Pos().Offset(), node.End().Offset(), "{ "+keepStatus(l.status+" = -1")+"; "+initial,
		fmt.Sprintf(`; %s "$((%s, %s))"; }`, statusHook, l.endJump(), l.status))
}

// loopBody corrects the statements between do and done. After a break, no condition follows that saves the exit code.
func (w *rewriter) loopBody(statements []*syntax.Stmt, l loop) {
	for _, s := range statements {
		w.statement(s, l.inside)
		if *l.inside.hasJump && !s.Background {
			w.wrap(s, "{ ", "; "+keepStatus(l.status+" = $?")+"; }")
		}
	}
}

// addAfter adds a command after a keyword.
func (w *rewriter) addAfter(at syntax.Pos, keyword, command string) {
	w.surround(at.Offset(), at.Offset()+uint(len(keyword)), "", " "+command+";")
}

func (w *rewriter) whileLoop(c *syntax.WhileClause, in scope) {
	l := w.newLoop(c, in)
	w.list(c.Cond, l.inside.tested())
	w.loopBody(c.Do, l)

	w.addAfter(c.WhilePos, "while", l.beforeCondition()) // until has the same length
	w.addAfter(c.DoPos, "do", keepStatus(l.status+" = 0"))
	w.keepBodyStatus(c, l, "")
}

func (w *rewriter) forLoop(c *syntax.ForClause, in scope) {
	l := w.newLoop(c, in)
	w.substitutions(c.Loop, in)
	w.loopBody(c.Do, l)

	body := c.DoPos.Offset()
	if c.Braces {
		w.replace(body, body+1, "do")
		w.replace(c.DonePos.Offset(), c.DonePos.Offset()+1, "done")
	}
	startBody := func(commands ...string) {
		end := body + uint(len("do"))
		if c.Braces {
			end = body + 1
		}
		w.surround(body, end, "", " "+strings.Join(commands, "; ")+";")
	}

	switch header := c.Loop.(type) {
	case *syntax.WordIter:
		// After a return, the interpreter still assigns the remaining words to the loop's variable.
		name := header.Name
		w.replace(name.Pos().Offset(), name.End().Offset(), wordVariable)
		startBody(saveStatus, name.Value+"=$"+wordVariable, restoreStatus+` "$((`+l.endJump()+`))"`)
		expansion := ""
		if hasSubstitution(header) { // it sets $?, as in an assignment
			start, end := header.Items[0].Pos().Offset(), header.End().Offset()
			expansion = wordsVariable + "=(" + w.take(start, end) + "); "
			w.replace(start, end, `"${`+wordsVariable+`[@]}"`)
		}
		w.surround(c.Pos().Offset(), c.End().Offset(), "{ "+expansion, "; "+keepStatus(l.endJump())+"; }")

	case *syntax.CStyleLoop:
		// The interpreter ends this loop when its body fails, and doesn't end it at exit 0. It becomes a while loop.
		part := func(expression syntax.ArithmExpr) string {
			if expression == nil {
				return "1"
			}
			return "(" + w.takeNode(expression) + ")"
		}
		initial, condition, step := part(header.Init), part(header.Cond), part(header.Post)
		hooks := w.variableHooks(header)
		lineEnds := strings.Repeat("\n", int(c.DoPos.Line()-c.ForPos.Line()))
		w.replace(c.ForPos.Offset(), body, fmt.Sprintf("while %s; %s((%s || %s, %s)); %s", l.beforeCondition(), hooks,
			firstVariable, step, condition, lineEnds))
		startBody(restoreStatus + ` "$((` + l.status + ` = 0))"`)
		w.keepBodyStatus(c, l, fmt.Sprintf("((%s = $?, %s)); %s; ", statusVariable, initial, restoreStatus))
	}
}
