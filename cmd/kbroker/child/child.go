// Package child runs the command of "kbroker exec" as if its caller had started it directly.
//
// The command stays in the caller's process group, so the terminal, job control, pipelines and a CI runner's cleanup
// reach it as usual. A signal that is sent only to this process is passed on. One that is sent to the whole group is
// not, because a second SIGINT makes test runners skip their cleanup. A witness tells the two apart.
package child

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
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

// shell runs the witness, and scripts that name no interpreter.
const shell = "/bin/sh"

// Command describes a program to run.
type Command struct {
	// Args starts with the program's name. If a name occurs twice in Env, the later value applies.
	Args, Env      []string
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	// The program is killed when Abort is closed.
	Abort <-chan struct{}
}

// Exit describes how a command ended.
type Exit struct {
	// Code is the exit code that a shell would report.
	Code int
	// Interrupted is set if the command died of SIGINT. The caller should clean up, and then call DieOfInterrupt.
	Interrupted bool
}

// Run runs a command. The error is set if the command wasn't started, for example because ctx was already done. Run
// permanently takes over this process's signals.
func Run(ctx context.Context, c Command) (Exit, error) {
	signals := catchSignals()
	defer signals.close()
	if err := ctx.Err(); err != nil {
		return Exit{Code: 1}, fmt.Errorf("the command was not run: %w", err)
	}
	if exit, ok := signals.receivedEarly(); ok {
		return exit, nil
	}

	// On Linux, the command's lifetime is tied to the thread that started it.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	attributes, release := tieToParent()
	defer release()

	cmd, err := c.start(ctx, attributes)
	if err != nil {
		code, err := startFailure(c.Args[0], err)
		return Exit{Code: code}, err
	}
	signals.relayTo(cmd.Process)

	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	select {
	case err = <-exited:
	case <-c.Abort:
		_ = cmd.Process.Kill() // this fails only if the command has already exited
		err = <-exited
	}
	if cmd.ProcessState == nil {
		return Exit{Code: 1}, err
	}
	return exitOf(cmd.ProcessState), nil
}

// start starts the command. Like env(1) and shells, it passes a script without a #! line to the shell.
func (c Command) start(ctx context.Context, attributes *syscall.SysProcAttr) (*exec.Cmd, error) {
	prepare := func(name string, args []string) *exec.Cmd {
		cmd := exec.CommandContext(context.WithoutCancel(ctx), name, args...)
		cmd.Env = c.Env
		cmd.Stdin, cmd.Stdout, cmd.Stderr = c.Stdin, c.Stdout, c.Stderr
		cmd.SysProcAttr = attributes
		if errors.Is(cmd.Err, exec.ErrDot) { // the user's shell would run it too, such as gradlew on Windows
			cmd.Err = nil
		}
		return cmd
	}

	cmd := prepare(c.Args[0], c.Args[1:])
	err := cmd.Start()
	if errors.Is(err, syscall.ENOEXEC) && isText(cmd.Path) {
		cmd = prepare(shell, append([]string{"--", cmd.Path}, c.Args[1:]...))
		err = cmd.Start()
	}
	return cmd, err
}

// isText reports whether a file's first line is text. A binary for another system is not.
func isText(path string) bool {
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()

	const sampleBytes = 256
	sample, err := io.ReadAll(io.LimitReader(file, sampleBytes))
	firstLine, _, _ := bytes.Cut(sample, []byte("\n"))
	return err == nil && bytes.IndexByte(firstLine, 0) < 0
}

func exitOf(state *os.ProcessState) Exit {
	if status, ok := state.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return killedBy(status.Signal())
	}
	return Exit{Code: state.ExitCode()}
}

func killedBy(s syscall.Signal) Exit {
	return Exit{Code: codeSignalBase + int(s), Interrupted: s == syscall.SIGINT}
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
