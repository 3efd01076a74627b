package shell

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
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
		if name == "-" || deviceName(name) == "/dev/stdin" {
			readers = append(readers, p.Input())
			continue
		}
		if err := checkDevice(name); err != nil {
			return nil, p.shell.abort(err)
		}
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
	lines.Split(func(data []byte, atEOF bool) (int, []byte, error) { // unlike ScanLines, it keeps a carriage return
		size, line, err := bufio.ScanLines(data, atEOF)
		if size > 0 {
			line = bytes.TrimSuffix(data[:size], []byte("\n"))
		}
		return size, line, err
	})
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
	var missing error
	for _, file := range eachInput(names) {
		input, err := p.read(file)
		if err != nil {
			missing = cmp.Or(missing, err)
		} else if _, err := io.Copy(p.Stdout, input); err != nil {
			return err
		}
	}
	return missing
}

// eachInput returns an argument of read for each file, or one for the standard input.
func eachInput(names []string) [][]string {
	if len(names) == 0 {
		return [][]string{nil}
	}
	return slices.Collect(slices.Chunk(names, 1))
}

// head prints the first lines or bytes of one input.
func head(_ context.Context, p *Process) error {
	if len(p.Args) > 1 && regexp.MustCompile(`^-\d+$`).MatchString(p.Args[1]) {
		p.Args = slices.Concat([]string{p.Args[0], "-n", p.Args[1][1:]}, p.Args[2:])
	}
	given, names, err := p.options("", "cn")
	count, invalid := strconv.ParseUint(cmp.Or(given["c"], given["n"], "10"), 10, 63)
	if err != nil || invalid != nil || len(given) > 1 || len(names) > 1 {
		return p.unsupported()
	}
	input, err := p.read(names)
	if err != nil {
		return err
	}
	if given["c"] != "" {
		_, err := io.Copy(p.Stdout, io.LimitReader(input, int64(count)))
		return err
	}

	for lines := bufio.NewReader(input); count > 0; {
		part, readErr := lines.ReadSlice('\n')
		if _, err := p.Stdout.Write(part); err != nil {
			return err
		}
		switch {
		case readErr == nil:
			count--
		case errors.Is(readErr, io.EOF):
			return nil
		case !errors.Is(readErr, bufio.ErrBufferFull):
			return readErr
		}
	}
	return nil
}

// wc prints one count for one input. The images' versions align several counts differently.
func wc(_ context.Context, p *Process) error {
	given, names, err := p.options("clw", "")
	if err != nil || len(given) != 1 || len(names) > 1 {
		return p.unsupported()
	}
	input, err := p.read(names)
	if err != nil {
		return err
	}

	var size, lines, words int
	afterSpace := true
	for buffered := bufio.NewReader(input); ; size++ {
		b, err := buffered.ReadByte()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return err
		}
		isSpace := strings.IndexByte(" \t\n\v\f\r", b) >= 0
		if afterSpace && !isSpace {
			words++
		}
		if afterSpace = isSpace; b == '\n' {
			lines++
		}
	}

	count := size
	if given["l"] != "" {
		count = lines
	} else if given["w"] != "" {
		count = words
	}
	return p.println(strings.Join(append([]string{strconv.Itoa(count)}, names...), " "))
}

// extended converts a basic regular expression, in which some characters are special only after a backslash.
func extended(basic string) string {
	pairs := []string{`\\`, `\\`}
	for _, special := range strings.Split("+?|(){}", "") {
		pairs = append(pairs, `\`+special, special, special, `\`+special)
	}
	return strings.NewReplacer(pairs...).Replace(basic)
}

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

	var result error = Exit(1)
	failed := false
	for _, file := range eachInput(operands[1:]) {
		label := ""
		if len(operands) > 2 {
			label = file[0] + ":"
		}
		count, err := p.grepInput(file, label, pattern, given)
		switch {
		case count > 0 && given["q"] != "":
			return nil
		case isBrokenPipe(err):
			return err
		case err != nil && given["s"] == "":
			fmt.Fprintln(p.Stderr, "grep:", err)
		case count > 0:
			result = nil
		}
		failed = failed || err != nil
	}
	if failed {
		return Exit(2)
	}
	return result
}

// grepInput prints what grep finds in one input, and returns the number of lines.
func (p *Process) grepInput(file []string, label string, pattern *regexp.Regexp, given map[string]string,
) (count int, err error) {
	err = p.eachLine(file, func(line string) error {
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
		return p.println(label + line)
	})
	if err == nil && given["c"] != "" && given["q"] == "" {
		err = p.println(label + strconv.Itoa(count))
	}
	return count, err
}

func grepPattern(pattern string, given map[string]string) (*regexp.Regexp, error) {
	if given["F"] != "" {
		pattern = regexp.QuoteMeta(pattern)
	} else if given["E"] == "" {
		pattern = extended(pattern)
	}
	pattern = strings.NewReplacer(`\\`, `\\`, `\<`, `\b`, `\>`, `\b`).Replace(pattern)
	pattern = strings.ReplaceAll(pattern, "\n", "|") // each line is a pattern
	if given["x"] != "" {
		pattern = `^(?:` + pattern + `)$`
	} else if given["w"] != "" {
		pattern = `(?:^|\W)(?:` + pattern + `)(?:\W|$)`
	}
	if given["i"] != "" {
		pattern = `(?i)` + pattern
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
	return p.printField(given["f"], names, func(line string, n int) string {
		fields := strings.Split(line, cmp.Or(given["d"], "\t"))
		if len(fields) == 1 {
			return line
		}
		return field(fields, n)
	})
}

// awk has only the program {print $N}.
func awk(_ context.Context, p *Process) error {
	if len(p.Args) < 2 {
		return p.unsupported()
	}
	match := regexp.MustCompile(`^\s*\{\s*print \$(\d+)\s*\}\s*$`).FindStringSubmatch(p.Args[1])
	if match == nil {
		return p.unsupported()
	}
	return p.printField(match[1], p.Args[2:], func(line string, n int) string { return field(strings.Fields(line), n) })
}

func (p *Process) printField(number string, names []string, pick func(line string, n int) string) error {
	n, err := strconv.Atoi(number)
	if err != nil || n < 1 {
		return p.unsupported()
	}
	return p.eachLine(names, func(line string) error { return p.println(pick(line, n)) })
}

// field returns the field with a number that starts at 1, or "".
func field(fields []string, n int) string {
	if n > len(fields) {
		return ""
	}
	return fields[n-1]
}
