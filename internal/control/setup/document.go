package setup

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/kbroker/kbroker/internal/control/rest"
)

// node is a value of a YAML or JSON document, with its place for error messages.
type node struct {
	file   string
	line   int
	parent *node
	// name is the field's name in an object, or the index in a list.
	name     string
	json     json.RawMessage
	children []*node
}

func (n *node) isObject() bool { return n.json[0] == '{' }
func (n *node) isList() bool   { return n.json[0] == '[' }
func (n *node) isString() bool { return n.json[0] == '"' }

// field returns a field of an object, or nil if it is missing or null. As in the control API, case is ignored.
func (n *node) field(name string) *node {
	for _, c := range n.children {
		if strings.EqualFold(c.name, name) && string(c.json) != "null" {
			return c
		}
	}
	return nil
}

// at returns the place for an error about a field, which may be missing.
func (n *node) at(name string) *node {
	if c := n.field(name); c != nil {
		return c
	}
	return &node{file: n.file, line: n.line, parent: n, name: name}
}

// items returns the elements of a list. Any other value is a list of one element, and nil is an empty list.
func (n *node) items() []*node {
	switch {
	case n == nil:
		return nil
	case n.isList():
		return n.children
	}
	return []*node{n}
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

// decode converts an object to a struct, by the control API's rules.
func decode[T any](n *node, required ...string) (v T, err error) {
	if !n.isObject() {
		return v, n.errorf("must be an object with fields, not %.40s", n.json)
	}
	if v, err = rest.Unmarshal[T](n.json); err != nil {
		for _, c := range n.children { // find the field that has the error
			if _, err := rest.Unmarshal[T](objectOf([]*node{c})); err != nil {
				return v, c.errorf("%s", rest.Explain(err))
			}
		}
		return v, n.errorf("%s", rest.Explain(err))
	}
	for _, c := range n.children {
		if first := n.field(c.name); first != nil && first != c {
			return v, c.errorf("the field is also set in line %d", first.line)
		}
	}
	for _, name := range required {
		if c := n.field(name); c == nil || slices.Contains([]string{`""`, "[]"}, string(c.json)) {
			return v, n.at(name).errorf("is required")
		}
	}
	return v, nil
}

func quote(s string) []byte {
	quoted, _ := rest.Marshal(s) // encoding a string can't fail
	return quoted
}

func objectOf(fields []*node) json.RawMessage {
	parts := make([][]byte, len(fields))
	for i, f := range fields {
		parts[i] = slices.Concat(quote(f.name), []byte(":"), f.json)
	}
	return fmt.Appendf(nil, "{%s}", bytes.Join(parts, []byte(",")))
}

func listOf(items []*node) json.RawMessage {
	parts := make([][]byte, len(items))
	for i, item := range items {
		parts[i] = item.json
	}
	return fmt.Appendf(nil, "[%s]", bytes.Join(parts, []byte(",")))
}

// maxDepth limits the nesting of a document.
const maxDepth = 200

var errTooDeep = fmt.Errorf("values are nested more than %d levels deep", maxDepth)

// jsonParser parses JSON. A YAML parser would reject surrogate pairs, and wouldn't keep values verbatim.
type jsonParser struct {
	file    string
	content []byte
	tokens  *json.Decoder
	// line is the line number at offset.
	line, offset int
}

// parseJSON parses a sequence of JSON values.
func parseJSON(file, content string) (values []*node, err error) {
	p := jsonParser{file: file, content: []byte(content), tokens: json.NewDecoder(strings.NewReader(content)), line: 1}
	p.tokens.UseNumber()
	for p.nextToken() < len(content) {
		start := p.line
		n, err := p.value(0)
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return nil, fmt.Errorf("%s:%d: invalid JSON: the value is incomplete", file, start)
		} else if err != nil {
			p.nextToken()
			return nil, fmt.Errorf("%s:%d: invalid JSON: %w", file, p.line, err)
		}
		values = append(values, n)
	}
	return values, nil
}

// nextToken advances the line number to the next token, and returns that token's offset.
func (p *jsonParser) nextToken() int {
	next := len(p.content) - len(bytes.TrimLeft(p.content[p.tokens.InputOffset():], " \t\r\n,:"))
	p.line += bytes.Count(p.content[p.offset:next], []byte("\n"))
	p.offset = next
	return next
}

