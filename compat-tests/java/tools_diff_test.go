package java

import (
	"bufio"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"
)

// These replace names and times that differ between both sides.
var (
	uuid      = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
	hmac      = regexp.MustCompile(`[0-9A-Za-z+/]{86}==`) // a token's; parts of it may look like any of the others
	shortUUID = regexp.MustCompile(`[0-9A-Za-z_-]{22,}`)  // Kafka's Uuid: 22 characters of URL-safe base64
	dateTime  = regexp.MustCompile(`\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d([.,:]\d+)?(Z|[+-]\d\d:?\d\d)?`)
	millis    = regexp.MustCompile(`\b1[6-9]\d{11}\b`)
	oracle    = regexp.MustCompile(`\boracleoracleoracleoracQ\b`) // kafka.sh's cluster id
	hash      = regexp.MustCompile(`@[0-9a-f]{4,8}\b`)
	spaces    = regexp.MustCompile(`[ \t]+`)
	dashes    = regexp.MustCompile(`-{4,}`)
)

// normal returns the lines of an output, with names and times replaced.
func (j *jvm) normal(s step, r result) []string {
	text := func(s string) string {
		_, port, _ := strings.Cut(j.broker, ":")
		s = strings.NewReplacer(j.broker, "BROKER", j.dir, "DIR", j.logDir, "LOGDIR").Replace(s)
		return regexp.MustCompile(`\b`+port+`\b`).ReplaceAllString(s, "PORT")
	}
	lines := []string{fmt.Sprintf("exit status %d", r.Exit)}
	for _, part := range []struct{ name, text string }{{"", r.Out}, {"stderr: ", r.Err}} {
		var some []string
		for line := range strings.SplitSeq(text(part.text), "\n") {
			if strings.HasPrefix(line, "\tat ") || strings.HasPrefix(line, "\t... ") {
				continue // of a stack trace
			}
			line = hmac.ReplaceAllString(line, "HMAC")
			line = uuid.ReplaceAllString(line, "UUID")
			line = dateTime.ReplaceAllString(line, "TIME")
			line = millis.ReplaceAllString(line, "MILLIS")
			line = oracle.ReplaceAllString(line, "UUID")
			line = hash.ReplaceAllString(line, "@HASH")
			line = shortUUID.ReplaceAllStringFunc(line, func(s string) string {
				if len(s) == 22 && strings.ContainsFunc(s, unicode.IsUpper) && strings.ContainsFunc(s, unicode.IsLower) {
					return "UUID"
				}
				return s
			})
			line = strings.TrimSpace(spaces.ReplaceAllString(line, " ")) // columns are as wide as the names in them
			line = dashes.ReplaceAllString(line, "----")
			for _, re := range s.mask {
				line = re.ReplaceAllString(line, "~")
			}
			if s.words {
				words := strings.Fields(strings.NewReplacer(",", " ", "[", " ", "]", " ", "{", " ", "}", " ").Replace(line))
				slices.Sort(words)
				line = strings.Join(words, " ")
			}
			if line != "" {
				some = append(some, part.name+line)
			}
		}
		if s.sort {
			slices.Sort(some)
		}
		lines = append(lines, some...)
	}
	return lines
}

// difference returns the lines that only one side has, in order: Kafka's after "-", ours after "+".
func difference(a, b []string) []string {
	common := make([][]int, len(a)+1) // lengths of the longest common subsequences of the tails
	for i := range common {
		common[i] = make([]int, len(b)+1)
	}
	for i := len(a) - 1; i >= 0; i-- {
		for j := len(b) - 1; j >= 0; j-- {
			if a[i] == b[j] {
				common[i][j] = common[i+1][j+1] + 1
			} else {
				common[i][j] = max(common[i+1][j], common[i][j+1])
			}
		}
	}
	var d []string
	i, j := 0, 0
	for i < len(a) || j < len(b) {
		switch {
		case i < len(a) && j < len(b) && a[i] == b[j]:
			i, j = i+1, j+1
		case j == len(b) || i < len(a) && common[i+1][j] >= common[i][j+1]:
			d, i = append(d, "-"+a[i]), i+1
		default:
			d, j = append(d, "+"+b[j]), j+1
		}
	}
	return d
}

// known is a row of known.tsv: an accepted difference.
type known struct {
	step, line *regexp.Regexp
	row        string
	used       bool
}

// explained has all rows.
type explained []*known

func readKnown(t *testing.T, path string) explained {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var all explained
	for s := bufio.NewScanner(f); s.Scan(); {
		row := s.Text()
		if row == "" || strings.HasPrefix(row, "#") {
			continue
		}
		columns := strings.Split(row, "\t")
		if len(columns) != 3 || columns[2] == "" {
			t.Fatalf("%s: three columns, please: %q", path, row)
		}
		all = append(all, &known{step: whole(t, columns[0]), line: whole(t, columns[1]), row: row})
	}
	return all
}

func whole(t *testing.T, pattern string) *regexp.Regexp {
	t.Helper()
	re, err := regexp.Compile(`^(?:` + pattern + `)$`)
	if err != nil {
		t.Fatal(err)
	}
	return re
}

// unexplained returns the lines that no row explains. It marks the rows that explain the others as used.
func (all explained) unexplained(step string, lines []string) []string {
	var rest []string
	for _, line := range lines {
		found := false
		for _, k := range all {
			if k.step.MatchString(step) && k.line.MatchString(line) {
				k.used, found = true, true
			}
		}
		if !found {
			rest = append(rest, line)
		}
	}
	return rest
}

func TestDifference_ofLines(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ a, b, want string }{
		{"a b c", "a b c", ""},
		{"a b c", "a c", "-b"},
		{"a c", "a b c", "+b"},
		{"a x c", "a y c", "-x +y"},
		{"", "a", "+a"},
		{"a", "", "-a"},
		{"a b", "b a", "-a +a"},
	} {
		if got := strings.Join(difference(strings.Fields(c.a), strings.Fields(c.b)), " "); got != c.want {
			t.Errorf("%q and %q differ by %q, want %q", c.a, c.b, got, c.want)
		}
	}
}
