package shell

import (
	"context"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/interp"
	"mvdan.cc/sh/v3/syntax"
)

const (
	maxScriptBytes = 1 << 20
	// notOnHost precedes the path of a script for source. The interpreter looks for the script on the host before it asks
	// its handler, and Go makes no system call for a path with a zero byte.
	notOnHost = "/\x00"
)

func parse(script, name string) (*syntax.File, error) {
	file, err := syntax.NewParser().Parse(strings.NewReader(script), name)
	if err != nil {
		return nil, Unsupportedf("a script can't be parsed: %v", err)
	}
	return file, nil
}

// prepare returns the text that the interpreter runs for a script. It rejects the syntax for which the interpreter
// would go to the host or skip a command.
func prepare(script string, from origin) (string, error) {
	if len(script) > maxScriptBytes {
		return "", Unsupportedf("the script %s is larger than %d MiB", from.name, maxScriptBytes>>20)
	}
	script = strings.ReplaceAll(script, "\r\n", "\n") // as the parser does
	file, err := parse(script, from.name)
	if err != nil {
		return "", err
	}

	documents := map[syntax.Node]bool{}
	for node := range syntax.Preorder(file) {
		if redirection, ok := node.(*syntax.Redirect); ok {
			documents[redirection.Hdoc] = true // a tilde is only text there
		}
		if !documents[node] && !isSupported(node) {
			return "", Unsupportedf("the shell syntax %.100s isn't supported", script[node.Pos().Offset():node.End().Offset()])
		}
	}
	return rewrite(script, file, from)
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
func (s *Shell) guardCall(ctx context.Context, parent *Process, variables *environment, args []string) []string {
	failure := []string{"eval", "(exit " + strconv.Itoa(ExitUnsupported) + ")"}
	h := interp.HandlerCtx(ctx)
	if err := s.checkVariables(h.Env); err != nil {
		_ = s.abort(err)
		return failure
	}
	if s.rehearsal != nil && path.Base(args[0]) == "sleep" {
		s.rehearsal.waited.Store(true)
		return []string{"break"}
	}
	if !interp.IsBuiltin(args[0]) {
		return args
	}
	if len(args) == 1 && args[0] == "return" { // the interpreter would return 0
		return []string{"return", strconv.Itoa(h.LastExitStatus)}
	}

	p := parent.child(ctx, args)
	replacement, err := s.guardBuiltin(ctx, &p, variables)
	if err != nil {
		_ = s.reject(ctx, err)
		return failure
	}
	return replacement
}

// guardBuiltin lets the builtins pass that stay in the container, with the options that the interpreter has.
func (s *Shell) guardBuiltin(ctx context.Context, p *Process, variables *environment) (replacement []string, _ error) {
	args := p.Args
	name, operands := args[0], args[1:]
	if len(operands) == 0 {
		operands = []string{""}
	}

	options := ""
	switch name {
	case ":", "true", "false", "echo", "exit", "return", "shift", "getopts":
		return args, nil
	case "break", "continue":
		if number(ctx, jumpVariable) == 0 { // the rewriter hasn't seen it
			return nil, Unsupportedf("%s isn't supported as the result of an expansion", name)
		}
		return args, nil
	case "cd", "exec", "printf", "wait", "umask":
		operands = operands[:1]
	case "read":
		options, args = "adnNprs", withoutPrompt(args)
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
		args = append([]string{name}, withoutErrTrace(args[1:])...)
		if _, err := interp.New(interp.Dir("/"), interp.Env(expand.ListEnviron()), interp.Params(args[1:]...)); err != nil {
			return nil, Unsupportedf("an option of set isn't supported: %v", err)
		}
		return args, nil
	case "eval":
		script, err := prepare(strings.Join(operands, " "), origin{name: name, loops: number(ctx, loopsVariable)})
		variables.noteUsers(script)
		return []string{name, script}, err
	case "source", ".":
		return s.guardSource(p, variables, operands)
	default: // type and command would search the host's directories
		return nil, Unsupportedf("the builtin %s isn't supported", name)
	}

	if i := slices.IndexFunc(operands, func(o string) bool { return hasOtherOption(o, options) }); i >= 0 {
		return nil, Unsupportedf("the option %s of %s isn't supported", operands[i], name)
	}
	return args, nil
}

// guardSource finds and checks the script of the builtin source.
func (s *Shell) guardSource(p *Process, variables *environment, operands []string) (replacement []string, _ error) {
	file, found := s.locate(p, operands[0])
	if !found {
		file = p.Path(operands[0])
	}
	script, err := s.readScript(file)
	if err == nil {
		variables.noteUsers(string(script))
		_, err = prepare(string(script), origin{name: file})
	}
	return slices.Concat([]string{"source", notOnHost + file}, operands[1:]), err
}

// withoutErrTrace removes -E and -o errtrace from the arguments of set. They affect only traps, which are rejected.
func withoutErrTrace(args []string) (kept []string) {
	for len(args) > 0 && len(args[0]) > 1 && args[0] != "--" && strings.ContainsAny(args[0][:1], "-+") {
		option, value := strings.ReplaceAll(args[0], "E", ""), []string(nil)
		if args = args[1:]; strings.HasSuffix(option, "o") && len(args) > 0 {
			value, args = args[:1], args[1:]
		}
		if slices.Equal(value, []string{"errtrace"}) {
			option, value = strings.TrimSuffix(option, "o"), nil
		}
		if len(option) > 1 {
			kept = slices.Concat(kept, []string{option}, value)
		}
	}
	return append(kept, args...)
}

// withoutPrompt empties the prompt in the arguments of read. Bash prints it only to a terminal.
func withoutPrompt(args []string) []string {
	args = slices.Clone(args)
	for i := 1; i+1 < len(args); i++ {
		if strings.HasPrefix(args[i], "-") && strings.TrimLeft(args[i], "-rs") == "p" {
			args[i+1] = ""
		}
	}
	return args
}