func (p *jsonParser) value(depth int) (*node, error) {
	if depth > maxDepth {
		return nil, errTooDeep
	}
	start := p.nextToken()
	n := &node{file: p.file, line: p.line}
	token, err := p.tokens.Token()
	if opening, nested := token.(json.Delim); nested {
		err = p.children(n, opening, depth+1)
	}
	if err != nil {
		return nil, err
	}
	n.json = p.content[start:p.tokens.InputOffset()]
	return n, nil
}

// children parses the rest of an object or list.
func (p *jsonParser) children(n *node, opening json.Delim, depth int) (err error) {
	for p.tokens.More() {
		var name any = len(n.children)
		if opening == '{' {
			if name, err = p.tokens.Token(); err != nil {
				return err
			}
		}
		c, err := p.value(depth)
		if err != nil {
			return err
		}
		c.parent, c.name = n, fmt.Sprint(name)
		n.children = append(n.children, c)
	}
	_, err = p.tokens.Token()
	return err
}

// yamlConverter converts YAML's nodes. bytes counts the scalars so far, which aliases can multiply.
type yamlConverter struct {
	file  string
	bytes int
}

// parseYAML parses a sequence of YAML documents, and omits the empty ones.
func parseYAML(file, content string) (values []*node, err error) {
	documents, c := yaml.NewDecoder(strings.NewReader(content)), yamlConverter{file: file}
	for {
		var document yaml.Node
		if err = documents.Decode(&document); errors.Is(err, io.EOF) {
			return values, nil
		} else if err == nil {
			err = document.Decode(new(any)) // rejects duplicate keys, and recursive or excessive aliases
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		n, err := c.convert(document.Content[0], 0)
		if err != nil {
			return nil, err
		}
		if string(n.json) != "null" {
			values = append(values, n)
		}
	}
}

func (c *yamlConverter) convert(y *yaml.Node, depth int) (*node, error) {
	n := &node{file: c.file, line: y.Line}
	c.bytes += len(y.Value)
	switch {
	case depth > maxDepth:
		return nil, n.errorf("%w", errTooDeep)
	case c.bytes > maxFileBytes:
		return nil, n.errorf("%w", errTooLarge)
	case y.Kind == yaml.AliasNode:
		return c.convert(y.Alias, depth)
	case y.Kind == yaml.ScalarNode:
		n.json = scalarOf(y)
		return n, nil
	}
	for i, element := range y.Content {
		child, err := c.convert(element, depth+1)
		if err != nil {
			return nil, err
		}
		child.parent, child.name = n, strconv.Itoa(i)
		n.children = append(n.children, child)
	}
	if y.Kind == yaml.SequenceNode {
		n.json = listOf(n.children)
	} else {
		n.children = fieldsOf(y, n.children)
		n.json = objectOf(n.children)
	}
	return n, nil
}

// fieldsOf turns the alternating keys and values of a mapping into fields, and applies the merge key "<<".
func fieldsOf(mapping *yaml.Node, elements []*node) (fields []*node) {
	var merged []*node
	named := map[string]bool{}
	for i := 0; i < len(elements); i += 2 {
		key, value := mapping.Content[i], elements[i+1]
		value.name, value.line = key.Value, key.Line
		if key.ShortTag() != "!!merge" {
			fields, named[key.Value] = append(fields, value), true
			continue
		}
		for _, source := range value.items() {
			merged = append(merged, source.children...)
		}
	}
	for _, f := range merged {
		if !named[f.name] {
			fields, named[f.name] = append(fields, f), true
		}
	}
	return fields
}

// scalarOf keeps a scalar as it was written: 1.10 isn't shortened, and 007 or a date is text.
func scalarOf(y *yaml.Node) json.RawMessage {
	switch y.ShortTag() {
	case "!!null":
		return []byte("null")
	case "!!binary":
		return fmt.Appendf(nil, `{"base64":%s}`, quote(y.Value))
	case "!!int", "!!float", "!!bool":
		if json.Valid([]byte(y.Value)) {
			return []byte(y.Value)
		}
	}
	return quote(y.Value)
}
