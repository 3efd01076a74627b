package catalog

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Level is a compatibility level. It determines which versions a new version is checked against, and in which
// direction.
type Level string

// The compatibility levels. Backward means that the new schema can read old data, and Forward means that old schemas
// can read new data.
const (
	None               Level = "NONE"
	Backward           Level = "BACKWARD"
	BackwardTransitive Level = "BACKWARD_TRANSITIVE"
	Forward            Level = "FORWARD"
	ForwardTransitive  Level = "FORWARD_TRANSITIVE"
	Full               Level = "FULL"
	FullTransitive     Level = "FULL_TRANSITIVE"
)

func (l Level) valid() bool {
	all := []Level{None, Backward, BackwardTransitive, Forward, ForwardTransitive, Full, FullTransitive}
	return slices.Contains(all, l)
}

// Transitive reports whether a new version is checked against all versions, and not only the latest.
func (l Level) Transitive() bool { return strings.HasSuffix(string(l), "_TRANSITIVE") }

func (l Level) backward() bool { return l != None && l != Forward && l != ForwardTransitive }
func (l Level) forward() bool  { return l != None && l != Backward && l != BackwardTransitive }

// Settings is what the REST API calls a config: the configuration of a subject, a context or the whole registry. Empty
// fields are unset.
type Settings struct {
	// Alias is another subject, to which requests for this subject are redirected.
	Alias              string `json:"alias,omitempty"`
	Normalize          *bool  `json:"normalize,omitempty"`
	ValidateFields     *bool  `json:"validateFields,omitempty"`
	ValidateNewSchemas *bool  `json:"validateNewSchemas,omitempty"`
	ValidateRules      *bool  `json:"validateRules,omitempty"`
	Level              Level  `json:"compatibilityLevel,omitempty"`
	// Policy is STRICT or LENIENT, for JSON Schema.
	Policy string `json:"compatibilityPolicy,omitempty"`
	// Group names a metadata property. Compatibility is checked only between versions that have the same value for that
	// property.
	Group            string    `json:"compatibilityGroup,omitempty"`
	DefaultMetadata  *Metadata `json:"defaultMetadata,omitempty"`
	OverrideMetadata *Metadata `json:"overrideMetadata,omitempty"`
	DefaultRuleSet   *RuleSet  `json:"defaultRuleSet,omitempty"`
	OverrideRuleSet  *RuleSet  `json:"overrideRuleSet,omitempty"`
}

// settable returns the JSON names of the settings that a PUT /config request can change.
func settable() []string {
	return []string{"alias", "normalize", "validateFields", "validateNewSchemas", "validateRules", "compatibility",
		"compatibilityPolicy", "compatibilityGroup", "defaultMetadata", "overrideMetadata", "defaultRuleSet",
		"overrideRuleSet"}
}

type storedSettings struct {
	Settings
	fields fields // all fields of the record, including unknown ones
}

func (c *Catalog) applySettings(k key, r Record) error {
	c.keyEncodings.observe(k, r, c.settings[k.Subject] != nil)
	if r.Value == nil {
		delete(c.settings, k.Subject)
		return nil
	}
	s := &storedSettings{}
	if err := cmp.Or(json.Unmarshal(r.Value, &s.Settings), json.Unmarshal(r.Value, &s.fields)); err != nil {
		return fmt.Errorf("cannot parse the value of the CONFIG record: %w", err)
	}
	if s.Level != "" && !s.Level.valid() {
		return fmt.Errorf("unknown compatibility level %q", s.Level)
	}
	c.settings[k.Subject] = s
	return nil
}

// scopes lists the scopes in which settings and modes are looked up, narrowest first.
func scopes(name string) [4]string {
	if name == globalContext {
		return [4]string{name, name, name, name}
	}
	// In Confluent's registry, the default context's settings reach no other context, so they come last.
	return [4]string{name, join(contextOf(name), ""), globalContext, ""}
}

