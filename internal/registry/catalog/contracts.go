package catalog

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"
)

// versionProperty is the metadata property that may hold a version's number.
const versionProperty = "confluent:version"

// Metadata holds the tags and properties that a client attaches to a schema, as part of a data contract.
type Metadata struct {
	// Tags maps field paths to their tags.
	Tags       map[string][]string `json:"tags,omitempty"`
	Properties Properties          `json:"properties,omitempty"`
	// Sensitive lists the names of sensitive properties.
	Sensitive []string `json:"sensitive,omitempty"`
}

// Properties maps names to text values.
type Properties map[string]string

// UnmarshalJSON also accepts numbers and booleans, and stores them as text.
func (p *Properties) UnmarshalJSON(b []byte) error {
	var raw map[string]json.RawMessage
	if err := json.Unmarshal(b, &raw); err != nil {
		return err
	}
	*p = Properties{}
	for name, value := range raw {
		text := string(value)
		switch value[0] {
		case 'n':
			continue
		case '{', '[':
			return errors.New("a metadata property or rule parameter must be a string, not an object or array")
		case '"':
			if err := json.Unmarshal(value, &text); err != nil {
				return err
			}
		}
		(*p)[name] = text
	}
	return nil
}

func (m *Metadata) property(name string) string {
	if m == nil {
		return ""
	}
	return m.Properties[name]
}

// mergeMetadata merges metadata; later values win. It returns nil if the result is empty.
func mergeMetadata(layers ...*Metadata) *Metadata {
	var merged *Metadata
	for _, m := range layers {
		if m == nil || len(m.Tags)+len(m.Properties)+len(m.Sensitive) == 0 {
			continue
		}
		if merged == nil {
			merged = &Metadata{Tags: map[string][]string{}, Properties: Properties{}}
		}
		for path, tags := range m.Tags {
			merged.Tags[path] = sortedSet(tags)
		}
		maps.Copy(merged.Properties, m.Properties)
		merged.Sensitive = sortedSet(slices.Concat(merged.Sensitive, m.Sensitive))
	}
	return merged
}

// withoutVersion returns the metadata without the confluent:version property.
func (m *Metadata) withoutVersion() *Metadata {
	if m.property(versionProperty) == "" {
		return m
	}
	m = mergeMetadata(m)
	delete(m.Properties, versionProperty)
	return mergeMetadata(m)
}

func sortedSet(names []string) []string {
	set := append([]string{}, names...)
	slices.Sort(set)
	return slices.Compact(set)
}

// RuleSet holds the data contract rules that clients apply to records. The registry stores the rules but does not
// execute them.
type RuleSet struct {
	Migration []Rule `json:"migrationRules,omitempty"`
	Domain    []Rule `json:"domainRules,omitempty"`
	Encoding  []Rule `json:"encodingRules,omitempty"`
	EnableAt  string `json:"enableAt,omitempty"`
}

// Rule is a condition that a record must meet, or a transformation of the record.
type Rule struct {
	Name      string     `json:"name"`
	Doc       string     `json:"doc,omitempty"`
	Kind      string     `json:"kind,omitempty"`
	Mode      string     `json:"mode,omitempty"`
	Type      string     `json:"type"`
	Tags      []string   `json:"tags,omitempty"`
	Params    Properties `json:"params,omitempty"`
	Expr      string     `json:"expr,omitempty"`
	OnSuccess string     `json:"onSuccess,omitempty"`
	OnFailure string     `json:"onFailure,omitempty"`
	Disabled  bool       `json:"disabled"`
}

func (s *RuleSet) all() []Rule {
	if s == nil {
		return nil
	}
	return slices.Concat(s.Migration, s.Domain, s.Encoding)
}

// mergeRules merges rule sets: a later rule replaces an earlier one with the same name. It returns nil if there are no
// rules.
func mergeRules(layers ...*RuleSet) *RuleSet {
	var merged *RuleSet
	for _, s := range layers {
		if s == nil || len(s.Migration)+len(s.Domain)+len(s.Encoding) == 0 {
			continue
		}
		if merged == nil {
			merged = &RuleSet{}
		}
		merged.Migration = overlayRules(merged.Migration, s.Migration)
		merged.Domain = overlayRules(merged.Domain, s.Domain)
		merged.Encoding = overlayRules(merged.Encoding, s.Encoding)
		if s.EnableAt != "" {
			merged.EnableAt = s.EnableAt
		}
	}
	return merged
}

func overlayRules(below, above []Rule) []Rule {
	replaced := map[string]bool{}
	for _, r := range above {
		replaced[r.Name] = true
	}
	return append(slices.DeleteFunc(below, func(r Rule) bool { return replaced[r.Name] }), above...)
}

func (s *RuleSet) check() error {
	if s == nil {
		return nil
	}
	records := []string{"WRITE", "READ", "WRITEREAD"}
	for _, err := range []error{checkRules(s.Migration, []string{"UPGRADE", "DOWNGRADE", "UPDOWN"}),
		checkRules(s.Domain, records), checkRules(s.Encoding, records)} {
		if err != nil {
			return err
		}
	}
	return nil
}

func checkRules(rules []Rule, modes []string) error {
	names := map[string]bool{}
	for _, r := range rules {
		switch {
		case r.Name == "":
			return Errorf(InvalidRules, "Missing rule name")
		case names[r.Name]:
			return Errorf(InvalidRules, "Found rule with duplicate name '%s'", r.Name)
		case r.Type == "":
			return Errorf(InvalidRules, "Missing type of rule '%s'", r.Name)
		case r.Kind != "" && r.Kind != "TRANSFORM" && r.Kind != "CONDITION":
			return Errorf(InvalidRules, "Rule '%s' has the invalid kind '%s'. It must be TRANSFORM or CONDITION", r.Name, r.Kind)
		case r.Mode != "" && !slices.Contains(modes, r.Mode):
			return Errorf(InvalidRules, "Rule '%s' has the invalid mode '%s'. It must be one of %v", r.Name, r.Mode, modes)
		}
		names[r.Name] = true
	}
	return nil
}
