package shell

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// rewriter corrects a script's text where the interpreter would differ from Bash. It adds no lines, so here-documents
// and line numbers stay as they are. The commands and variables that it adds are those of hooks.go.
type rewriter struct {
	source string
	// edits has the replacements so far, by their first offset. They don't overlap.
	edits map[uint]edit
	// checksum tells the loops of different scripts apart.
	checksum uint32
	// file is the path of the script, or "".
	file string
	// Only a script that mentions them keeps track of PIPESTATUS, and of BASHPID and BASH_SUBSHELL.
	usesPipeStatus, usesProcess bool
}

// origin is where a script comes from.
type origin struct {
	// name is for messages.
	name string
	// file is the script's path, or "".
	file string
	// loops is the number of loops around the eval or source that runs the script.
	loops int
}

type edit struct {
	end  uint
	text string
}

// scope is what surrounds a statement.
type scope struct {
	// isTested is set where set -e doesn't apply: in a condition, before && or ||, and after !.
	isTested bool
	// loops is the number of loops that break and continue can leave.
	loops int
	// hasJump is set once the outermost of those loops has had a break or a continue.
	hasJump *bool
}

func (s scope) tested() scope {
	s.isTested = true
	return s
}

func (s scope) subshell() scope { return scope{isTested: s.isTested} }

// rewrite returns the corrected text of a script. The file must have been parsed from source.
func rewrite(source string, file *syntax.File, from origin) (string, error) {
	if hasEscapesInBackquotes(source, file) { // the parser's offsets are inexact there, and the printer uses $( )
		var printed strings.Builder
		err := syntax.NewPrinter().Print(&printed, file)
		if source = printed.String(); err == nil {
			file, err = parse(source, file.Name)
		}
		if err != nil {
			return "", err
		}
	}

	if clarified := clarify(source, file); clarified != source {
		var err error
		if file, err = parse(clarified, file.Name); err != nil {
			return "", err
		}
		source = clarified
	}

	w := rewriter{source: source, edits: map[uint]edit{}, checksum: crc32.ChecksumIEEE([]byte(source)), file: from.file,
		usesPipeStatus: strings.Contains(source, "PIPESTATUS"),
		usesProcess:    strings.Contains(source, "BASHPID") || strings.Contains(source, "BASH_SUBSHELL")}
	w.shellBody(file.Stmts, scope{loops: from.loops, hasJump: new(bool)})
	corrected := w.take(0, uint(len(source)))
	_, err := parse(corrected, file.Name)
	return corrected, err
}

