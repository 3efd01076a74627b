package shell

import (
	"bytes"
	"cmp"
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
	// subshellHook starts any subshell.
	subshellHook = ownPrefix + "subshell"
	// pipeHook precedes a pipe, and gives it a number.
	pipeHook = ownPrefix + "pipe"
	// pipeCommandHook follows the command of a pipe whose index is its argument.
	pipeCommandHook = ownPrefix + "pipe_command"
	// statusesHook follows a simple command, or the pipe whose number is its argument.
	statusesHook = ownPrefix + "statuses"
	// variableHook brings the variable that its argument names up to date. The script's file follows.
	variableHook = ownPrefix + "variable"
	// timerHook stores the time in the variable that its argument names.
	timerHook = ownPrefix + "timer"
	// timesHook prints the time since its first argument. The second is true for POSIX's format.
	timesHook = ownPrefix + "times"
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
	// loopsVariable is the number of loops around an eval or a source, while it runs.
	loopsVariable = ownPrefix + "loops"
	// firstVariable is 1 at the start of a loop's first round.
	firstVariable = ownPrefix + "first"
	// wordVariable has the current word of a for loop, and wordsVariable all of them as it starts.
	wordVariable, wordsVariable = ownPrefix + "word", ownPrefix + "words"
	// clockVariable is the Unix time at which SECONDS was right.
	clockVariable = ownPrefix + "time"
	// pipeVariable is the number of the latest pipe.
	pipeVariable = ownPrefix + "pipe_number"
	// These are the sources of PIPESTATUS, FUNCNAME, BASHPID and BASH_SUBSHELL.
	statusesVariable  = ownPrefix + "last_statuses"
	callsVariable     = ownPrefix + "calls"
	processVariable   = ownPrefix + "process"
	subshellsVariable = ownPrefix + "subshells"
	// leftVariable and rightVariable have the operands of a comparison, a break or a case.
	leftVariable, rightVariable = ownPrefix + "left", ownPrefix + "right"
)

const (
	saveStatus    = "((" + statusVariable + " = $?))"
	restoreStatus = statusHook + ` "$((` + statusVariable + `))"`
)

// keepStatus returns a command that evaluates arithmetic, and leaves $? as it is.
func keepStatus(arithmetic string) string { return statusHook + ` "$?" "$((` + arithmetic + `))"` }

// number returns the value of one of those variables, or 0. ctx must be that of a handler.
func number(ctx context.Context, variable string) int {
	n, _ := strconv.Atoi(interp.HandlerCtx(ctx).Env.Get(variable).Str)
	return n
}

// maxParallel limits the background jobs and pipes that one command has at a time.
const maxParallel = 256

// runHook runs a hook for the script of p. ctx must be that of the interpreter's exec handler.
func (s *Shell) runHook(ctx context.Context, p *Process, args []string) (err error) {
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
	case subshellHook:
		err = assign(ctx, fmt.Sprintf("%s=$(($$ + %d)) %s=$((%[3]s + 1))", processVariable, s.serial.Add(1),
			subshellsVariable))
	case pipeHook:
		err = assign(ctx, fmt.Sprintf("%s=%d", pipeVariable, s.serial.Add(1)))
	case pipeCommandHook:
		s.statuses.Store(pipeCommand{h.Env.Get(pipeVariable).Str, argument}, status)
	case statusesHook:
		err = assign(ctx, statusesVariable+"=("+cmp.Or(s.takeStatuses(argument), strconv.Itoa(status))+")")
	case variableHook:
		err = assign(ctx, update(argument, args[len(args)-1]))
	case timerHook:
		err = assign(ctx, argument+"="+time.Since(s.startedAt).String())
	case timesHook:
		started, _ := time.ParseDuration(argument) // it comes from timerHook
		fmt.Fprint(h.Stderr, formatTimes(time.Since(s.startedAt)-started, args[len(args)-1] == "true"))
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
	return cmp.Or(err, exitWith(status))
}

// formatTimes returns the output of time. The container's programs have no CPU time of their own.
func formatTimes(elapsed time.Duration, isPOSIX bool) string {
	if isPOSIX {
		return fmt.Sprintf("real %.2f\nuser 0.00\nsys 0.00\n", elapsed.Seconds())
	}
	return fmt.Sprintf("\nreal\t%dm%.3fs\nuser\t0m0.000s\nsys\t0m0.000s\n", elapsed/time.Minute,
		(elapsed % time.Minute).Seconds())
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
