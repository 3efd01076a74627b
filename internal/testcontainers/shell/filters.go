package shell

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
)

// maxLineBytes limits a line that a filter reads.
const maxLineBytes = 16 << 20

// read returns the content of the files, or the standard input if there are none.
func (p *Process) read(names []string) (io.Reader, error) {
	if len(names) == 0 {
		return p.Input(), nil
	}
	var readers []io.Reader
	for _, name := range names {
		content, err := p.shell.Files.Read(p.Path(name))
		if err != nil && name != "/dev/null" {
			p.shell.rehearsal.noteAwaited(p.Path(name))
			return nil, err
		}
		readers = append(readers, bytes.NewReader(content))
	}
	return io.MultiReader(readers...), nil
}

// eachLine calls do for each line of the files or the standard input, until it returns an error.
func (p *Process) eachLine(names []string, do func(line string) error) error {
	input, err := p.read(names)
	if err != nil {
		return err
	}
	lines := bufio.NewScanner(input)
	lines.Buffer(nil, maxLineBytes)
	for err == nil && lines.Scan() {
		err = do(lines.Text())
	}
	return cmp.Or(err, lines.Err())
}

func (p *Process) println(value any) error {
	_, err := fmt.Fprintln(p.Stdout, value)
	return err
}

func cat(_ context.Context, p *Process) error {
	_, names, err := p.options("", "")
	if err != nil {
		return err
	}
	input, err := p.read(names)
	if err == nil {
		_, err = io.Copy(p.Stdout, input)
	}
	return err
}

// extended converts a basic regular expression, in which some characters are special only after a backslash.
func extended(basic string) string {
	pairs := []string{`\\`, `\\`}
	for _, special := range strings.Split("+?|(){}", "") {
		pairs = append(pairs, `\`+special, special, special, `\`+special)
	}
	return strings.NewReplacer(pairs...).Replace(basic)
}

// grep doesn't print the names of files.
func grep(_ context.Context, p *Process) error {
	given, operands, err := p.options("cEFiqsvwx", "e")
	if given["e"] != "" {
		operands = append([]string{given["e"]}, operands...)
	}
	if err != nil || len(operands) == 0 {
		return p.unsupported()
	}
	pattern, err := grepPattern(operands[0], given)
	if err != nil {
		return p.unsupported()
	}

	count := 0
	err = p.eachLine(operands[1:], func(line string) error {
		if pattern.MatchString(line) == (given["v"] != "") {
			return nil
		}
		count++
		switch {
		case given["q"] != "":
			return io.EOF
		case given["c"] != "":
			return nil
		}
		return p.println(line)
	})
	switch {
	case given["q"] != "" && count > 0:
		return nil
	case err == nil && given["c"] != "":
		err = p.println(count)
	}
	if count == 0 && (err == nil || given["s"] != "") {
		return Exit(1)
	}
	return err
}

func grepPattern(pattern string, given map[string]string) (*regexp.Regexp, error) {
	if given["F"] != "" {
		pattern = regexp.QuoteMeta(pattern)
	} else if given["E"] == "" {
		pattern = extended(pattern)
	}
	pattern = strings.NewReplacer(`\\`, `\\`, `\<`, `\b`, `\>`, `\b`).Replace(pattern)
	for option, format := range map[string]string{"i": `(?i:%s)`, "w": `\b(?:%s)\b`, "x": `^(?:%s)$`} {
		if given[option] != "" {
			pattern = fmt.Sprintf(format, pattern)
		}
	}
	return regexp.Compile(pattern)
}

// sed only deletes lines from a file. The images' scripts are stubs here, so any other edit of them would be lost.
func sed(_ context.Context, p *Process) error {
	given, operands, err := p.options("iE", "")
	if err != nil || given["i"] == "" || len(operands) != 2 {
		return p.unsupported()
	}
	addresses := regexp.MustCompile(`^/((?:[^/\\]|\\.)+)/(?:,/((?:[^/\\]|\\.)+)/)?d$`).FindStringSubmatch(operands[0])
	content, missing := p.shell.Files.Read(p.Path(operands[1]))
	if addresses == nil || missing != nil {
		return p.unsupported()
	}
	syntax := map[string]string{"E": given["E"]}
	first, invalidFirst := grepPattern(addresses[1], syntax)
	last, invalidLast := grepPattern(addresses[2], syntax)
	if invalidFirst != nil || invalidLast != nil {
		return p.unsupported()
	}

	var kept []byte
	inRange := false
	for line := range bytes.Lines(content) {
		switch text := bytes.TrimSuffix(line, []byte("\n")); {
		case inRange:
			inRange = !last.Match(text)
		case first.Match(text):
			inRange = addresses[2] != ""
		default:
			kept = append(kept, line...)
		}
	}
	return p.shell.Files.update(p.Path(operands[1]), func(f *File) { f.Content = kept })
}

// cut prints one field of each line.
func cut(_ context.Context, p *Process) error {
	given, names, err := p.options("", "df")
	if err != nil {
		return err
	}
	return p.printField(given["f"], names, func(line string) []string {
		return strings.Split(line, cmp.Or(given["d"], "\t"))
	})
}

// awk has only the program {print $N}.
func awk(_ context.Context, p *Process) error {
	if len(p.Args) < 2 {
		return p.unsupported()
	}
	number := regexp.MustCompile(`^\s*\{\s*print \$(\d+)\s*\}\s*$`).ReplaceAllString(p.Args[1], "$1")
	return p.printField(number, p.Args[2:], strings.Fields)
}

func (p *Process) printField(number string, names []string, split func(line string) []string) error {
	n, err := strconv.Atoi(number)
	if err != nil || n < 1 {
		return p.unsupported()
	}
	return p.eachLine(names, func(line string) error {
		if fields := split(line); n <= len(fields) {
			return p.println(fields[n-1])
		}
		return p.println("")
	})
}
