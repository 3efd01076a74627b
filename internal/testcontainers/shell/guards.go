package shell

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/interp"
	"mvdan.cc/sh/v3/syntax"
)

const (
	maxScriptBytes = 1 << 20
	// maxParallel limits the background jobs and pipes that one command has at a time.
	maxParallel = 256
	// notOnHost precedes the path of a script for source. The interpreter looks for the script on the host before it asks
	// its handler, and Go makes no system call for a path with a zero byte.
	notOnHost = "/\x00"
)

// parse parses a script, and rejects the syntax for which the interpreter would go to the host or skip a command.
func parse(script, name string) (*syntax.File, error) {
	if len(script) > maxScriptBytes {
		return nil, Unsupportedf("the script %s is larger than %d MiB", name, maxScriptBytes>>20)
	}
	file, err := syntax.NewParser().Parse(strings.NewReader(script), name)
	if err != nil {
		return nil, Unsupportedf("a script can't be parsed: %v", err)
	}

	documents := map[syntax.Node]bool{}
	for node := range syntax.Preorder(file) {
		if redirection, ok := node.(*syntax.Redirect); ok {
			documents[redirection.Hdoc] = true // a tilde is only text there
		}
		if !documents[node] && !isSupported(node) {
			return nil, Unsupportedf("the shell syntax %.100s isn't supported", script[node.Pos().Offset():node.End().Offset()])
		}
	}
	return file, nil
}

// otherHome matches ~user, which the interpreter looks up among the host's users.
var otherHome = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(^|[:={,}])~[^/:]`) })

func isSupported(node syntax.Node) bool {
	switch node := node.(type) {
	case *syntax.ProcSubst, *syntax.CoprocClause:
		return false
	case *syntax.UnaryTest:
		return node.Op != syntax.TsUsrOwn && node.Op != syntax.TsGrpOwn // they ask the host for the user
	case *syntax.Word:
		return !slices.ContainsFunc(node.Parts, func(part syntax.WordPart) bool {
			literal, isUnquoted := part.(*syntax.Lit)
			return isUnquoted && otherHome().MatchString(literal.Value)
		})
	case *syntax.DeclClause:
		return !slices.ContainsFunc(node.Args, func(a *syntax.Assign) bool {
			return a.Name == nil && hasOtherOption(a.Value.Lit(), "aAfgprx")
		})
	case *syntax.Redirect:
		isStandard := func(descriptor string) bool { return slices.Contains([]string{"0", "1", "2", "-"}, descriptor) }
		if node.N != nil && !isStandard(node.N.Value) {
			return false
		}
		if node.Op == syntax.DplIn || node.Op == syntax.DplOut {
			return isStandard(node.Word.Lit())
		}
		return node.Op != syntax.RdrInOut && node.Op != syntax.RdrClob
	}
	return true
}

// hasOtherOption reports whether an argument has an option that isn't among the letters.
func hasOtherOption(argument, letters string) bool {
	return strings.HasPrefix(argument, "-") && strings.Trim(argument, "-"+letters) != ""
}

// rejectSubstitution keeps the interpreter from creating a named pipe on the host, even in text that parse misses.
func rejectSubstitution(context.Context, syntax.ProcOperator) (*interp.ProcSubstFile, error) {
	return nil, Unsupportedf("process substitution isn't supported")
}

// guardCall returns the command that the interpreter runs in place of args.
func (s *Shell) guardCall(ctx context.Context, parent *Process, args []string) []string {
	failure := []string{"eval", "(exit " + strconv.Itoa(ExitUnsupported) + ")"}
	if !s.admit(ctx) {
		_ = s.abort(fmt.Errorf("a command has more than %d background jobs and pipes", maxParallel))
		return failure
	}
	if s.rehearsal != nil && path.Base(args[0]) == "sleep" {
		s.rehearsal.waited.Store(true)
		return []string{"break"}
	}
	if !interp.IsBuiltin(args[0]) {
		return args
	}

	p := parent.child(ctx, args)
	replacement, err := s.guardBuiltin(&p)
	if err != nil {
		_ = s.reject(ctx, err)
		return failure
	}
	return replacement
}

// guardBuiltin lets the builtins pass that stay in the container, with the options that the interpreter has.
func (s *Shell) guardBuiltin(p *Process) (replacement []string, _ error) {
	args := p.Args
	name, operands := args[0], args[1:]
	if len(operands) == 0 {
		operands = []string{""}
	}

	options := ""
	switch name {
	case ":", "true", "false", "echo", "exit", "return", "break", "continue", "shift", "getopts":
		return args, nil
	case "cd", "exec", "printf", "wait", "umask":
		operands = operands[:1]
	case "read":
		options = "adnNprs"
	case "unset":
		options = "fv"
	case "pwd": // -P would resolve the host's links
		options, args = "LP", args[:1]

	case "test", "[":
		if slices.Contains(operands, "-O") || slices.Contains(operands, "-G") {
			return nil, Unsupportedf("the options -O and -G of test aren't supported")
		}
		return args, nil
	case "set":
		if _, err := interp.New(interp.Dir("/"), interp.Env(expand.ListEnviron()), interp.Params(args[1:]...)); err != nil {
			return nil, Unsupportedf("an option of set isn't supported: %v", err)
		}
		return args, nil
	case "eval":
		_, err := parse(strings.Join(operands, " "), name)
		return args, err
	case "source", ".":
		return s.guardSource(p, operands)
	default: // type and command would search the host's directories
		return nil, Unsupportedf("the builtin %s isn't supported", name)
	}

	if i := slices.IndexFunc(operands, func(o string) bool { return hasOtherOption(o, options) }); i >= 0 {
		return nil, Unsupportedf("the option %s of %s isn't supported", operands[i], name)
	}
	return args, nil
}

// guardSource finds and checks the script of the builtin source.
func (s *Shell) guardSource(p *Process, operands []string) (replacement []string, _ error) {
	file, found := s.locate(p, operands[0])
	if !found {
		file = p.Path(operands[0])
	}
	script, err := s.readScript(file)
	if err == nil {
		_, err = parse(string(script), file)
	}
	return slices.Concat([]string{"source", notOnHost + file}, operands[1:]), err
}

// admit counts the background job and the pipe that a command runs in, and reports whether they are within the limit.
// The interpreter has no handler for either, but each job has a context of its own, and each pipe a file.
func (s *Shell) admit(ctx context.Context) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.parallel[ctx.Done()] = func() bool { return ctx.Err() != nil }
	if pipe, isPipe := interp.HandlerCtx(ctx).Stdout.(*os.File); isPipe {
		s.parallel[pipe] = func() bool { return pipe.SetWriteDeadline(time.Time{}) != nil }
	}

	if len(s.parallel) > maxParallel {
		maps.DeleteFunc(s.parallel, func(_ any, hasEnded func() bool) bool { return hasEnded() })
	}
	return len(s.parallel) <= maxParallel
}
