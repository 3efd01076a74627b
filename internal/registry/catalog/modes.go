package catalog

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// Mode determines which changes are allowed.
type Mode string

// The registry modes.
const (
	ReadWrite Mode = "READWRITE"
	ReadOnly  Mode = "READONLY"
	// ReadOnlyOverride is like ReadOnly, but also overrides the modes that are set on narrower scopes, such as a subject.
	ReadOnlyOverride Mode = "READONLY_OVERRIDE"
	// Import lets requests specify schema IDs and version numbers, and skips compatibility checks.
	Import Mode = "IMPORT"
	// Forwarding makes Confluent's registry forward changes to another registry. kbroker treats it like ReadOnly.
	Forwarding Mode = "FORWARD"
)

func (m Mode) valid() bool {
	return slices.Contains([]Mode{ReadWrite, ReadOnly, ReadOnlyOverride, Import, Forwarding}, m)
}

// modeValue is the value of a MODE record.
type modeValue struct {
	Subject string `json:"subject,omitempty"`
	Mode    Mode   `json:"mode"`
}

func (c *Catalog) applyMode(k key, r Record) error {
	c.keyEncodings.observe(k, r, c.modes[k.Subject] != "")
	if r.Value == nil {
		delete(c.modes, k.Subject)
		return nil
	}
	var value modeValue
	if err := json.Unmarshal(r.Value, &value); err != nil {
		return fmt.Errorf("cannot parse the value of the MODE record: %w", err)
	}
	if !value.Mode.valid() {
		return fmt.Errorf("the MODE record has the unknown mode %q", value.Mode)
	}
	c.modes[k.Subject] = value.Mode
	return nil
}

// EffectiveMode returns the mode that applies to a subject, a context, or the whole registry if name is "".
func (c *Catalog) EffectiveMode(name string) Mode {
	var nearest Mode
	for _, scope := range scopes(name) {
		if c.modes[scope] == ReadOnlyOverride {
			return ReadOnlyOverride
		}
		nearest = cmp.Or(nearest, c.modes[scope])
	}
	return cmp.Or(nearest, ReadWrite)
}

// OwnMode returns the mode that is set directly on a subject or a context, or an error if there is none. If name is "",
// it returns the global mode and never fails.
func (c *Catalog) OwnMode(name string) (Mode, error) {
	if name != "" && c.modes[name] == "" {
		return "", Errorf(SubjectModeNotConfigured, "Subject '%s' does not have subject-level mode configured", name)
	}
	return cmp.Or(c.modes[name], c.EffectiveMode(name)), nil
}

func (c *Catalog) checkWritable(name string) error {
	switch mode := c.EffectiveMode(name); {
	case mode == ReadWrite || mode == Import:
		return nil
	case name == "":
		return Errorf(NotPermitted, "The registry is in read-only mode")
	}
	return Errorf(NotPermitted, "Subject %s is in read-only mode", name)
}

func (c *Catalog) setMode(name string, mode Mode, force bool) (Decision, error) {
	if err := cmp.Or(checkScope(name), c.checkCapacity()); err != nil {
		return Decision{}, err
	}
	d := Decision{Outcome: Outcome{Mode: mode}}
	switch mode = Mode(strings.ToUpper(string(mode))); {
	case !mode.valid():
		return d, Errorf(InvalidMode, "Invalid mode. Valid values are READWRITE, READONLY, READONLY_OVERRIDE, IMPORT and "+
			"FORWARD.")
	case mode == Forwarding && name != "" && name != globalContext:
		return d, Errorf(InvalidMode, "Forward mode is only supported for the whole registry")
	case mode == Import && !force && c.EffectiveMode(name) != Import:
		// Soft-deleted versions are removed, because imported ones may reuse their numbers and IDs.
		old := c.versionsIn(name)
		if slices.ContainsFunc(old, Live.matches) {
			return d, Errorf(NotPermitted, "Cannot import since found existing subjects")
		}
		if err := c.checkUnreferenced(old, All); err != nil {
			return d, err
		}
		d.Records = c.removalRecords(old)
	}
	d.Records = append(d.Records, c.keyEncodings.put(key{Type: modeKey, Subject: name}, modeValue{name, mode}))
	return d, nil
}

func (c *Catalog) deleteMode(name string) (Decision, error) {
	old, err := c.OwnMode(name)
	if err != nil {
		return Decision{}, subjectNotFound(name)
	}
	d := Decision{Outcome: Outcome{Mode: old}}
	if c.modes[name] != "" {
		d.Records = c.keyEncodings.remove(key{Type: modeKey, Subject: name})
	}
	return d, nil
}
