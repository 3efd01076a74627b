package setup

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

const (
	// maxDepth limits the nesting of YAML. The JSON decoder has a limit of its own.
	maxDepth = 200
	// maxMappingKeys limits the table that finds the repeated keys of a mapping.
	maxMappingKeys = 100_000
)

// yamlToJSON converts a sequence of YAML documents to a sequence of JSON values, and omits the empty documents. Each
// field and each element of a list keeps its line number.
func yamlToJSON(file, content string) ([]byte, error) {
	values := estimateYAMLValues(content)
	if values > maxYAMLValues {
		return nil, fmt.Errorf("%s: %w", file, errTooManyValues)
	}

	c := yamlConverter{file: file, line: 1, open: map[*yaml.Node]bool{}}
	var in io.Reader = strings.NewReader(content)
	if values > largeTreeValues {
		in = &collectingReader{in: in, interval: len(content) / (values / valuesPerCollection)}
		c.hasLargeTree = true
		defer runtime.GC() // frees the tree before the records are decoded
	}

	for documents := yaml.NewDecoder(in); ; {
		var document yaml.Node
		err := documents.Decode(&document)
		if errors.Is(err, io.EOF) {
			return c.out, nil
		} else if err != nil {
			return nil, fmt.Errorf("%s: %w%s", file, err, invisibleCause(content))
		}
		if err := c.convertDocument(document.Content[0]); err != nil {
			return nil, err
		}
	}
}

// yamlConverter writes YAML's nodes as JSON.
type yamlConverter struct {
	file string
	out  []byte
	// line is the number of the last line of out.
	line int
	// values and scalarBytes count what has been converted, which aliases can multiply.
	values, scalarBytes int
	hasLargeTree        bool
	// open holds the anchored nodes that enclose the current one.
	open map[*yaml.Node]bool
}

// position is where a value stands in its document.
type position struct {
	depth int
	// field is the lower-case name of the field that has this value, or "" in a list.
	field string
	// inDocument is set within a value that is stored as JSON, such as a record's value that is written as a mapping.
	inDocument bool
}

// documentFields lists the fields whose mappings and lists are stored as JSON.
var documentFields = []string{"key", "value", "schema"}

// child returns the position of a mapping's field or, if name is empty, of a list's element.
func (p position) child(name string, value *yaml.Node) position {
	c := position{depth: p.depth + 1, field: strings.ToLower(name), inDocument: p.inDocument}
	if withoutAlias(value).Kind != yaml.ScalarNode {
		isHeaderValue := p.field == "headers" && name != ""
		c.inDocument = c.inDocument || isHeaderValue || slices.Contains(documentFields, c.field)
	}
	return c
}

func withoutAlias(y *yaml.Node) *yaml.Node {
	if y.Kind == yaml.AliasNode {
		return y.Alias
	}
	return y
}

func (c *yamlConverter) errorf(y *yaml.Node, format string, args ...any) error {
	return (&node{file: c.file, line: y.Line}).errorf(format, args...)
}

func (c *yamlConverter) convertDocument(root *yaml.Node) error {
	if root.ShortTag() == "!!null" {
		return nil
	}
	c.moveTo(root)
	err := c.convert(root, position{})
	c.out = append(c.out, ' ')
	return err
}

// invisibleCause returns a hint for a syntax error if the text has white space that YAML doesn't take for a space.
func invisibleCause(content string) string {
	number := 0
	for line := range strings.Lines(content) {
		number++
		indented := strings.TrimLeft(line, " ")
		switch {
		case strings.HasPrefix(indented, "\t"):
			return fmt.Sprintf(". Line %d is indented with a tab; YAML needs spaces", number)
		case strings.HasPrefix(indented, "\u00a0"), strings.Contains(line, ":\u00a0"), strings.Contains(line, "\u00a0:"):
			return fmt.Sprintf(". Line %d has a no-break space; YAML needs an ordinary one", number)
		}
	}
	return ""
}

// moveTo continues the output in a node's line. What an alias repeats comes from earlier lines, and stays in its line.
func (c *yamlConverter) moveTo(y *yaml.Node) {
	for ; c.line < y.Line; c.line++ {
		c.out = append(c.out, '\n')
	}
}

// count applies the limits to one more node.
func (c *yamlConverter) count(y *yaml.Node, depth int) error {
	c.values++
	c.scalarBytes += len(y.Value)
	if c.hasLargeTree && c.values%valuesPerCollection == 0 {
		runtime.GC()
	}

	switch {
	case c.open[y]:
		return c.errorf(y, "the value of anchor %s contains itself", y.Anchor)
	case depth > maxDepth:
		return c.errorf(y, "values are nested more than %d levels deep", maxDepth)
	case c.values > maxYAMLValues:
		return c.errorf(y, "with its aliases, %w", errTooManyValues)
	case c.scalarBytes > maxFileBytes:
		return c.errorf(y, "with its aliases, %w", errTooLarge)
	}
	return nil
}

