package setup

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/internal/base/jsontext"
)

// node is a value of a YAML or JSON document, with its place for error messages. A node only points into the
// document's text, and its children are found on demand, so a long list takes no memory beyond that text.
type node struct {
	file   string
	line   int
	parent *node
	// name is the field's name in an object, or the index in a list.
	name string
	// text is valid JSON. If fromYAML is set, it has line breaks that only serve to keep the line numbers.
	text     []byte
	fromYAML bool
	// fields holds an object's children once readFields has been called.
	fields []*node
}

var newline = []byte("\n")

func (n *node) isObject() bool { return n.text[0] == '{' }
func (n *node) isList() bool   { return n.text[0] == '[' }
func (n *node) isString() bool { return n.text[0] == '"' }
func (n *node) isNull() bool   { return n.text[0] == 'n' }

// json returns the value as it was written or, if it was written in YAML, without white space.
func (n *node) json() json.RawMessage {
	if n.fromYAML {
		return bytes.ReplaceAll(n.text, newline, nil)
	}
	return n.text
}

// children iterates over the fields of an object, or the elements of a list.
func (n *node) children() iter.Seq[*node] {
	return func(yield func(*node) bool) {
		lines := lineCounter{text: n.text, line: n.line}
		index := 0
		for m := range jsontext.Members(n.text) {
			child := &node{file: n.file, line: lines.at(m.Offset), parent: n, name: m.Name, text: m.Value,
				fromYAML: n.fromYAML}
			if n.isList() {
				child.name = strconv.Itoa(index)
			}
			if !yield(child) {
				return
			}
			index++
		}
	}
}

// items iterates over the elements of a list. Any other value is a list of one element, and nil is an empty list.
func (n *node) items() iter.Seq[*node] {
	switch {
	case n == nil:
		return slices.Values([]*node{})
	case n.isList():
		return n.children()
	}
	return slices.Values([]*node{n})
}

// path returns a path such as topics[0].name.
func (n *node) path() string {
	switch {
	case n.parent == nil:
		return ""
	case n.parent.isList():
		return n.parent.path() + "[" + n.name + "]"
	}
	return strings.TrimPrefix(n.parent.path()+"."+n.name, ".")
}

// place returns the file, line and field.
func (n *node) place() string {
	return strings.TrimSuffix(fmt.Sprintf("%s:%d: %s", n.file, n.line, n.path()), ": ")
}

func (n *node) errorf(format string, args ...any) error {
	return fmt.Errorf("%s: %w", n.place(), fmt.Errorf(format, args...))
}

// lineCounter converts increasing offsets in a text to line numbers.
type lineCounter struct {
	text         []byte
	line, offset int
}

func (c *lineCounter) at(offset int) int {
	c.line += bytes.Count(c.text[c.offset:offset], newline)
	c.offset = offset
	return c.line
}

// parse validates a file, and returns its top-level values. The file is JSON or, unless its extension promises JSON,
// YAML. JSON is tried first, because a YAML parser would reject surrogate pairs and wouldn't keep values verbatim.
func parse(path, content string) (iter.Seq[*node], error) {
	whole := node{file: path, text: []byte(content)}
	err := whole.scan(func(*node) bool { return true })

	mayBeYAML := !strings.Contains(strings.ToLower(filepath.Ext(path)), "json")
	if err != nil && mayBeYAML {
		whole.fromYAML = true
		whole.text, err = yamlToJSON(path, content)
	}
	if err != nil {
		return nil, err
	}
	return func(yield func(*node) bool) {
		_ = whole.scan(yield) // the text is now known to be valid
	}, nil
}

// scan passes each JSON value of a file's text to yield, until yield returns false or a value is invalid.
func (whole node) scan(yield func(*node) bool) error {
	const space = " \t\r\n"
	lines := lineCounter{text: whole.text, line: 1}
	nextLine := func(offset int) int { // the line of the first character from offset on that isn't white space
		return lines.at(len(whole.text) - len(bytes.TrimLeft(whole.text[offset:], space)))
	}

	// A decoder would buffer a copy of a file that is one long list.
	if json.Valid(whole.text) {
		yield(&node{file: whole.file, line: nextLine(0), text: bytes.Trim(whole.text, space), fromYAML: whole.fromYAML})
		return nil
	}

	d := json.NewDecoder(bytes.NewReader(whole.text))
	for {
		line := nextLine(int(d.InputOffset()))
		value, _, err := jsontext.NextValue(d, whole.text)
		if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			return fmt.Errorf("%s:%d: invalid JSON: %w", whole.file, lines.at(int(syntax.Offset)-1), err)
		}
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("%s:%d: invalid JSON: the value is incomplete", whole.file, line)
		case !yield(&node{file: whole.file, line: line, text: value, fromYAML: whole.fromYAML}):
			return nil
		}
	}
}
