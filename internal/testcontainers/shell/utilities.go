package shell

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"
)

// exitTimedOut is the exit code of timeout.
const exitTimedOut = 124

const forever time.Duration = 1<<63 - 1

// utility returns one of the programs that every image has, or nil.
func utility(name string) Program {
	switch name {
	case "echo", "printf", "test", "[", "true", "false", "pwd":
		return func(ctx context.Context, p *Process) error {
			return p.shell.interpret(ctx, p, `"$@"`, origin{name: name},
				slices.Concat([]string{"--", name}, p.Args[1:]))
		}
	}
	return map[string]Program{"awk": awk, "bash": sh, "cat": cat, "chmod": chmod, "cut": cut, "env": env, "grep": grep,
		"head": head, "hostname": hostname, "mkdir": mkdir, "mv": mv, "nc": nc, "rm": rm, "sed": sed, "seq": seq, "sh": sh,
		"sleep": sleep, "tail": tail, "timeout": timeout, "touch": touch, "wc": wc}[name]
}

// options parses the arguments. The letters of valued are options with a value. An option that was given has a value
// other than "".
func (p *Process) options(switches, valued string) (given map[string]string, operands []string, _ error) {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	for _, letter := range strings.Split(switches, "") {
		flags.BoolP(letter, letter, false, "")
	}
	for _, letter := range strings.Split(valued, "") {
		flags.StringP(letter, letter, "", "")
	}

	given = map[string]string{}
	err := flags.ParseAll(p.Args[1:], func(f *pflag.Flag, value string) error {
		if f.Value.Type() == "string" && given[f.Name] != "" {
			return errors.New("it is repeated")
		}
		given[f.Name] = value
		return nil
	})
	if err != nil {
		return nil, nil, p.unsupported()
	}
	return given, flags.Args(), nil
}

// unsupported returns the error for arguments that the utility doesn't have.
func (p *Process) unsupported() error {
	return Unsupportedf("the command %.200s isn't supported with these arguments", strings.Join(p.Args, " "))
}

func parseSeconds(text string) (time.Duration, error) {
	if text == "infinity" {
		return forever, nil
	}
	if d, err := time.ParseDuration(text + "s"); err == nil && !strings.HasSuffix(text, "m") {
		return d, nil
	}
	return time.ParseDuration(text)
}

func sleep(ctx context.Context, p *Process) error {
	d, err := parseSeconds(strings.Join(p.Args[1:], " "))
	if err != nil {
		return p.unsupported()
	}
	s := p.shell
	var changed <-chan struct{}
	if d < time.Second {
		s.mu.Lock()
		changed = s.changed
		s.mu.Unlock()
	}

	select {
	case <-time.After(d):
	case <-changed:
		s.mu.Lock()
		s.changed = s.Changed()
		s.mu.Unlock()
	case <-ctx.Done():
	}
	return ctx.Err()
}

// tail implements only tail -f /dev/null, with which a script keeps its container running.
func tail(ctx context.Context, p *Process) error {
	if !slices.Equal(p.Args[1:], []string{"-f", "/dev/null"}) {
		return p.unsupported()
	}
	return p.shell.interpret(ctx, p, "sleep infinity", origin{name: "tail"}, nil)
}

func timeout(ctx context.Context, p *Process) error {
	if len(p.Args) < 3 {
		return p.unsupported()
	}
	d, err := parseSeconds(p.Args[1])
	if err != nil {
		return p.unsupported()
	}
	limited, cancel := context.WithTimeout(ctx, cmp.Or(d, forever))
	defer cancel()

	p.Args = p.Args[2:]
	err = p.shell.execute(limited, *p)
	if limited.Err() != nil && ctx.Err() == nil {
		setDeadlines(p.Stdin, p.Stdout, time.Time{}) // the next command may use the same pipes
		return Exit(exitTimedOut)
	}
	return err
}

func env(ctx context.Context, p *Process) error {
	args := p.Args[1:]
	for len(args) > 0 && strings.Contains(args[0], "=") {
		p.Env, args = append(slices.Clip(p.Env), args[0]), args[1:]
	}
	if len(args) == 0 || strings.HasPrefix(args[0], "-") {
		return p.unsupported()
	}
	p.Args = args
	return p.shell.execute(ctx, *p)
}

// seq prints integers.
func seq(ctx context.Context, p *Process) error {
	var numbers []int64
	for _, operand := range p.Args[1:] {
		n, err := strconv.ParseInt(operand, 10, 62) // no sum overflows
		if err != nil {
			return p.unsupported()
		}
		numbers = append(numbers, n)
	}
	switch len(numbers) {
	case 1:
		numbers = []int64{1, 1, numbers[0]}
	case 2:
		numbers = []int64{numbers[0], 1, numbers[1]}
	}
	if len(numbers) != 3 || numbers[1] == 0 {
		return p.unsupported()
	}

	output := bufio.NewWriter(p.Stdout)
	first, step, last := numbers[0], numbers[1], numbers[2]
	for n := first; cmp.Compare(n, last) != cmp.Compare(step, 0); n += step {
		if _, err := fmt.Fprintln(output, n); err != nil || ctx.Err() != nil {
			return cmp.Or(err, ctx.Err())
		}
	}
	return output.Flush()
}

func hostname(_ context.Context, p *Process) error {
	given, operands, err := p.options("fiIs", "")
	if err != nil || len(operands) > 0 {
		return p.unsupported()
	}
	name := p.shell.Hostname
	if given["i"]+given["I"] != "" {
		name = Address
	}
	return p.println(name)
}

// nc only checks whether a port listens.
func nc(_ context.Context, p *Process) error {
	given, operands, err := p.options("vz", "w")
	if err != nil || given["z"] == "" || len(operands) != 2 {
		return p.unsupported()
	}
	return p.shell.Probe(net.JoinHostPort(operands[0], operands[1]))
}

// eachPath calls do for each operand of a utility without options.
func (p *Process) eachPath(operands []string, do func(name string) error) (err error) {
	for _, operand := range operands {
		if strings.HasPrefix(operand, "-") {
			return p.unsupported()
		}
		failure := do(p.Path(operand))
		if _, isUnsupported := errors.AsType[unsupportedError](failure); isUnsupported {
			return failure
		}
		err = cmp.Or(err, failure)
	}
	return err
}

func touch(_ context.Context, p *Process) error {
	return p.eachPath(p.Args[1:], func(name string) error { return p.shell.Files.update(name, func(*File) {}) })
}

// chmod takes an octal mode, or one that adds permissions. There is only one user, so it adds them for all.
func chmod(_ context.Context, p *Process) error {
	if len(p.Args) < 3 {
		return p.unsupported()
	}
	bits, err := strconv.ParseUint(p.Args[1], 8, 9)
	kept := fs.ModeDir
	if regexp.MustCompile(`^[ugoa]*\+[rw]*x$`).MatchString(p.Args[1]) {
		bits, kept = 0o111, fs.ModeDir|fs.ModePerm
	} else if err != nil {
		return p.unsupported()
	}

	return p.eachPath(p.Args[2:], func(name string) error {
		if _, err := p.shell.Files.get(name); err != nil {
			return err
		}
		return p.shell.Files.update(name, func(f *File) { f.Mode = f.Mode&kept | fs.FileMode(bits) })
	})
}
