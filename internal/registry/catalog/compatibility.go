package catalog

import (
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/internal/registry/schema"
)

// ByLevel is a special version number that leaves the choice of versions to the subject's compatibility level: all
// versions for a transitive level, and otherwise the latest one.
const ByLevel = 0

// Incompatibilities returns the reasons why a schema is incompatible with a version of a subject, if any. number may be
// Latest or ByLevel.
func (c *Catalog) Incompatibilities(name string, number int32, d Draft, normalize bool) ([]string, error) {
	var earlier []*version
	if number != ByLevel {
		if v, err := c.find(name, number, Live); err == nil {
			earlier = []*version{v}
		} else if number != Latest {
			return nil, versionNotFound(number)
		}
	}
	n, err := c.newCandidate(name, d, normalize)
	if err == nil {
		err = c.parse(n, Live)
	}
	if err != nil {
		return nil, err
	}
	if n.strictErr != nil {
		if v, _ := c.findRegistered(n, c.EffectiveMode(name)); v == nil { // cannot fail: the candidate is already parsed
			return nil, n.strictErr
		}
	}
	c.inherit(n)
	if number == ByLevel {
		earlier = c.predecessors(n)
	}
	return c.incompatibilities(n, slices.DeleteFunc(earlier, func(v *version) bool { return !n.inGroupOf(v) })), nil
}

func (n *candidate) inGroupOf(v *version) bool {
	group := n.settings.Group
	return group == "" || v.Metadata.property(group) == n.Metadata.property(group)
}

// predecessors returns the versions that a candidate must be compatible with, latest first.
func (c *Catalog) predecessors(n *candidate) (found []*version) {
	for _, v := range slices.Backward(c.subjects[n.subject].all()) {
		if !v.deleted && n.inGroupOf(v) {
			found = append(found, v)
			if !n.settings.Level.Transitive() {
				break
			}
		}
	}
	return found
}

// incompatibilities checks the candidate against each version in earlier, and returns the reasons for the first one
// that is incompatible.
func (c *Catalog) incompatibilities(n *candidate, earlier []*version) (reasons []string) {
	level, policy := n.settings.Level, schema.Strict
	if level == None {
		return nil
	}
	if n.settings.Policy == "LENIENT" {
		policy = schema.Lenient
	}
	for _, v := range earlier {
		if v.Type != n.Type {
			reasons = []string{"Incompatible because of different schema type"}
		} else if old, err := c.parser().stored(v.entry); err != nil {
			reasons = []string{fmt.Sprintf("The earlier schema cannot be parsed: %v", err)}
		} else {
			reasons = level.Incompatibilities(n.parsed, old, policy)
		}
		if len(reasons) > 0 {
			return append(reasons, fmt.Sprintf("{oldSchemaVersion: %d}", v.number),
				fmt.Sprintf("{oldSchema: '%s'}", truncateForMessage(v.Text)), fmt.Sprintf("{compatibility: '%s'}", level))
		}
	}
	return nil
}

// Incompatibilities returns the reasons why the level doesn't allow newer after older, if any.
func (l Level) Incompatibilities(newer, older *schema.Schema, policy schema.Policy) (reasons []string) {
	if l.backward() {
		reasons = schema.Backward(newer, older, policy)
	}
	if l.forward() {
		reasons = append(reasons, schema.Forward(newer, older, policy)...)
	}
	return reasons
}
