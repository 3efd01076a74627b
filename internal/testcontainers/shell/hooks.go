package shell

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"path"
	"strconv"
	"time"

	"mvdan.cc/sh/v3/interp"
)

// ownPrefix starts the names of all commands and variables that the rewriter adds to a script.
const ownPrefix = "__kbroker_"

// The hooks are commands. Those that don't say otherwise leave $? as it is.
const (
	// statusHook returns its first argument as the exit code.
	statusHook = ownPrefix + "status"
	// failedHook follows a command that has failed, and applies set -e if its first argument is 0.
	failedHook = ownPrefix + "failed"
	// substitutionHook starts a command substitution.
	substitutionHook = ownPrefix + "substitution"
	// clockHook brings SECONDS up to date.
	clockHook = ownPrefix + "clock"
	// missingHook rejects the variable that its argument names, unless the script has set it.
	missingHook = ownPrefix + "missing"
	// enableHook is the builtin enable, which scripts don't have.
	enableHook = ownPrefix + "enable"
	// jobHook calls jobFunction, which is a background job or a command of a pipe, and returns its exit code.
	jobHook     = ownPrefix + "job"
	jobFunction = ownPrefix + "job_body"
)

// The hooks keep their state in variables, because each subshell needs a copy.
const (
	// statusVariable has $? from saveStatus until restoreStatus.
	statusVariable = ownPrefix + "saved"
	// testedVariable is exported while a command runs whose exit code is tested.
	testedVariable = ownPrefix + "tested"
	// checkedVariable tells failedHook that a compound command has failed, and not its redirection.
	checkedVariable = ownPrefix + "checked"
	// jumpVariable is the depth of the loop that a break or a continue is on its way to, or 0.
	jumpVariable = ownPrefix + "jump"
	// firstVariable is 1 at the start of a loop's first round.
	firstVariable = ownPrefix + "first"
	// wordVariable has the current word of a for loop.
	wordVariable = ownPrefix + "word"
	// clockVariable is the Unix time at which SECONDS was right.
	clockVariable = ownPrefix + "time"
	// leftVariable and rightVariable have the operands of a comparison.
	leftVariable, rightVariable = ownPrefix + "left", ownPrefix + "right"
)

const (
	saveStatus    = "((" + statusVariable + " = $?))"
	restoreStatus = statusHook + ` "$((` + statusVariable + `))"`
)

// keepStatus returns a command that evaluates arithmetic, and leaves $? as it is.
func keepStatus(arithmetic string) string { return statusHook + ` "$?" "$((` + arithmetic + `))"` }

// maxParallel limits the background jobs and pipes that one command has at a time.
const maxParallel = 256

// runHook runs a hook for the script of p. ctx must be that of the interpreter's exec handler.
func (s *Shell) runHook(ctx context.Context, p *Process, args []string) error {
	h := interp.HandlerCtx(ctx)
	status, argument := h.LastExitStatus, ""
	if len(args) > 1 {
		argument = args[1]
	}

	switch args[0] {
	case statusHook:
		status, _ = strconv.Atoi(argument) // the rewriter passes a number
	case failedHook:
		applies := argument == "0" && !h.Env.Get(testedVariable).Exported
		if applies && h.Builtin(ctx, []string{"test", "-o", "errexit"}) == nil {
			return interp.Exit(status)
		}
	case substitutionHook:
		if path.Base(p.Args[0]) == "bash" { // sh passes set -e on
			_ = h.Builtin(ctx, []string{"set", "+e"}) // it can't fail
		}
	case clockHook:
		update := fmt.Sprintf("((SECONDS += %d - %s, %[2]s = %[1]d, 1)) && ((1))", time.Now().Unix(), clockVariable)
		if err := h.Builtin(ctx, []string{"eval", update}); err != nil {
			return err
		}
	case missingHook:
		if !h.Env.Get(argument).IsSet() {
			return s.reject(ctx, Unsupportedf("the variable %s isn't supported", argument))
		}
	case enableHook:
		return h.Builtin(ctx, append([]string{"enable"}, args[1:]...))
	case jobHook:
		return s.runJob(ctx)
	default:
		return s.reject(ctx, Unsupportedf("the program %s isn't supported", args[0]))
	}
	return exitWith(status)
}

func exitWith(code int) error {
	if code == 0 {
		return nil
	}
	return Exit(code)
}

// runJob runs a background job or a command of a pipe. The interpreter has started a goroutine for it, where a panic
// would end the process.
func (s *Shell) runJob(ctx context.Context) (err error) {
	defer s.survivePanic(&err)
	defer s.parallel.Add(-1)
	if s.parallel.Add(1) > maxParallel {
		return s.abort(fmt.Errorf("a command has more than %d background jobs and pipes", maxParallel))
	}
	return interp.HandlerCtx(ctx).Builtin(ctx, []string{"eval", jobFunction + ` "$@"`})
}

// isOwnTrace reports whether a write is a line of set -x about something that the rewriter has added.
func isOwnTrace(data []byte) bool {
	return bytes.HasPrefix(data, []byte("+ ")) && bytes.Contains(data, []byte(ownPrefix))
}

// withoutOwnTrace is a writer that drops those lines.
type withoutOwnTrace struct{ io.Writer }

func (w withoutOwnTrace) Write(data []byte) (int, error) {
	if isOwnTrace(data) {
		return len(data), nil
	}
	return w.Writer.Write(data)
}
