package scenario

import (
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Command is a line of a script: a verb, followed by words and NAME=VALUE pairs in any order. The numeric accessors
// fail the test if a value is not a number.
type Command struct {
	Verb  string
	Words []string
	Named map[string]string
	t     testing.TB
}

// Parse splits a non-empty line. A name cannot contain a colon, so TOPIC:PARTITION=OFFSET is parsed as a word.
func Parse(t testing.TB, line string) Command {
	words := strings.Fields(line)
	c := Command{Verb: words[0], Named: map[string]string{}, t: t}
	for _, w := range words[1:] {
		if name, value, ok := strings.Cut(w, "="); ok && !strings.Contains(name, ":") {
			c.Named[name] = value
		} else {
			c.Words = append(c.Words, w)
		}
	}
	return c
}

// Has reports whether the command has a word.
func (c Command) Has(word string) bool { return slices.Contains(c.Words, word) }

// Number returns word i as a number.
func (c Command) Number(i int) int64 { return c.number(c.Words[i]) }

// Text returns a named value, or the given default.
func (c Command) Text(name, fallback string) string {
	if value, ok := c.Named[name]; ok {
		return value
	}
	return fallback
}

// Optional returns a named value, or nil if it is absent.
func (c Command) Optional(name string) *string {
	if value, ok := c.Named[name]; ok {
		return &value
	}
	return nil
}

// Int returns a named number, or the given default.
func (c Command) Int(name string, fallback int64) int64 {
	return c.number(c.Text(name, strconv.FormatInt(fallback, 10)))
}

// List splits a named value at commas.
func (c Command) List(name string) []string {
	if c.Named[name] == "" {
		return nil
	}
	return strings.Split(c.Named[name], ",")
}

// IDs returns the numbers in lists such as 1,2,3.
func (c Command) IDs(lists ...string) (ids []int32) {
	for w := range strings.FieldsFuncSeq(strings.Join(lists, ","), func(r rune) bool { return r == ',' }) {
		ids = append(ids, int32(c.number(w)))
	}
	return ids
}

func (c Command) number(word string) int64 {
	n, err := strconv.ParseInt(word, 10, 64)
	if err != nil {
		c.t.Fatalf("%s: %v", c.Verb, err)
	}
	return n
}