// EffectiveSettings returns the settings that apply to a subject, a context, or the whole registry if name is "". Each
// setting comes from the narrowest scope that sets it.
func (c *Catalog) EffectiveSettings(name string) Settings {
	var e Settings
	if own := c.settings[name]; own != nil {
		e.Alias = own.Alias
	}
	for _, scope := range scopes(name) {
		s := c.settings[scope]
		if s == nil {
			continue
		}
		e.Normalize = cmp.Or(e.Normalize, s.Normalize)
		e.ValidateFields = cmp.Or(e.ValidateFields, s.ValidateFields)
		e.ValidateNewSchemas = cmp.Or(e.ValidateNewSchemas, s.ValidateNewSchemas)
		e.ValidateRules = cmp.Or(e.ValidateRules, s.ValidateRules)
		e.Level, e.Policy, e.Group = cmp.Or(e.Level, s.Level), cmp.Or(e.Policy, s.Policy), cmp.Or(e.Group, s.Group)
		e.DefaultMetadata = cmp.Or(e.DefaultMetadata, s.DefaultMetadata)
		e.OverrideMetadata = cmp.Or(e.OverrideMetadata, s.OverrideMetadata)
		e.DefaultRuleSet = cmp.Or(e.DefaultRuleSet, s.DefaultRuleSet)
		e.OverrideRuleSet = cmp.Or(e.OverrideRuleSet, s.OverrideRuleSet)
	}
	e.Level = cmp.Or(e.Level, c.defaultLevel)
	return e
}

// OwnSettings returns the settings configured for a subject or a context, with the effective compatibility level. It
// returns an error if there are none. If name is "", it returns the global settings and never fails.
func (c *Catalog) OwnSettings(name string) (Settings, error) {
	own, effective := c.settings[name], c.EffectiveSettings(name)
	switch {
	case name == "":
		return effective, nil
	case own == nil:
		return Settings{}, Errorf(SubjectLevelNotConfigured, "Subject '%s' does not have subject-level compatibility configured", name)
	}
	s := own.Settings
	s.Level = effective.Level
	return s, nil
}

// Unalias returns the subject that name is an alias for, or name if it is not an alias. It does not follow an alias of
// an alias.
func (c *Catalog) Unalias(name string) string {
	if s := c.settings[name]; s != nil && s.Alias != "" && name != "" {
		return Qualify(contextOf(name), s.Alias)
	}
	return name
}

// setSettings applies the settings in a request. A null value unsets a setting.
func (c *Catalog) setSettings(name string, request fields) (Decision, error) {
	if err := cmp.Or(checkScope(name), c.checkWritable(name), c.checkCapacity()); err != nil {
		return Decision{}, err
	}
	changed, taken := fields{}, fields{}
	if old := c.settings[name]; old != nil {
		maps.Copy(changed, old.fields)
	}
	for _, field := range settable() {
		value, named := request[field]
		stored := field
		if field == "compatibility" {
			stored = "compatibilityLevel"
		}
		if !named {
			continue
		}
		delete(changed, stored)
		if string(value) == "null" {
			continue
		}
		if field == "compatibility" || field == "compatibilityPolicy" {
			taken[field], changed[stored] = value, json.RawMessage(strings.ToUpper(string(value)))
		} else {
			taken[field], changed[stored] = value, value
		}
	}
	if err := checkSettings(changed); err != nil {
		return Decision{}, err
	}
	k, d := key{Type: configKey, Subject: name}, Decision{Outcome: Outcome{Taken: taken}}
	delete(changed, "subject")
	switch {
	case len(changed) > 0 && name != "":
		d.Records = []Record{c.keyEncodings.put(k, changed.with("subject", name))}
	case len(changed) > 0:
		d.Records = []Record{c.keyEncodings.put(k, changed)}
	case c.settings[name] != nil:
		d.Records = c.keyEncodings.remove(k)
	}
	return d, nil
}

func checkSettings(f fields) error {
	var s Settings
	b, err := json.Marshal(f)
	if err == nil {
		err = json.Unmarshal(b, &s)
	}
	switch {
	case err != nil:
		return Errorf(400, "Invalid config: %v", err)
	case f["compatibilityLevel"] != nil && string(f["compatibilityLevel"]) != "null" && !s.Level.valid():
		return Errorf(InvalidLevel, "Invalid compatibility level. Valid values are none, backward, forward, full, "+
			"backward_transitive, forward_transitive, and full_transitive")
	case s.Policy != "" && s.Policy != "STRICT" && s.Policy != "LENIENT":
		return Errorf(InvalidLevel, "Invalid compatibility policy. Valid values are strict and lenient")
	}
	return cmp.Or(checkScope(s.Alias), s.DefaultRuleSet.check(), s.OverrideRuleSet.check())
}

func (c *Catalog) deleteSettings(name string) (Decision, error) {
	old, err := c.OwnSettings(name)
	if err != nil {
		return Decision{}, subjectNotFound(name)
	}
	d := Decision{Outcome: Outcome{Settings: &old}}
	if c.settings[name] != nil {
		d.Records = c.keyEncodings.remove(key{Type: configKey, Subject: name})
	}
	return d, c.checkWritable(name)
}