func (c *yamlConverter) convert(y *yaml.Node, at position) error {
	y = withoutAlias(y)
	if err := c.count(y, at.depth); err != nil {
		return err
	}
	if y.Anchor != "" {
		c.open[y] = true
		defer delete(c.open, y)
	}

	switch y.Kind {
	case yaml.SequenceNode:
		return c.convertList(y, at)
	case yaml.MappingNode:
		return c.convertMapping(y, at)
	}
	scalar, err := scalarOf(y, at.inDocument)
	if err != nil {
		return c.errorf(y, "%w", err)
	}
	c.out = append(c.out, scalar...)
	return nil
}

func (c *yamlConverter) convertList(list *yaml.Node, at position) error {
	c.out = append(c.out, '[')
	for i, element := range list.Content {
		if i > 0 {
			c.out = append(c.out, ',')
		}
		c.moveTo(element)
		if err := c.convert(element, at.child("", element)); err != nil {
			return err
		}
	}
	c.out = append(c.out, ']')
	return nil
}

func (c *yamlConverter) convertMapping(mapping *yaml.Node, at position) error {
	c.out = append(c.out, '{')
	if err := c.convertFields(mapping, at, map[string]*yaml.Node{}); err != nil {
		return err
	}
	c.out = append(c.out, '}')
	return nil
}

// convertFields converts the fields of a mapping, and then those that its merge key "<<" adds. written holds the
// mapping from which each field of the current object came.
func (c *yamlConverter) convertFields(mapping *yaml.Node, at position, written map[string]*yaml.Node) error {
	var merged []*yaml.Node
	for pair := range slices.Chunk(mapping.Content, 2) {
		key, value := withoutAlias(pair[0]), pair[1]
		if err := c.count(key, at.depth); err != nil {
			return err
		}
		switch {
		case key.Kind != yaml.ScalarNode:
			return c.errorf(key, "a key must be text. Put a value that starts with {{ in quotes")
		case key.ShortTag() == "!!merge":
			merged = append(merged, mergeSources(value)...)
			continue
		case written[key.Value] == mapping:
			return c.errorf(key, "the key %q is repeated", key.Value)
		case written[key.Value] != nil:
			continue // a merged field doesn't replace an earlier one
		case len(written) == maxMappingKeys:
			return c.errorf(mapping, "the mapping has more than %d keys", maxMappingKeys)
		}

		if len(written) > 0 {
			c.out = append(c.out, ',')
		}
		written[key.Value] = mapping
		c.moveTo(pair[0])
		c.out = append(append(c.out, quote(key.Value)...), ':')
		if err := c.convert(value, at.child(key.Value, value)); err != nil {
			return err
		}
	}

	at.depth++ // ends a cycle of merges
	for _, source := range merged {
		if err := c.merge(withoutAlias(source), at, written); err != nil {
			return err
		}
	}
	return nil
}

// mergeSources returns the mappings that the value of a merge key names.
func mergeSources(value *yaml.Node) []*yaml.Node {
	if value.Kind == yaml.SequenceNode {
		return value.Content
	}
	return []*yaml.Node{value}
}

func (c *yamlConverter) merge(source *yaml.Node, at position, written map[string]*yaml.Node) error {
	if source.Kind != yaml.MappingNode {
		return c.errorf(source, "the merge key << needs a mapping, or a list of mappings")
	}
	if err := c.count(source, at.depth); err != nil {
		return err
	}
	// Two sources may merge the same mapping. As a copy, it isn't taken to repeat its own keys.
	return c.convertFields(new(*source), at, written)
}

// leadingZero matches numbers such as 007. They are usually IDs or postal codes, which the library would read as octal.
var leadingZero = regexp.MustCompile(`^[-+]?0[0-9_]`)

// scalarOf converts a scalar. Within a JSON document, False becomes false and 0xFF becomes 255. Elsewhere the scalar is
// a name or the bytes of a record, and stays as it was written.
func scalarOf(y *yaml.Node, inDocument bool) (json.RawMessage, error) {
	switch y.ShortTag() {
	case "!!null":
		return []byte("null"), nil
	case "!!binary":
		return fmt.Appendf(nil, `{"base64":%s}`, quote(y.Value)), nil
	case "!!int", "!!float", "!!bool":
	default:
		return quote(y.Value), nil
	}

	if json.Valid([]byte(y.Value)) {
		return []byte(y.Value), nil // keeps all digits, as in 1.10 or 12345678901234567890123
	}
	if !inDocument || leadingZero.MatchString(y.Value) {
		return quote(y.Value), nil
	}

	var resolved any
	if err := y.Decode(&resolved); err != nil {
		return nil, err
	}
	if number, err := json.Marshal(resolved); err == nil {
		return number, nil
	}
	return quote(y.Value), nil // JSON has no number for .inf and .nan
}
