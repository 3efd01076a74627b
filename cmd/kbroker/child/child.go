// Package child runs the command of "kbroker exec" as if its caller had started it directly. The command stays in the
// caller's process group, so the terminal, job control and a CI runner's cleanup reach it as usual.
package child

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
)

// The exit codes that shells use.
const (
	codeNotExecutable = 126
	codeNotFound      = 127
	codeSignalBase    = 128
)

// Command describes a program to run.
type Command struct {
	// Args starts with the program's name. If a name occurs twice in Env, the later value applies.
	Args, Env      []string
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	// The program is killed when Abort is closed.
	Abort <-chan struct{}
}

// Run runs a command and returns its exit code. The error is set if the command couldn't be started. Run permanently
// takes over this process's signals, and passes them on.
func Run(ctx context.Context, c Command) (code int, err error) {
	cmd := exec.CommandContext(ctx, c.Args[0], c.Args[1:]...)
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = c.Env, c.Stdin, c.Stdout, c.Stderr
	if errors.Is(cmd.Err, exec.ErrDot) { // the user's shell would run it too, such as gradlew on Windows
		cmd.Err = nil
	}
	signals := make(chan os.Signal, len(caughtSignals))
	for _, s := range caughtSignals {
		if !signal.Ignored(s) { // under nohup, the command must inherit that SIGHUP is ignored
			signal.Reset(s)
			signal.Notify(signals, s)
		}
	}
	// On Linux, the command's lifetime is tied to the thread that started it.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	defer tieToParent(cmd)()
	if err := cmd.Start(); err != nil {
		return startFailure(c.Args[0], err)
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	for { // signaling fails only if the command has already exited
		select {
		case s := <-signals:
			if !reachesCommand(s) {
				_ = cmd.Process.Signal(s)
			}
		case <-c.Abort:
			c.Abort = nil
			_ = cmd.Process.Kill()
		case err := <-exited:
			if cmd.ProcessState == nil {
				return 1, err
			}
			return exitCodeOf(cmd.ProcessState), nil
		}
	}
}

func exitCodeOf(state *os.ProcessState) int {
	if status, ok := state.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return codeSignalBase + int(status.Signal())
	}
	return state.ExitCode()
}

// startFailure explains why a program couldn't be started.
func startFailure(name string, err error) (code int, _ error) {
	notFound := errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist)
	_, lookupErr := exec.LookPath(name)
	switch {
	case !notFound:
		return codeNotExecutable, fmt.Errorf("can't run %q: %w", name, err)
	case lookupErr == nil:
		return codeNotFound, fmt.Errorf("can't run %q: its interpreter was not found. Check its #! line, which must not "+
			"end with CRLF", name)
	case strings.ContainsAny(name, " ="):
		return codeNotFound, fmt.Errorf("command %q was not found. It runs without a shell: pass each argument "+
			"separately, and set variables with --env", name)
	}
	return codeNotFound, fmt.Errorf("command %q was not found", name)
}
