package shell

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// maxConditionDepth limits the parentheses and negations of test that are inside each other.
const maxConditionDepth = 10_000

var (
	unaryOperators  = strings.Fields("-a -b -c -d -e -f -g -h -k -n -o -p -r -s -t -u -v -w -x -z -G -L -N -O -R -S")
	binaryOperators = strings.Fields("= == != < > -eq -ne -lt -le -gt -ge -nt -ot -ef")
)

// condition evaluates the arguments of test, by the rules of POSIX and Bash.
type condition struct {
	// args are those that are left.
	args []string
	// primary evaluates one operator for files or variables.
	primary func(args ...string) bool
	depth   int
	err     error
}

// test implements test and [.
func test(args []string, stderr io.Writer, primary func(args ...string) bool) error {
	c := condition{args: args[1:], primary: primary}
	if args[0] == "[" {
		if args[len(args)-1] != "]" {
			fmt.Fprintln(stderr, "[: missing ]")
			return Exit(2)
		}
		c.args = args[1 : len(args)-1]
	}

	holds := c.byCount(len(c.args))
	if len(c.args) > 0 {
		c.fail(errors.New("too many arguments"))
	}
	switch {
	case c.err != nil:
		fmt.Fprintf(stderr, "%s: %v\n", args[0], c.err)
		return Exit(2)
	case !holds:
		return Exit(1)
	}
	return nil
}

func (c *condition) fail(err error) bool {
	c.err, c.args = cmp.Or(c.err, err), nil
	return false
}

func (c *condition) next() string {
	if len(c.args) == 0 {
		c.fail(errors.New("argument expected"))
		return ""
	}
	argument := c.args[0]
	c.args = c.args[1:]
	return argument
}

// has reports whether the argument at an index is one of the words.
func (c *condition) has(index int, words ...string) bool {
	return index < len(c.args) && slices.Contains(words, c.args[index])
}

// skip skips the next argument if it is this word.
func (c *condition) skip(word string) bool {
	found := c.has(0, word)
	if found {
		c.next()
	}
	return found
}

// byCount evaluates the next n arguments. Up to four, their number decides which of them are operators.
func (c *condition) byCount(n int) bool {
	switch {
	case n == 0:
		return false
	case n == 1:
		return c.next() != ""
	case n == 3 && c.has(1, binaryOperators...):
		return c.binary()
	case n == 3 && c.has(1, "-a", "-o"):
		left, operator, right := c.next() != "", c.next(), c.next() != ""
		if operator == "-a" {
			return left && right
		}
		return left || right
	case n <= 4 && c.skip("!"):
		return !c.byCount(n - 1)
	case n == 2 && c.has(0, unaryOperators...):
		return c.primary(c.next(), c.next())
	case n == 2:
		return c.fail(fmt.Errorf("%s: unary operator expected", c.args[0]))
	case n <= 4 && c.has(0, "(") && c.has(n-1, ")"):
		c.next()
		defer c.next()
		return c.byCount(n - 2)
	case n == 3:
		return c.fail(fmt.Errorf("%s: binary operator expected", c.args[1]))
	}
	return c.or()
}

func (c *condition) or() bool {
	holds := c.and()
	for c.skip("-o") {
		holds = c.and() || holds
	}
	return holds
}

func (c *condition) and() bool {
	holds := c.term()
	for c.skip("-a") {
		holds = c.term() && holds
	}
	return holds
}

func (c *condition) term() bool {
	defer func() { c.depth-- }()
	switch c.depth++; {
	case c.depth > maxConditionDepth:
		return c.fail(fmt.Errorf("more than %d levels", maxConditionDepth))
	case c.skip("!"):
		return !c.term()
	case c.skip("("):
		holds := c.or()
		if !c.skip(")") {
			return c.fail(errors.New(") expected"))
		}
		return holds
	case len(c.args) >= 3 && c.has(1, binaryOperators...):
		return c.binary()
	case len(c.args) >= 2 && c.has(0, unaryOperators...):
		return c.primary(c.next(), c.next())
	}
	return c.next() != ""
}

func (c *condition) binary() bool {
	left, operator, right := c.next(), c.next(), c.next()
	switch operator {
	case "=", "==":
		return left == right
	case "!=":
		return left != right
	case "<":
		return left < right
	case ">":
		return left > right
	case "-nt", "-ot", "-ef":
		return c.primary(left, operator, right)
	}

	order := cmp.Compare(c.integer(left), c.integer(right))
	return map[string]bool{"-eq": order == 0, "-ne": order != 0, "-lt": order < 0, "-le": order <= 0, "-gt": order > 0,
		"-ge": order >= 0}[operator]
}

func (c *condition) integer(text string) int64 {
	n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	if err != nil {
		c.fail(fmt.Errorf("%s: integer expression expected", text))
	}
	return n
}