// clarify puts braces around a function's definition before && or ||, where the parser takes the whole list for the
// body. It also escapes a backslash at the end, which would apply to whatever is added.
func clarify(source string, file *syntax.File) string {
	w := rewriter{source: source, edits: map[uint]edit{}}
	w.endLinesOfDocuments(file)
	for _, node := range slices.Backward(slices.Collect(syntax.Preorder(file))) { // inner definitions come first
		definition, isDefinition := node.(*syntax.FuncDecl)
		if !isDefinition {
			continue
		}
		body := definition.Body
		for list, isList := body.Cmd.(*syntax.BinaryCmd); isList; list, isList = body.Cmd.(*syntax.BinaryCmd) {
			body = list.X
		}
		if _, end := span(body); body != definition.Body {
			w.surround(definition.Pos().Offset(), end, "{ ", "; }")
		}
	}

	backslashes := len(source) - len(strings.TrimRight(source, `\`))
	return w.take(0, uint(len(source))) + strings.Repeat(`\`, backslashes%2)
}

// endLinesOfDocuments adds a semicolon to a line that starts a here-document and ends in ]]. The parser would take the
// document's first line for a command.
func (w *rewriter) endLinesOfDocuments(file *syntax.File) {
	var line uint // of the latest here-document
	for node := range syntax.Preorder(file) {
		switch node := node.(type) {
		case *syntax.Redirect:
			if node.Op == syntax.Hdoc || node.Op == syntax.DashHdoc {
				line = node.Pos().Line()
			}
		case *syntax.TestClause:
			end := node.End().Offset()
			rest := strings.TrimLeft(w.source[end:], " \t")
			endsLine := strings.HasPrefix(rest, "\n") || strings.HasPrefix(rest, "#")
			if endsLine && node.Right.Line() == line {
				w.surround(end-1, end, "", ";")
			}
		}
	}
}

func hasEscapesInBackquotes(source string, file *syntax.File) bool {
	for node := range syntax.Preorder(file) {
		c, isSubstitution := node.(*syntax.CmdSubst)
		if isSubstitution && c.Backquotes && strings.Contains(source[c.Left.Offset():c.Right.Offset()], `\`) {
			return true
		}
	}
	return false
}

// take returns a part of the script with its edits, which it removes.
func (w *rewriter) take(start, end uint) string {
	var text strings.Builder
	for start < end {
		if e, isEdited := w.edits[start]; isEdited {
			delete(w.edits, start)
			text.WriteString(e.text)
			start = e.end
		} else {
			text.WriteByte(w.source[start])
			start++
		}
	}
	return text.String()
}

func (w *rewriter) takeNode(node syntax.Node) string {
	return w.take(node.Pos().Offset(), node.End().Offset())
}

// replace replaces a part of the script, with all of its edits.
func (w *rewriter) replace(start, end uint, text string) {
	w.take(start, end)
	w.edits[start] = edit{end, text}
}

func (w *rewriter) surround(start, end uint, before, after string) {
	w.edits[start] = edit{end, before + w.take(start, end) + after}
}

func (w *rewriter) wrap(s *syntax.Stmt, before, after string) {
	start, end := span(s)
	w.surround(start, end, before, after)
}

// span returns where a statement is, without the ; or & after it and without the bodies of its here-documents.
func span(s *syntax.Stmt) (start, end uint) {
	start = s.Pos().Offset()
	if s.Cmd != nil && !s.Negated {
		start = commandStart(s.Cmd) // the first command of a negated pipe has the position of the !
	}
	if s.Cmd != nil {
		end = commandEnd(s.Cmd)
	}
	for _, r := range s.Redirs {
		start, end = min(start, r.Pos().Offset()), max(end, r.Word.End().Offset())
	}
	return start, end
}

func commandStart(command syntax.Command) uint {
	if binary, ok := command.(*syntax.BinaryCmd); ok {
		start, _ := span(binary.X)
		return start
	}
	return command.Pos().Offset()
}

func commandEnd(command syntax.Command) uint {
	var last *syntax.Stmt
	switch command := command.(type) {
	case *syntax.CallExpr:
		if len(command.Args) == 0 {
			return assignmentEnd(command.Assigns[len(command.Assigns)-1])
		}
	case *syntax.DeclClause:
		if len(command.Args) > 0 {
			return assignmentEnd(command.Args[len(command.Args)-1])
		}
	case *syntax.BinaryCmd:
		last = command.Y
	case *syntax.FuncDecl:
		last = command.Body
	case *syntax.TimeClause:
		last = command.Stmt
	}
	if last == nil {
		return command.End().Offset()
	}
	_, end := span(last)
	return end
}

func assignmentEnd(a *syntax.Assign) uint {
	if a.Append && a.Value == nil && a.Array == nil { // the parser counts only one character of +=
		return a.End().Offset() + 1
	}
	return a.End().Offset()
}

// withoutErrExit follows a statement that starts a shell. It turns off the interpreter's set -e, which ends a script
// in places where Bash goes on. failedHook takes its place.
const withoutErrExit = "; } && ((1))"

// shellBody corrects the statements of a script or a subshell.
func (w *rewriter) shellBody(statements []*syntax.Stmt, in scope) {
	for _, s := range statements {
		w.statement(s, in)
		if !s.Background {
			w.wrap(s, "{ ", withoutErrExit)
		}
	}
}

func (w *rewriter) list(statements []*syntax.Stmt, in scope) {
	for _, s := range statements {
		w.statement(s, in)
	}
}

// statement corrects a statement. The result is one command, unless the statement is a list with && or ||.
func (w *rewriter) statement(s *syntax.Stmt, in scope) {
	followsJump := in.loops > 0 && *in.hasJump
	if s.Background {
		in = in.subshell()
	}
	if s.Negated {
		in = in.tested()
	}

	for _, r := range s.Redirs {
		w.substitutions(r, in)
	}
	redirections := ""
	if s.Background { // a job holds a pipe open unless its own redirections replace that pipe
		redirections = w.moveRedirections(s)
	}
	if s.Negated { // the interpreter would also negate the code of exit and return
		w.replace(s.Pos().Offset(), s.Pos().Offset()+1, "")
	}
	w.command(s, in)
	w.recordStatus(s)
	w.checkFailure(s, in)
	w.provideVariables(s)
	if s.Negated {
		w.wrap(s, "if ", "; then ((0)); fi")
	}

	if s.Background {
		w.inOwnProcess(s)
		w.isolate(s)
		w.wrap(s, "", redirections)
	}
	if followsJump { // the interpreter completes the enclosing if, case or list before it leaves a loop
		w.wrap(s, `case "$((`+jumpVariable+`))" in 0) `, ";; *) "+statusHook+` "$?";; esac`)
	}
}

// moveRedirections removes the redirections of a statement's output, and returns them.
func (w *rewriter) moveRedirections(s *syntax.Stmt) (text string) {
	if s.Cmd == nil {
		return ""
	}
	outputs := []syntax.RedirOperator{syntax.RdrOut, syntax.AppOut, syntax.RdrAll, syntax.AppAll, syntax.DplOut}
	for _, r := range s.Redirs {
		if !slices.Contains(outputs, r.Op) {
			continue
		}
		start, end := r.Pos().Offset(), r.Word.End().Offset()
		text += " " + w.take(start, end)
		w.replace(start, end, "")
	}
	return text
}

// isolate makes a statement that has a goroutine of its own run inside jobHook.
func (w *rewriter) isolate(s *syntax.Stmt) {
	w.wrap(s, "{ { "+saveStatus+"; "+jobFunction+"() { "+restoreStatus+"; ", "; }; "+jobHook+withoutErrExit+"; }")
}

func (w *rewriter) command(s *syntax.Stmt, in scope) {
	switch c := s.Cmd.(type) {
	case nil:
	case *syntax.CallExpr:
		w.substitutions(c, in)
		w.call(c, in)
	case *syntax.BinaryCmd:
		if isPipe(c) {
			w.pipe(c, in)
		} else {
			w.statement(c.X, in.tested())
			w.statement(c.Y, in)
		}
	case *syntax.Block:
		w.list(c.Stmts, in)
	case *syntax.Subshell:
		w.shellBody(c.Stmts, in.subshell())
		w.surround(c.Lparen.Offset(), c.Lparen.Offset()+1, "", w.enterSubshell())
	case *syntax.IfClause:
		for ; c != nil; c = c.Else {
			w.list(c.Cond, in.tested())
			w.list(c.Then, in)
		}
	case *syntax.CaseClause:
		w.caseClause(c, in)
	case *syntax.WhileClause:
		w.whileLoop(c, in)
	case *syntax.ForClause:
		w.forLoop(c, in)
	case *syntax.FuncDecl:
		w.statement(c.Body, scope{})
		w.wrap(c.Body, "{ "+enterFunction(c.Name.Value), "; }")
	case *syntax.TimeClause:
		w.timed(c, in)
	case *syntax.TestClause:
		w.substitutions(c, in)
		w.conditional(c)
	default:
		w.substitutions(c, in)
	}
}

func (w *rewriter) caseClause(c *syntax.CaseClause, in scope) {
	w.substitutions(c.Word, in)
	for _, item := range c.Items {
		for _, pattern := range item.Patterns {
			w.substitutions(pattern, in)
		}
		w.list(item.Stmts, in)
	}

	if hasSubstitution(c.Word) { // it sets $?, as in an assignment
		word := w.takeNode(c.Word)
		w.replace(c.Word.Pos().Offset(), c.Word.End().Offset(), `"$`+leftVariable+`"`)
		w.surround(c.Pos().Offset(), c.End().Offset(), "{ "+leftVariable+"="+word+"; ", "; }")
	}
}

func hasSubstitution(root syntax.Node) bool {
	for node := range syntax.Preorder(root) {
		if _, found := node.(*syntax.CmdSubst); found {
			return true
		}
	}
	return false
}

// timed replaces the keyword time, which the interpreter reports on standard output.
func (w *rewriter) timed(c *syntax.TimeClause, in scope) {
	command := ":"
	if c.Stmt != nil {
		w.statement(c.Stmt, in)
		command = w.take(span(c.Stmt))
	}
	started := fmt.Sprintf("%sstarted_%x_%d", ownPrefix, w.checksum, c.Pos().Offset())
	w.replace(c.Pos().Offset(), commandEnd(c), fmt.Sprintf(`{ %s %s; %s; %s "$%[2]s" %[5]t; }`, timerHook, started,
		command, timesHook, c.PosixFormat))
}

func isPipe(c *syntax.BinaryCmd) bool { return c.Op == syntax.Pipe || c.Op == syntax.PipeAll }

// pipe corrects the commands of a pipe. All but the last have a goroutine of their own.
func (w *rewriter) pipe(c *syntax.BinaryCmd, in scope) {
	commands := pipeCommands(c)
	for i, s := range commands {
		w.statement(s, in.subshell())
		w.inOwnProcess(s)
		w.reportStatus(s, i)
		if i < len(commands)-1 {
			w.isolate(s)
		} else {
			w.wrap(s, "{ { ", withoutErrExit+"; }")
		}
	}
}

func pipeCommands(c *syntax.BinaryCmd) []*syntax.Stmt {
	if earlier, ok := c.X.Cmd.(*syntax.BinaryCmd); ok && isPipe(earlier) {
		return append(pipeCommands(earlier), c.Y)
	}
	return []*syntax.Stmt{c.X, c.Y}
}

// substitutions corrects the command substitutions in the words of a node.
func (w *rewriter) substitutions(node syntax.Node, in scope) {
	syntax.Walk(node, func(node syntax.Node) bool {
		c, isSubstitution := node.(*syntax.CmdSubst)
		if !isSubstitution || len(c.Stmts) == 0 {
			return true
		}
		if readsFile := c.Stmts[0].Cmd == nil && len(c.Stmts) == 1; !readsFile {
			w.shellBody(c.Stmts, in.subshell())
			w.wrap(c.Stmts[0], "{ "+substitutionHook+withoutErrExit+"; "+w.enterSubshell(), "")
		}
		return false
	})
}

// call corrects a simple command.
func (w *rewriter) call(c *syntax.CallExpr, in scope) {
	if len(c.Args) == 0 {
		return
	}
	start, end := c.Pos().Offset(), c.End().Offset()
	switch c.Args[0].Lit() {
	case "break", "continue":
		w.jump(c, in)
		return
	case "eval", "source", ".": // their text may leave the loops around them
		w.surround(start, end, loopsVariable+"="+strconv.Itoa(in.loops)+" ", "")
		if in.loops > 0 {
			*in.hasJump = true
		}
	}
	if in.isTested { // it may be a function
		w.surround(start, end, testedVariable+"=1 ", "")
	}
}

// checkFailure adds the check of set -e.
func (w *rewriter) checkFailure(s *syntax.Stmt, in scope) {
	if in.isTested {
		return
	}
	switch c := s.Cmd.(type) {
	case *syntax.FuncDecl, *syntax.TimeClause:
		return
	case *syntax.BinaryCmd:
		if !isPipe(c) {
			return
		}
	case *syntax.Block, *syntax.IfClause, *syntax.CaseClause, *syntax.WhileClause, *syntax.ForClause:
		// The commands inside have had their checks, so only a redirection counts.
		if len(s.Redirs) > 0 && !s.Background {
			w.surround(c.Pos().Offset(), c.End().Offset(), "{ ", " || "+keepStatus(checkedVariable+" = 1")+"; }")
			w.wrap(s, "{ ", fmt.Sprintf(` || %s "$((%s))" "$((%[2]s = 0))"; }`, failedHook, checkedVariable))
		}
		return
	}
	w.wrap(s, "{ ", " || "+failedHook+" 0; }")
}
