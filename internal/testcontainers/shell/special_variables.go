package shell

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"mvdan.cc/sh/v3/interp"
	"mvdan.cc/sh/v3/syntax"
)

// The interpreter leaves most of Bash's own variables unset. Those that change are set before each statement that
// mentions them.
var (
	constantVariables = map[string]string{"BASH": "/bin/bash", "BASH_VERSION": "5.2.0(1)-release", "OPTERR": "1",
		"OSTYPE": "linux-gnu", "PS4": "+ ", "SHELL": "/bin/bash", "TERM": "dumb"}
	providedVariables = []string{"BASHPID", "BASH_SOURCE", "BASH_SUBSHELL", "BASH_VERSINFO", "EPOCHREALTIME",
		"EPOCHSECONDS", "FUNCNAME", "PIPESTATUS", "SECONDS"}
	// missingVariables are rejected, unless the script has set them or has a default for them.
	missingVariables = []string{"_", "BASHOPTS", "BASH_ARGV0", "BASH_COMMAND", "BASH_LINENO", "GROUPS", "HOSTTYPE",
		"MACHTYPE", "SHELLOPTS", "SHLVL"}
)

// provideVariables adds the hooks for the variables that a statement may use.
func (w *rewriter) provideVariables(s *syntax.Stmt) {
	if hooks := w.variableHooks(s); hooks != "" {
		w.wrap(s, "{ "+hooks, "; }")
	}
}

// variableHooks returns the commands that must precede a node. The statements inside it have their own.
func (w *rewriter) variableHooks(root syntax.Node) (hooks string) {
	var text strings.Builder // arithmetic uses a variable without a $
	syntax.Walk(root, func(node syntax.Node) bool {
		switch node := node.(type) {
		case *syntax.Stmt:
			return node == root
		case *syntax.Lit:
			text.WriteString(node.Value)
		case *syntax.SglQuoted:
			text.WriteString(node.Value)
		case *syntax.ParamExp:
			if node.Param != nil && slices.Contains(missingVariables, node.Param.Value) && !hasDefault(node) {
				hooks += missingHook + " " + node.Param.Value + "; "
			}
		}
		return true
	})

	for _, name := range providedVariables {
		if strings.Contains(text.String(), name) {
			hooks += variableHook + " " + name + " " + quote(w.file) + "; "
		}
	}
	return hooks
}

func hasDefault(p *syntax.ParamExp) bool {
	return p.Exp != nil && (p.Exp.Op == syntax.DefaultUnset || p.Exp.Op == syntax.DefaultUnsetOrNull)
}

func quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

// update returns the command that brings one of providedVariables up to date, for a statement in a file or in "".
func update(name, file string) string {
	now := time.Now()
	switch name {
	case "BASHPID":
		return "BASHPID=${" + processVariable + "-$$}"
	case "BASH_SOURCE":
		if file == "" {
			return "BASH_SOURCE=()"
		}
		return "BASH_SOURCE=(" + quote(file) + ")"
	case "BASH_SUBSHELL":
		return "BASH_SUBSHELL=$((" + subshellsVariable + "))"
	case "BASH_VERSINFO":
		return "BASH_VERSINFO=(5 2 0 1 release)"
	case "EPOCHREALTIME":
		return fmt.Sprintf("EPOCHREALTIME=%d.%06d", now.Unix(), now.Nanosecond()/1000)
	case "EPOCHSECONDS":
		return fmt.Sprintf("EPOCHSECONDS=%d", now.Unix())
	case "FUNCNAME":
		if file == "" {
			return `FUNCNAME=("${` + callsVariable + `[@]}")`
		}
		return `FUNCNAME=("${` + callsVariable + `[@]}" ${` + callsVariable + `+"main"})`
	case "PIPESTATUS":
		return `PIPESTATUS=("${` + statusesVariable + `[@]}")`
	}
	return fmt.Sprintf("SECONDS=$((SECONDS + %d - %s)) %[2]s=%[1]d", now.Unix(), clockVariable)
}

// assign runs assignments in the shell of a hook, and hides them from set -x.
func assign(ctx context.Context, assignments string) error {
	return interp.HandlerCtx(ctx).Builtin(ctx, []string{"eval", "{ " + assignments + "; } 2> /dev/null"})
}

// enterFunction returns the commands that start the body of a function.
func enterFunction(name string) string {
	return fmt.Sprintf(`%s; local %s=(%s "${%[2]s[@]}"); %[4]s; `, saveStatus, callsVariable, quote(name), restoreStatus)
}

// enterSubshell returns the command that starts a subshell, if the script can tell.
func (w *rewriter) enterSubshell() string {
	if !w.usesProcess {
		return ""
	}
	return "{ " + subshellHook + withoutErrExit + "; "
}

// inOwnProcess makes a job or a command of a pipe count as a subshell, unless it is one already.
func (w *rewriter) inOwnProcess(s *syntax.Stmt) {
	if _, isSubshell := s.Cmd.(*syntax.Subshell); w.usesProcess && !isSubshell {
		w.wrap(s, "{ "+w.enterSubshell(), "; }")
	}
}

// recordStatus keeps the exit code of a simple command, or those of a pipe, for PIPESTATUS.
func (w *rewriter) recordStatus(s *syntax.Stmt) {
	if !w.usesPipeStatus {
		return
	}
	switch c := s.Cmd.(type) {
	case *syntax.CallExpr, *syntax.DeclClause, *syntax.LetClause, *syntax.TestClause, *syntax.ArithmCmd, *syntax.Subshell:
		w.wrap(s, "{ ", "; "+statusesHook+"; }")
	case *syntax.BinaryCmd:
		if isPipe(c) {
			w.wrap(s, "{ "+pipeHook+"; ", "; "+statusesHook+` "$`+pipeVariable+`"; }`)
		}
	}
}

// reportStatus makes a command of a pipe report its exit code, also if it calls exit.
func (w *rewriter) reportStatus(s *syntax.Stmt, index int) {
	if w.usesPipeStatus {
		w.wrap(s, "{ ( { ", withoutErrExit+" ); "+pipeCommandHook+" "+strconv.Itoa(index)+"; }")
	}
}

// pipeCommand identifies a command of a running pipe.
type pipeCommand struct{ pipe, index string }

// takeStatuses returns the exit codes of a pipe that has ended, separated by spaces.
func (s *Shell) takeStatuses(pipe string) (statuses string) {
	for index := 0; ; index++ {
		status, found := s.statuses.LoadAndDelete(pipeCommand{pipe, strconv.Itoa(index)})
		if !found {
			return statuses
		}
		statuses += fmt.Sprint(" ", status)
	}
}
