package setup

import (
	"encoding/json"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/control/record"
)

// topic is an entry of the file's topics.
type topic struct {
	control.NewTopic // without its Records
	records          *declaredRecords
	schemas          control.Schemas
	source           *node
}

// topicFields has the fields of a topic's entry.
type topicFields struct {
	Name       string            `json:"name"`
	Partitions int32             `json:"partitions"`
	Replicas   int16             `json:"replicas"`
	Config     map[string]string `json:"config"`
	Records    json.RawMessage   `json:"records"`
	control.Schemas
}

func (f *File) addTopic(n *node) error {
	if isOnlyName := !n.isObject() && !n.isList(); isOnlyName {
		n.text = objectOf(memberOf("name", n.text))
	}
	given, err := decode[topicFields](n, "name")
	if err != nil {
		return err
	}
	if err := f.claimName(given.Name, n.at("name")); err != nil {
		return err
	}
	// To the control API, 0 means the default. In a file, it is more likely to be a mistake.
	if written := n.field("partitions"); written != nil && given.Partitions == 0 {
		return written.errorf("must be at least 1. Omit it to get the broker's default")
	}
	if written := n.field("replicas"); written != nil && given.Replicas == 0 {
		return written.errorf("must be at least 1. Omit it to get the broker's default")
	}

	t := topic{source: n, schemas: given.Schemas,
		NewTopic: control.NewTopic{Name: given.Name, Partitions: given.Partitions, Replicas: given.Replicas}}
	if t.Config, err = configsOf(n.field("config"), given.Config); err != nil {
		return err
	}
	if t.records, err = f.recordsOf(n.field("records")); err != nil {
		return err
	}
	f.topics = append(f.topics, t)
	return nil
}

// claimName checks a topic's name against the earlier entries. The controller compares it only with existing topics.
func (f *File) claimName(name string, at *node) error {
	if metadata.IsInternalTopic(name) {
		return at.errorf("%s is an internal topic, which the broker creates itself", name)
	}
	if len(f.topics) == metadata.MaxPartitionsPerCluster {
		return at.errorf("the file has more topics than the %d partitions that a cluster may have", len(f.topics))
	}

	key := collisionKey(name)
	if i, taken := f.topicIndexes[key]; taken {
		other := f.topics[i]
		return at.errorf("topic %s collides with topic %s in line %d", name, other.Name, other.source.line)
	}
	f.topicIndexes[key] = len(f.topics)
	return nil
}

// collisionKey is the same for two names that Kafka doesn't allow side by side.
func collisionKey(name string) string { return strings.ReplaceAll(name, ".", "_") }

// configsOf returns a topic's configs, with durations and sizes converted to numbers. n may be nil.
func configsOf(n *node, given map[string]string) (map[string]string, error) {
	if n == nil {
		return nil, nil
	}
	err := n.readFields()
	if err != nil {
		return nil, err
	}

	configs := map[string]string{}
	for _, c := range n.fields {
		if c.isNull() {
			return nil, c.errorf("the config has no value. Give it one, or remove it to get the default")
		}
		if configs[c.name], err = config.ExpandUnit(c.name, given[c.name]); err != nil {
			return nil, c.errorf("%w", err)
		}
	}
	return configs, nil
}

// declaredRecords holds the records of a topic, and their places for error messages.
type declaredRecords struct {
	record.List
	lines []int32
	// origin is the field that lists the records, or stands for their file.
	origin *node
}

// recordsOf returns the records that a field lists, or those of the file that it names. n may be nil.
func (f *File) recordsOf(n *node) (*declaredRecords, error) {
	if n == nil || !n.isString() {
		records := &declaredRecords{origin: n}
		return records, f.addRecords(records, n.items())
	}

	path, content, err := f.readNamedFile(n)
	if err != nil {
		return nil, err
	}
	values, err := parse(path, content)
	if err != nil {
		return nil, err
	}
	records := new(declaredRecords)
	for value := range values {
		if records.origin == nil {
			// The first character shows whether the file is a list. More of the text would keep all of it in memory.
			records.origin = &node{file: path, text: slices.Clone(value.text[:1])}
		}
		if err := f.addRecords(records, value.items()); err != nil {
			return nil, err
		}
	}
	return records, nil
}

func (f *File) addRecords(r *declaredRecords, nodes iter.Seq[*node]) error {
	for n := range nodes {
		if f.records++; f.records > maxRecords {
			return n.errorf("the topics have more than %d million records together", maxRecords/1_000_000)
		}
		in, err := decodeRecord(n)
		if err != nil {
			return err
		}
		r.Append(in)
		r.lines = append(r.lines, int32(n.line))
	}
	return nil
}

// source returns the place of a record.
func (r *declaredRecords) source(index int) *node {
	place := *r.origin
	if r.origin.isList() {
		place = node{file: r.origin.file, parent: r.origin, name: strconv.Itoa(index)}
	}
	place.line = int(r.lines[index])
	return &place
}

func decodeRecord(n *node) (record.Input, error) {
	if err := n.readFields(); err != nil {
		return record.Input{}, err
	}
	in, err := record.Decode(n.json())
	if err == nil {
		return in, nil
	}

	place := n
	for _, c := range n.fields {
		_, alone := record.Decode(objectOf(memberOf(c.name, c.json())))
		if isCause := alone != nil && alone.Error() == err.Error(); isCause {
			place = c
		}
	}
	return in, place.explain(err)
}
