package setup

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/control/rest"
)

const (
	// maxFields limits the fields of an entry, such as a topic or a record, and the configs of a topic.
	maxFields = 1000
	// maxFieldBytes limits a field that is decoded as a whole, which takes many times its size in memory.
	maxFieldBytes = 1 << 20
)

// readSeparately lists the fields that may be long. decode accepts them, but leaves their values to its caller.
var readSeparately = []string{"topics", "schemas", "acls", "records", "schema"}

// synonyms maps the names that other tools give to a topic's fields to the names of the setup file.
var synonyms = map[string]string{
	"configs":            "config",
	"replication_factor": "replicas",
	"replication-factor": "replicas",
	"replication.factor": "replicas",
	"replicationfactor":  "replicas",
}

// standardName returns the name by which a field is looked up. As in the control API, case is ignored.
func standardName(name string) string {
	name = strings.ToLower(name)
	if standard, ok := synonyms[name]; ok {
		return standard
	}
	return name
}

// readFields checks that a node is an object without repeated fields, and makes those available to field and at.
func (n *node) readFields() error {
	if !n.isObject() {
		return n.errorf("must be an object with fields, not %.40s", n.json())
	}
	for c := range n.children() {
		if len(n.fields) == maxFields {
			return n.errorf("the object has more than %d fields", maxFields)
		}
		if first := n.field(c.name); first != nil {
			return c.errorf("the field is also set in line %d", first.line)
		}
		n.fields = append(n.fields, c)
	}
	return nil
}

// field returns a field of an object, or nil if it is missing or null.
func (n *node) field(name string) *node {
	name = standardName(name)
	for _, c := range n.fields {
		if standardName(c.name) == name && !c.isNull() {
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

// decode converts an object to a struct, by the control API's rules.
func decode[T any](n *node, required ...string) (v T, err error) {
	if err := n.readFields(); err != nil {
		return v, err
	}

	// Each field is first decoded alone, so that an error names its place.
	var all [][]byte
	for _, c := range n.fields {
		value := json.RawMessage("null")
		if !slices.Contains(readSeparately, standardName(c.name)) {
			value = c.json()
		}
		if len(value) > maxFieldBytes {
			return v, c.errorf("the field is larger than %d MiB", maxFieldBytes>>20)
		}

		name := c.name
		if standard, isSynonym := synonyms[strings.ToLower(name)]; isSynonym {
			name = standard
		}
		member := memberOf(name, value)
		if _, err := rest.Unmarshal[T](objectOf(member)); err != nil {
			return v, c.explain(err)
		}
		all = append(all, member)
	}

	for _, name := range required {
		if c := n.field(name); c == nil || slices.Contains([]string{`""`, "[]"}, string(c.text)) {
			return v, n.at(name).errorf("is required")
		}
	}
	return rest.Unmarshal[T](objectOf(all...))
}

// explain returns an error of the control API's decoder at this place, without naming the field twice.
func (n *node) explain(err error) error {
	return n.errorf("%s", strings.TrimPrefix(rest.Explain(err), n.name+": "))
}

func quote(s string) []byte {
	quoted, _ := rest.Marshal(s) // encoding a string can't fail
	return quoted
}

func memberOf(name string, value json.RawMessage) []byte {
	return slices.Concat(quote(name), []byte(":"), value)
}

func objectOf(members ...[]byte) json.RawMessage {
	return fmt.Appendf(nil, "{%s}", bytes.Join(members, []byte(",")))
}
