package shell

import (
	"context"
	"fmt"
	"io"
	"math"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/interp"
	"mvdan.cc/sh/v3/syntax"

	"github.com/kbroker/kbroker/internal/base/errno"
)

// exitBrokenPipe is the exit code after SIGPIPE.
const exitBrokenPipe = 141

// disableBuiltins returns the command that makes the interpreter pass those of runBuiltin to its exec handler, unless
// they are functions.
func disableBuiltins() syntax.Command {
	call := new(syntax.CallExpr)
	for _, word := range []string{enableHook, "-n", "echo", "printf", "test", "["} {
		call.Args = append(call.Args, &syntax.Word{Parts: []syntax.WordPart{&syntax.SglQuoted{Value: word}}})
	}
	return call
}

// runBuiltin runs one of the builtins that replace the interpreter's. Its echo and printf ignore a closed pipe, and its
// test differs from Bash's. ctx must be that of the interpreter's exec handler.
func (s *Shell) runBuiltin(ctx context.Context, args []string) (isBuiltin bool, err error) {
	h := interp.HandlerCtx(ctx)
	switch args[0] {
	case "echo":
		defer interruptPipes(ctx, nil, h.Stdout)()
		err = echo(h.Stdout, args[1:])
	case "printf":
		defer interruptPipes(ctx, nil, h.Stdout)()
		err = printf(h.Stdout, args[1:])
	case "test", "[":
		err = test(args, h.Stderr, func(args ...string) bool {
			if comparesFiles := len(args) == 3; comparesFiles {
				return s.compareFiles(resolve(h.Dir, args[0]), args[1], resolve(h.Dir, args[2]))
			}
			return h.Builtin(ctx, append([]string{"test"}, args...)) == nil
		})
	default:
		return false, nil
	}

	if isBrokenPipe(err) {
		return true, interp.Exit(exitBrokenPipe) // the signal ends the shell itself
	}
	return true, s.exitOf(ctx, args[0], h.Stderr, err)
}

// compareFiles evaluates -ef, -nt and -ot. Files have no links and no times.
func (s *Shell) compareFiles(left, operator, right string) bool {
	_, leftErr := s.Files.get(left)
	_, rightErr := s.Files.get(right)
	hasLeft, hasRight := leftErr == nil, rightErr == nil
	switch {
	case operator == "-ef":
		return hasLeft && left == right
	case hasLeft && hasRight:
		_ = s.abort(Unsupportedf("the operator %s of test isn't supported", operator))
		return false
	case operator == "-nt":
		return hasLeft
	}
	return hasRight
}

// isBrokenPipe reports whether an error is that of a write to a pipe that nothing reads.
func isBrokenPipe(err error) bool { return errno.Is(err, syscall.EPIPE) }

func echo(output io.Writer, args []string) error {
	end, hasEscapes := "\n", false
	isOption := func(a string) bool { return len(a) > 1 && a[0] == '-' && strings.Trim(a[1:], "neE") == "" }
	for ; len(args) > 0 && isOption(args[0]); args = args[1:] {
		for _, letter := range args[0][1:] {
			if letter == 'n' {
				end = ""
			} else {
				hasEscapes = letter == 'e'
			}
		}
	}

	if hasEscapes {
		return printf(output, []string{"%b" + end, strings.Join(args, " ")})
	}
	_, err := io.WriteString(output, strings.Join(args, " ")+end)
	return err
}

// onlyInBash matches the conversions that only Bash's printf has. Any other error is an error there too.
var onlyInBash = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`%[-+ 0-9]*[.*#'aAeEfFgGqQX(]`) })

// formatPart matches an escape or a conversion of printf. The groups are a conversion's flags and width, its precision
// and its letter.
var formatPart = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\\.|%([-+ 0-9]*)(\.[0-9]*)?(.)`) })

// applyPrecisions truncates the values of conversions such as %.3s, and removes those precisions from the format,
// because the library has none.
func applyPrecisions(format string, values []string) (string, []string) {
	var lengths []int // the maximum for each conversion
	format = formatPart().ReplaceAllStringFunc(format, func(part string) string {
		groups := formatPart().FindStringSubmatch(part)
		width, precision, letter := groups[1], groups[2], groups[3]
		switch {
		case letter == "" || letter == "%": // it takes no value
		case letter == "s" && precision != "":
			length, _ := strconv.Atoi(precision[1:]) // without digits, it is 0
			lengths = append(lengths, length)
			return "%" + width + letter
		default:
			lengths = append(lengths, math.MaxInt)
		}
		return part
	})
	if len(lengths) == 0 {
		return format, values
	}

	truncated := make([]string, len(values))
	for i, value := range values {
		truncated[i] = value[:min(len(value), lengths[i%len(lengths)])]
	}
	return format, truncated
}

func printf(output io.Writer, args []string) error {
	if len(args) > 0 && args[0] == "--" {
		args = args[1:]
	}
	if len(args) == 0 {
		return Exit(2)
	}

	format, values := applyPrecisions(args[0], args[1:])
	for {
		text, used, err := expand.Format(nil, format, values)
		if err != nil && onlyInBash().MatchString(format) {
			return Unsupportedf("the format %.100q of printf isn't supported: %v", args[0], err)
		} else if err != nil {
			return err
		}
		if _, err := fmt.Fprint(output, text); err != nil {
			return err
		}
		if values = values[used:]; used == 0 || len(values) == 0 {
			return nil
		}
	}
}
