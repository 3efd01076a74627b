// Package shell runs the commands and scripts of a container that exists only in this process. The interpreter is that
// of mvdan.cc/sh, the files are in memory, and the programs are Go functions.
//
// Nothing runs on the host, or reads or writes the host's files. The interpreter's handlers lead to [Files] and to the
// programs. In some places it goes past its handlers, or skips what it doesn't know; guards.go rejects or replaces
// those. Read the library's calls of os, filepath, user, exec and unix again when you upgrade it.
//
// The interpreter's control flow differs from Bash's, mostly in loops and set -e, so rewrite.go corrects each script
// before it runs, with the commands of hooks.go. builtins.go replaces echo, printf and test. bash_test.go compares
// generated scripts with Bash. A panic ends only the command that has caused it.
package shell

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/interp"
)

const (
	// ExitUnsupported is the exit code of a command that doesn't exist.
	ExitUnsupported = 127
	// Address is the container's IP address.
	Address = "127.0.0.1"
	// maxDepth limits the programs that run inside each other. The library limits functions, eval and source.
	maxDepth = 32
)

// defaultVariables also keep the interpreter from asking the host for the user.
var defaultVariables = []string{"HOME=/home/appuser", "UID=1000", "EUID=1000", "GID=1000",
	"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}

// Program is a program of the container. It returns nil, an [Exit], the result of [Unsupportedf], or an error that is
// printed and means exit code 1.
type Program func(ctx context.Context, p *Process) error

// Exit is an exit code.
type Exit = interp.ExitStatus

type unsupportedError struct{ error }

// Unsupportedf returns the error for something that a real container could do.
func Unsupportedf(format string, args ...any) error {
	return unsupportedError{fmt.Errorf(format, args...)}
}

// Process is one call of a program.
type Process struct {
	// Args starts with the program's name.
	Args []string
	Dir  string
	// Env has the exported variables as NAME=VALUE. A later entry overrides an earlier one.
	Env []string
	// Stdin may be nil.
	Stdin          io.Reader
	Stdout, Stderr io.Writer

	shell *Shell
	depth int
}

// Path returns the absolute path of a file that the process names.
func (p *Process) Path(name string) string { return resolve(p.Dir, name) }

// Getenv returns a variable, or "".
func (p *Process) Getenv(name string) string { return expand.ListEnviron(p.Env...).Get(name).String() }

// Input returns the standard input, which is empty if there is none.
func (p *Process) Input() io.Reader { return cmp.Or[io.Reader](p.Stdin, strings.NewReader("")) }

// Shell runs one command of a container, with all that it starts.
type Shell struct {
	Files    *Files
	Hostname string
	// Programs returns one of the image's programs by its path or name, or nil.
	Programs func(name string) Program
	// Probe returns an error unless the container listens on HOST:PORT.
	Probe func(address string) error
	// Changed returns a channel that is closed when files have arrived or a port has opened. Scripts poll for both, so it
	// ends a short sleep early.
	Changed func() <-chan struct{}
	// Report, if set, is called with the problem that ends the command. That of a background job may come after Run.
	Report func(problem error)

	stop       context.CancelFunc
	background sync.WaitGroup
	rehearsal  *rehearsal // nil unless this is one
	// parallel is the number of background jobs and pipes.
	parallel  atomic.Int32
	startedAt time.Time
	// nextCount is the time after startedAt at which checkVariables counts again.
	nextCount atomic.Int64
	// serial numbers pipes and subshells.
	serial atomic.Int64
	// statuses has the exit code of each pipeCommand until its pipe has ended.
	statuses sync.Map

	mu      sync.Mutex
	problem error
	// changed is the result of Changed from before the script's latest poll.
	changed <-chan struct{}
}

// Run runs the command, and returns its exit code. Background jobs go on until ctx ends. The first thing that is
// unsupported or exceeds a limit ends all of it: a pipe would otherwise hide the failure, and a loop repeat it forever.
func (s *Shell) Run(ctx context.Context, p Process) (exitCode int, problem error) {
	ctx, s.stop = context.WithCancel(ctx)
	s.changed = s.Changed()
	s.startedAt = time.Now()
	p.Stdout, p.Stderr = withoutOwnTrace{p.Stdout}, withoutOwnTrace{untilProblem{s, p.Stderr}}
	p.shell, p.Dir = s, resolve("/", p.Dir)
	p.Env = slices.Concat(defaultVariables, []string{"HOSTNAME=" + s.Hostname}, p.Env)

	exit, _ := errors.AsType[Exit](s.execute(ctx, p))
	stopped := ctx.Err() != nil
	go func() {
		s.background.Wait()
		s.stop()
	}()

	s.mu.Lock()
	defer s.mu.Unlock()
	if stopped {
		exit = ExitUnsupported
	}
	return int(exit), s.problem
}

// untilProblem drops what programs write once a problem has ended the command. They only report their cancellation.
type untilProblem struct {
	shell  *Shell
	stderr io.Writer
}

func (u untilProblem) Write(b []byte) (int, error) {
	u.shell.mu.Lock()
	hasEnded := u.shell.problem != nil
	u.shell.mu.Unlock()
	if hasEnded {
		return len(b), nil
	}
	return u.stderr.Write(b)
}

// execute runs a program, and returns nil or an Exit.
func (s *Shell) execute(ctx context.Context, p Process) (err error) {
	defer s.survivePanic(&err)
	if p.depth++; p.depth > maxDepth {
		return s.abort(fmt.Errorf("%s runs inside more than %d other programs", p.Args[0], maxDepth))
	}
	program := s.find(&p)
	if program == nil {
		s.rehearsal.noteMissing(p.Path(p.Args[0]), s.stop)
		return s.reject(ctx, Unsupportedf("the program %s isn't supported", p.Args[0]))
	}

	defer interruptPipes(ctx, p.Stdin, p.Stdout)()
	return s.exitOf(ctx, p.Args[0], p.Stderr, program(ctx, &p))
}

// exitOf converts the result of a program to nil or an Exit.
func (s *Shell) exitOf(ctx context.Context, name string, stderr io.Writer, err error) error {
	if exit, isExit := errors.AsType[Exit](err); isExit || err == nil {
		return exitWith(int(exit))
	}
	if _, isUnsupported := errors.AsType[unsupportedError](err); isUnsupported {
		return s.reject(ctx, err)
	}
	if isBrokenPipe(err) {
		return Exit(exitBrokenPipe)
	}
	if ctx.Err() == nil {
		fmt.Fprintf(stderr, "%s: %v\n", name, err)
	}
	return Exit(1)
}

// survivePanic turns a panic into the end of the command. It must be deferred.
func (s *Shell) survivePanic(result *error) {
	if cause := recover(); cause != nil {
		*result = s.abort(fmt.Errorf("kbroker's shell failed: %v", cause))
	}
}

// find returns the program of a process, or nil. A file comes before a Go function.
func (s *Shell) find(p *Process) Program {
	name := p.Args[0]
	if file, found := s.locate(p, name); found {
		return func(ctx context.Context, p *Process) error { return s.runFile(ctx, *p, file) }
	}
	if program := s.Programs(name); program != nil {
		return withLastOutput(program)
	}
	return utility(path.Base(name))
}

// locate returns the path of a file. It searches PATH unless the name has a slash.
func (s *Shell) locate(p *Process, name string) (file string, found bool) {
	directories := []string{p.Dir}
	if !strings.Contains(name, "/") {
		directories = strings.Split(p.Getenv("PATH"), ":")
	}
	for _, directory := range directories {
		file = resolve(p.Path(directory), name)
		if _, err := s.Files.Read(file); err == nil {
			return file, true
		}
	}
	return "", false
}

// reject is like abort, but ignores the problem of a program that has been stopped.
func (s *Shell) reject(ctx context.Context, problem error) error {
	if ctx.Err() != nil {
		return Exit(ExitUnsupported)
	}
	return s.abort(problem)
}

// abort ends the whole command, and returns the exit code.
func (s *Shell) abort(problem error) error {
	defer s.stop()
	s.mu.Lock()
	isFirst := s.problem == nil
	s.problem = cmp.Or(s.problem, problem)
	s.mu.Unlock()

	if isFirst && s.Report != nil {
		s.Report(problem)
	}
	return Exit(ExitUnsupported)
}

// runFile runs a script with the program that its first line names. As all files belong to the one user, it doesn't
// insist on their modes.
func (s *Shell) runFile(ctx context.Context, p Process, file string) error {
	content, err := s.Files.Read(file)
	if err != nil {
		return err
	}
	interpreter := []string{"sh"}
	if line, _, _ := strings.Cut(string(content[:min(len(content), 256)]), "\n"); strings.HasPrefix(line, "#!") {
		interpreter = strings.Fields(line[2:])
	}
	p.Args = slices.Concat(interpreter, []string{file}, p.Args[1:])
	return s.execute(ctx, p)
}

// sh implements sh and bash. A login shell has no profile to read.
func sh(ctx context.Context, p *Process) error {
	var settings []string
	args, isCommand := p.Args[1:], false
	for ; len(args) > 0 && strings.HasPrefix(args[0], "-"); args = args[1:] {
		if args[0] == "--login" || args[0] == "--" {
			continue
		}
		for _, letter := range args[0][1:] {
			switch {
			case letter == 'c':
				isCommand = true
			case letter == 'o' && len(args) > 1:
				args = args[1:]
				settings = append(settings, "-o", args[0])
			case letter != 'l':
				settings = append(settings, "-"+string(letter))
			}
		}
	}

	var script []byte
	var file string
	var err error
	switch {
	case len(args) == 0:
		script, err = io.ReadAll(io.LimitReader(p.Input(), maxScriptBytes+1))
	case isCommand:
		script, args = []byte(args[0]), args[1:]
	default:
		file = args[0]
		script, err = p.shell.readScript(p.Path(file))
	}
	if err != nil {
		return err
	}
	if len(args) == 0 {
		args = p.Args[:1]
	}
	return p.shell.interpret(ctx, p, string(script), origin{name: args[0], file: file},
		slices.Concat(withoutErrTrace(settings), []string{"--"}, args[1:]))
}

// readScript returns a script that is about to run. A missing one is unsupported, because the real image may have it.
func (s *Shell) readScript(file string) ([]byte, error) {
	content, err := s.Files.Read(file)
	if err != nil {
		s.rehearsal.noteMissing(file, s.stop)
		return nil, Unsupportedf("the script %s doesn't exist", file)
	}
	return content, s.Files.update(file, func(f *File) { f.Used = true })
}

// interpret runs a script. Its name is $0, and settings are the arguments of the builtin set.
func (s *Shell) interpret(ctx context.Context, p *Process, script string, from origin, settings []string) error {
	corrected, err := prepare(script, from)
	if err != nil {
		return err
	}
	file, err := parse(corrected, from.name)
	if err != nil {
		return err
	}
	variables := newEnvironment(p.Env)
	variables.noteUsers(script + " " + strings.Join(settings, " "))

	runner, err := interp.New(interp.Dir("/"), interp.Env(variables), interp.Params(settings...),
		interp.StdIO(p.Stdin, p.Stdout, p.Stderr),
		interp.CallHandler(func(ctx context.Context, args []string) ([]string, error) {
			return s.guardCall(ctx, p, variables, args), nil
		}),
		interp.ExecHandlers(func(interp.ExecHandlerFunc) interp.ExecHandlerFunc {
			return func(ctx context.Context, args []string) error { return s.dispatch(ctx, p, args) }
		}),
		interp.OpenHandler(s.open), interp.StatHandler(s.stat), interp.AccessHandler(s.access),
		interp.ReadDirHandler2(func(_ context.Context, name string) ([]fs.DirEntry, error) { return s.Files.list(name) }),
		interp.ProcSubstHandler(rejectSubstitution))
	if err != nil {
		return Unsupportedf("an option of %s isn't supported: %v", p.Args[0], err)
	}
	runner.Dir = p.Dir // interp.Dir would look for it on the host

	ended := make(chan struct{})
	defer close(ended)
	s.background.Go(func() {
		<-ended
		runner.WaitBackground()
	})
	if err := runner.Run(ctx, disableBuiltins()); err != nil {
		return err
	}
	return runner.Run(ctx, file)
}

// dispatch runs a command of p's script that is neither a function nor one of the interpreter's builtins.
func (s *Shell) dispatch(ctx context.Context, p *Process, args []string) error {
	if strings.HasPrefix(args[0], ownPrefix) {
		return s.runHook(ctx, p, args)
	}
	if isBuiltin, err := s.runBuiltin(ctx, args); isBuiltin {
		return err
	}
	return s.execute(ctx, p.child(ctx, args))
}

// child returns the process for a command of p's script. ctx must be that of a handler.
func (p *Process) child(ctx context.Context, args []string) Process {
	h := interp.HandlerCtx(ctx)
	child := Process{Args: args, Dir: h.Dir, Stdin: h.Stdin, Stdout: h.Stdout, Stderr: h.Stderr, shell: p.shell,
		depth: p.depth, Env: slices.Clone(defaultVariables)}
	for name := range h.Env.Each {
		// Each also yields the values that an inner scope hides.
		v := h.Env.Get(name)
		if v.Exported && v.IsSet() && v.Kind == expand.String && !strings.HasPrefix(name, ownPrefix) {
			child.Env = append(child.Env, name+"="+v.String())
		}
	}
	return child
}
