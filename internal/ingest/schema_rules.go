package ingest

import (
	"cmp"
	"strings"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// Strategy derives the subject under which a record's schema must be registered.
type Strategy uint8

// The subject name strategies of Confluent's serializers.
const (
	TopicName       Strategy = iota // the subject is TOPIC-key or TOPIC-value
	RecordName                      // the subject is the record's full name
	TopicRecordName                 // the subject is TOPIC-NAME, where NAME is the record's full name
)

// SchemaRule is a topic's schema validation rule for its keys or its values. A null key or value is always valid.
type SchemaRule struct {
	// If ID is set, a key or value must carry the ID of a schema that is registered under the subject that Strategy
	// derives. If Payload is set, it must also be decodable with that schema. Payload implies ID.
	ID, Payload bool
	Strategy    Strategy
}

// SchemaRules holds a topic's schema validation rules.
type SchemaRules struct {
	Key, Value SchemaRule
	// Context is the schema context of the topic's subjects, with its leading dot. It is empty if the topic names none.
	Context string
}

// Enabled reports whether the topic validates anything.
func (r SchemaRules) Enabled() bool { return r.Key.ID || r.Value.ID }

// ruleSettings holds the names of the topic configs for either keys or values.
type ruleSettings struct{ confluent, redpanda, payload, confluentStrategy, redpandaStrategy string }

var (
	keySettings = ruleSettings{
		confluent:         "confluent.key.schema.validation",
		redpanda:          "redpanda.key.schema.id.validation",
		payload:           "kbroker.key.schema.payload.validation",
		confluentStrategy: "confluent.key.subject.name.strategy",
		redpandaStrategy:  "redpanda.key.subject.name.strategy",
	}
	valueSettings = ruleSettings{
		confluent:         "confluent.value.schema.validation",
		redpanda:          "redpanda.value.schema.id.validation",
		payload:           "kbroker.value.schema.payload.validation",
		confluentStrategy: "confluent.value.subject.name.strategy",
		redpandaStrategy:  "redpanda.value.subject.name.strategy",
	}
)

// SchemaRulesOf returns the rules that a topic's configs define. These configs have no broker-wide defaults.
func SchemaRulesOf(img *metadata.Image, topic string) SchemaRules {
	return SchemaRulesFrom(img.Configs(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: topic}))
}

// SchemaRulesFrom returns the rules of a topic with these configs.
func SchemaRulesFrom(set map[string]string) SchemaRules {
	if len(set) == 0 {
		return SchemaRules{}
	}
	return SchemaRules{Key: keySettings.read(set), Value: valueSettings.read(set), Context: contextOf(set)}
}

func contextOf(set map[string]string) string {
	name := cmp.Or(set["confluent.schema.validation.context.name"], set["redpanda.schema.registry.context"])
	name = strings.Trim(name, ": \t")
	switch {
	case name == "" || name == "default":
		return ""
	case name[0] != '.':
		return "." + name
	}
	return name
}

func (s *ruleSettings) read(set map[string]string) (rule SchemaRule) {
	isTrue := func(name string) bool { return strings.EqualFold(strings.TrimSpace(set[name]), "true") }
	rule.Payload = isTrue(s.payload)
	rule.ID = rule.Payload || isTrue(s.confluent) || isTrue(s.redpanda)
	if !rule.ID {
		return rule
	}

	// The strategy is the name of a Java class, with or without its package.
	class := strings.TrimSpace(cmp.Or(set[s.confluentStrategy], set[s.redpandaStrategy]))
	simpleName := class[strings.LastIndexByte(class, '.')+1:]
	switch simpleName {
	case "RecordNameStrategy":
		rule.Strategy = RecordName
	case "TopicRecordNameStrategy":
		rule.Strategy = TopicRecordName
	}
	return rule
}
