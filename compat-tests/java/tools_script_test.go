package java

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

// A script is a file of testdata/tools: the command lines of one area, in the order in which both brokers run them.
//
//	# a comment
//	kafka-topics --create --topic orders        a step: --bootstrap-server is added where the line names none
//	  text                                      indented lines below a tool are its standard input
//	sort until=/Stable/ kafka-groups --list     words before the tool say how it is run and compared:
//	    sort          the order of lines is a hash map's
//	    words         the order of words in a line is a hash set's
//	    until=/RE/    run again until the output matches; one that is alone is ended when it does
//	    alone         in a JVM of its own: for what calls System.exit, the verifiable clients and wrong arguments of
//	                  some tools
//	    mask=/RE/     what matches is a measurement and becomes "~"; it sees a line as it is compared, with single spaces
//	    limit=SECONDS how long the tool may take; it is ended then, as an interrupt would
//	    bare          no --bootstrap-server is added
//	    start=NAME    the tool stays in the background; stop=NAME alone on a line ends it
//	file NAME                                   the indented lines below become {dir}/NAME
//	save NAME '/RE/'                            {NAME} is the first group of RE in what the last step printed
//
// {bootstrap}, {dir} and saved names are replaced in arguments, input and files. Words are quoted as in a shell, with '
// or ". until is Java's kind of pattern (for what must be gone: '/^(?!.*name)/'), or Go's where the tool is alone; mask
// and save are Go's. After each step Kafka's broker has the newest metadata (settler). Wait with until for what follows
// from them in the background.
type script struct {
	area  string
	steps []step
}

// step is one command of a script. Both sides run it.
type step struct {
	line  string // as written, for reports and known.tsv
	tool  string // "" if it is no tool
	args  []string
	input string
	until string
	limit int // seconds, 0 is the default
	sort  bool
	words bool
	alone bool
	bare  bool
	mask  []*regexp.Regexp
	start string
	stop  string
	file  string
	save  string
	find  *regexp.Regexp
}

// readScript reads the script of an area.
func readScript(t *testing.T, path, area string) script {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	s := script{area: area}
	for i, line := range strings.Split(string(text), "\n") {
		switch {
		case strings.TrimSpace(line) == "" || strings.HasPrefix(line, "#"):
		case strings.HasPrefix(line, "  "):
			if len(s.steps) == 0 {
				t.Fatalf("%s:%d: input of no step", path, i+1)
			}
			s.steps[len(s.steps)-1].input += line[2:] + "\n"
		default:
			st, err := parseStep(line)
			if err != nil {
				t.Fatalf("parsing %s:%d: %v", path, i+1, err)
			}
			s.steps = append(s.steps, st)
		}
	}
	return s
}

func parseStep(line string) (step, error) {
	s := step{line: line}
	words, err := splitWords(line)
	if err != nil {
		return s, err
	}
	for len(words) > 0 {
		word := words[0]
		words = words[1:]
		name, value, _ := strings.Cut(word, "=")
		switch {
		case strings.HasPrefix(word, "kafka-"):
			s.tool, s.args = word, words
			return s, nil
		case name == "file" && len(words) == 1:
			s.file = words[0]
			return s, nil
		case name == "save" && len(words) == 2:
			s.save = words[0]
			s.find, err = regexp.Compile(strings.Trim(words[1], "/"))
			return s, err
		case name == "stop":
			s.stop = value
			return s, nil
		case name == "start":
			s.start = value
		case name == "sort":
			s.sort = true
		case name == "words":
			s.words = true
		case name == "alone":
			s.alone = true
		case name == "bare":
			s.bare = true
		case name == "until":
			s.until = strings.Trim(value, "/")
		case name == "limit":
			if _, err := fmt.Sscan(value, &s.limit); err != nil {
				return s, err
			}
		case name == "mask":
			re, err := regexp.Compile(strings.Trim(value, "/"))
			if err != nil {
				return s, err
			}
			s.mask = append(s.mask, re)
		default:
			return s, fmt.Errorf("%q is neither a tool nor a word that may stand before one", word)
		}
	}
	return s, fmt.Errorf("no tool in %q", line)
}

// splitWords splits at spaces outside of quotes.
func splitWords(line string) ([]string, error) {
	var words []string
	var word strings.Builder
	var quote rune
	open := false
	for _, c := range line {
		switch {
		case quote != 0 && c == quote:
			quote = 0
		case quote != 0:
			word.WriteRune(c)
		case c == '\'' || c == '"':
			quote, open = c, true
		case c == ' ':
			if open {
				words = append(words, word.String())
				word.Reset()
				open = false
			}
		default:
			word.WriteRune(c)
			open = true
		}
	}
	if quote != 0 {
		return nil, fmt.Errorf("a quote isn't closed: %s", line)
	}
	if open {
		words = append(words, word.String())
	}
	return words, nil
}
