package catalog

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/internal/registry/schema"
)

// candidate is a schema from a request (a Draft) that is being registered in a subject.
type candidate struct {
	Draft
	subject   string
	settings  Settings
	normalize bool
	// ownMetadata and ownRules are set if the request has metadata or rules, even empty ones.
	ownMetadata, ownRules bool
	// only, if not nil, selects the versions that can count as this schema.
	only func(*version) bool
	// parsed is nil until Catalog.parse has parsed the schema and put Text into canonical form. identity is the digest
	// that determines whether two schemas in a subject are the same.
	parsed   *schema.Schema
	identity digest
	// strictErr is set if the schema passes only the lenient validation for stored schemas. Such a schema can be looked up
	// or imported, but an attempt to register it as a new version fails with this error.
	strictErr error
}

// newCandidate runs the checks that need no parsing, and replaces the version Latest in references with the actual
// version number.
func (c *Catalog) newCandidate(name string, d Draft, normalize bool) (*candidate, error) {
	n := &candidate{Draft: d, subject: name, settings: c.EffectiveSettings(name), ownMetadata: d.Metadata != nil,
		ownRules: d.RuleSet != nil}
	n.normalize = normalize || (n.settings.Normalize != nil && *n.settings.Normalize)
	if err := d.RuleSet.check(); err != nil {
		return nil, err
	}

	if latest := c.subjects[name].latest(Live); d.Text == "" && latest != nil && (n.ownMetadata || n.ownRules) {
		// The request has only metadata or rules, so reuse the schema of the latest version.
		n.Type, n.Text, n.References = latest.Type, latest.Text, latest.References
	}
	n.normalizeEmptyFields()
	switch {
	case n.Type != schema.Avro && n.Type != schema.Protobuf && n.Type != schema.JSON:
		return nil, Errorf(InvalidSchema, "Invalid schema type %s. It must be AVRO, PROTOBUF or JSON",
			truncateForMessage(string(n.Type)))
	case strings.TrimSpace(n.Text) == "":
		return nil, Errorf(InvalidSchema, "Empty schema")
	}

	n.References = slices.Clone(n.References)
	for i, r := range n.References {
		if latest := c.subjects[Qualify(contextOf(name), r.Subject)].latest(Live); latest != nil && r.Version == Latest {
			n.References[i].Version = Number(latest.number)
		}
	}
	if n.normalize {
		n.References = normalizedReferences(n.References)
	}
	return n, nil
}

// normalizedReferences returns a copy of the references, sorted by name and without duplicates. The order is a part of
// the GUID, so it must not change.
func normalizedReferences(references []Reference) []Reference {
	return slices.Compact(slices.SortedFunc(slices.Values(references), func(a, b Reference) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version))
	}))
}

// parse parses a candidate's schema, unless it is already parsed. The schema may reference only versions that match the
// filter argument, usable.
func (c *Catalog) parse(n *candidate, usable Filter) error {
	if n.parsed != nil {
		return nil
	}
	context := contextOf(n.subject)
	for _, r := range n.References {
		if r.Name == "" {
			return Errorf(InvalidSchema, "Invalid schema: the reference to subject %q has no name", r.Subject)
		}
		if v := c.versionAt(r.target(context)); v == nil || !usable.matches(v) {
			return Errorf(InvalidSchema, "Invalid schema: %v", missingReference(r))
		}
	}
	refs, err := c.parser().references(context, n.References)
	if err == nil {
		err = n.parseText(refs)
	}
	switch {
	case errors.Is(err, schema.ErrTooLarge):
		return Errorf(TooLarge, "Invalid schema: %v", err)
	case err != nil:
		return Errorf(InvalidSchema, "Invalid schema: %v", err)
	}
	n.Text, n.identity = n.parsed.Canonical(), digestOf(n.parsed.Identity())
	if n.normalize {
		n.Text = n.parsed.Normalized()
		if n.Type != schema.Avro {
			n.identity = digestOf(n.Text)
		}
	}
	return nil
}

// parseText parses the schema, and falls back to the lenient rules for stored schemas. A schema that an older registry
// accepted must remain available for lookups and imports.
func (n *candidate) parseText(refs []schema.Reference) (err error) {
	n.parsed, err = n.Memo.Parse(n.Type, n.Text, refs)
	if err == nil || errors.Is(err, schema.ErrTooLarge) {
		return err
	}
	lenient, lenientErr := schema.ParseStored(n.Type, n.Text, refs)
	if lenientErr != nil {
		return err
	}
	n.parsed = lenient
	if validate := n.settings.ValidateNewSchemas; validate == nil || *validate {
		n.strictErr = Errorf(InvalidSchema, "Invalid schema: %v. To accept it anyway, set validateNewSchemas to false in "+
			"the subject's config", err)
	}
	return nil
}

// findExisting returns the subject's latest version that equals the candidate, or nil. Serializers send the same text
// repeatedly, so findExisting first looks for an identical text, which needs no parsing.
func (c *Catalog) findExisting(n *candidate, among Filter) (*version, error) {
	if n.parsed == nil && !n.normalize {
		if v := c.findMatching(n, among, func(v *version) bool {
			return v.Text == n.Text && slices.Equal(v.References, n.References)
		}); v != nil {
			return v, nil
		}
	}
	if err := c.parse(n, among); err != nil {
		return nil, err
	}
	found := c.findMatching(n, among, func(v *version) bool {
		if slices.Equal(v.References, n.References) {
			return c.hasTextOf(v, n)
		}
		// An Avro request without references can match a stored schema with references, if the request defines the referenced
		// types inline.
		return n.Type == schema.Avro && len(n.References) == 0 && c.formsOf(v.entry).identity == n.identity
	})
	if found == nil && n.normalize && len(n.References) > 0 {
		// Confluent's registry normalizes references to another order. A version in kbroker's order takes precedence.
		found = c.findMatching(n, among, func(v *version) bool {
			return slices.Equal(normalizedReferences(v.References), n.References) && c.hasTextOf(v, n)
		})
	}
	return found, nil
}

// hasTextOf reports whether a version's text is the same schema as that of a parsed candidate.
func (c *Catalog) hasTextOf(v *version, n *candidate) bool {
	if v.Text == n.Text || c.formsOf(v.entry).identity == n.identity {
		return true
	}
	return n.normalize && c.formsOf(v.entry).normalized == n.identity
}

// findInheriting is findExisting, but if nothing matches, it lets the candidate inherit and looks again. Registrations
// and lookups share it, so that a lookup finds whatever a registration has accepted.
func (c *Catalog) findInheriting(n *candidate, among Filter) (*version, error) {
	if v, err := c.findExisting(n, among); v != nil || err != nil {
		return v, err
	}
	c.inherit(n)
	return c.findExisting(n, among)
}

// findMatching returns the latest version that satisfies sameSchema and n.only, and has the requested type, metadata
// and rules.
func (c *Catalog) findMatching(n *candidate, among Filter, sameSchema func(*version) bool) *version {
	for _, v := range slices.Backward(c.subjects[n.subject].all()) {
		excluded := n.only != nil && !n.only(v)
		if !among.matches(v) || v.Type != n.Type || excluded || !sameSchema(v) {
			continue
		}
		metadata := v.Metadata
		if n.Metadata.property(versionProperty) == "" {
			metadata = metadata.withoutVersion()
		}
		if bytes.Equal(compact(metadata), compact(n.Metadata)) && bytes.Equal(compact(v.RuleSet), compact(n.RuleSet)) {
			return v
		}
	}
	return nil
}

// inherit copies the latest version's metadata and rules to a candidate that has none of its own, and merges in the
// defaults and overrides from the settings.
func (c *Catalog) inherit(n *candidate) {
	if latest := c.subjects[n.subject].latest(Live); latest != nil {
		if !n.ownMetadata {
			n.Metadata = latest.Metadata.withoutVersion()
		}
		if !n.ownRules {
			n.RuleSet = latest.RuleSet
		}
	}
	n.Metadata = mergeMetadata(n.settings.DefaultMetadata, n.Metadata, n.settings.OverrideMetadata)
	n.RuleSet = mergeRules(n.settings.DefaultRuleSet, n.RuleSet, n.settings.OverrideRuleSet)
}

// findRegistered returns the version that makes a registration unnecessary, or nil.
func (c *Catalog) findRegistered(n *candidate, mode Mode) (*version, error) {
	switch {
	case n.Version > 0:
		n.only = func(v *version) bool { return v.number == int32(n.Version) }
	case mode == Import && n.ID > 0: // the source may have one text under several IDs
		n.only = func(v *version) bool { return v.id == int32(n.ID) }
	case mode != Import && n.Version == Latest: // an earlier schema becomes the latest again
		latest := c.subjects[n.subject].latest(Live)
		n.only = func(v *version) bool { return v == latest }
	}
	if mode == Import { // an import is stored as it is sent
		return c.findExisting(n, Live)
	}
	return c.findInheriting(n, Live)
}

func (c *Catalog) register(name string, change Change) (Decision, error) {
	if err := checkSubject(name); err != nil {
		return Decision{}, err
	}
	n, err := c.newCandidate(name, change.Draft, change.Normalize)
	if err != nil {
		return Decision{}, err
	}
	if change.Force {
		n.settings.Level = None
	}
	mode, sent := c.EffectiveMode(name), n.Text
	v, invalid := c.findRegistered(n, mode)
	switch {
	case v != nil && (n.ID <= 0 || int32(n.ID) == v.id):
		existing, err := c.unshared(v)
		return Decision{Outcome: Outcome{Version: &existing}}, err
	case mode == Import && n.ID <= 0:
		return Decision{}, Errorf(NotPermitted, "Subject %s is in import mode, so the request must have an id", name)
	case mode == ReadWrite && n.ID > 0:
		return Decision{}, Errorf(NotPermitted, "Subject %s is not in import mode", name)
	}
	if err := cmp.Or(c.checkWritable(name), invalid, c.checkCapacity()); err != nil {
		return Decision{}, err
	}
	if v != nil {
		return Decision{}, Errorf(IDMismatch, "Schema already registered with id %d instead of input id %d", v.id, n.ID)
	}
	if mode == Import {
		return c.decideImport(n)
	}
	if n.strictErr != nil {
		return Decision{}, n.strictErr
	}
	return c.nextVersion(n, sent, change.MinID)
}

// nextNumber returns the number of a subject's next version.
func (c *Catalog) nextNumber(name string) (int32, error) {
	latest := c.subjects[name].latest(All)
	switch {
	case latest == nil:
		return 1, nil
	case latest.number == math.MaxInt32:
		return 0, Errorf(NotPermitted, "Subject %s has no version numbers left: it has reached version 2147483647", name)
	}
	return latest.number + 1, nil
}

// nextVersion computes the Decision for a registration outside IMPORT mode. sent is the schema text in the request.
func (c *Catalog) nextVersion(n *candidate, sent string, minID int32) (Decision, error) {
	number, err := c.nextNumber(n.subject)
	if err != nil {
		return Decision{}, err
	}
	if n.Version > 0 && int32(n.Version) != number {
		return Decision{}, Errorf(InvalidSchema, "Version is not one more than previous version: the next one is %d", number)
	}
	if n.Version != 0 || n.Metadata.property(versionProperty) != "" {
		n.Metadata = mergeMetadata(n.Metadata, &Metadata{Properties: Properties{versionProperty: strconv.Itoa(int(number))}})
	}
	if reasons := c.incompatibilities(n, c.predecessors(n)); len(reasons) > 0 {
		return Decision{}, Errorf(Incompatible,
			"Schema being registered is incompatible with an earlier schema for subject \"%s\", details: [%s]", n.subject,
			strings.Join(reasons, ", "))
	}
	e, err := c.entryFor(n, sent, minID)
	if err != nil {
		return Decision{}, err
	}
	d := c.decideAddition(n.subject, number, e)
	for _, v := range c.subjects[n.subject].all() {
		if v.entry == e && v.deleted && len(c.referrers[v.key()]) == 0 { // the new version replaces this soft-deleted one
			d.Records = append(d.Records, c.keyEncodings.remove(v.key())...)
		}
	}
	return d, nil
}

// entryFor returns the entry that already has the candidate's content, or a new one with the next available ID.
func (c *Catalog) entryFor(n *candidate, sent string, minID int32) (*entry, error) {
	context := contextOf(n.subject)
	if e := c.entryWith(context, &n.Content); e != nil && !c.hasSharedID(e) {
		return e, nil
	}
	if x := c.contexts[context]; x != nil && !n.normalize {
		if verbatim := x.byContent[n.digestWith(sent)]; len(verbatim) > 0 && !c.hasSharedID(verbatim[0]) {
			return verbatim[0], nil
		}
	}
	e := &entry{id: c.archivedID(context, &n.Content), guid: n.guid(), Content: n.Content}
	if e.id > 0 {
		return e, nil
	}
	highest := c.highestID(context)
	if highest == math.MaxInt32 {
		return nil, Errorf(NotPermitted, "Context %s has no IDs left: it has reached schema ID 2147483647", context)
	}
	e.id = max(highest+1, minID)
	return e, nil
}

// decideImport computes the Decision for a registration that specifies its ID, and optionally its version.
func (c *Catalog) decideImport(n *candidate) (d Decision, err error) {
	number := int32(n.Version)
	if number <= 0 {
		if number, err = c.nextNumber(n.subject); err != nil {
			return d, err
		}
	}
	e := &entry{id: int32(n.ID), guid: n.guid(), Content: n.Content}
	if taken := c.entry(contextOf(n.subject), e.id); taken != nil {
		if wanted := n.digestWith(n.Text); taken.digest != wanted && c.formsOf(taken).canonical != wanted {
			return d, Errorf(NotPermitted, "Overwrite new schema with id %d is not permitted.", e.id)
		}
		e = taken
	}
	if old := c.subjects[n.subject].version(number); old != nil && old.entry != e {
		return d, Errorf(NotPermitted, "Subject %s already has a version %d with a different schema", n.subject, number)
	}
	return c.decideAddition(n.subject, number, e), nil
}

// decideAddition returns the decision to add a version.
func (c *Catalog) decideAddition(name string, number int32, e *entry) Decision {
	d := Decision{Outcome: Outcome{Version: &Version{Subject: name, Version: number, ID: e.id, GUID: e.guid,
		Content: e.Content}}}
	d.Records = c.declareContext(contextOf(name))
	value := schemaValue{Subject: name, Version: number, ID: e.id, Content: e.Content}
	r := c.keyEncodings.put(versionKey(name, number), value)
	// An existing entry may have been written by another registry, so only a new entry is known to be in canonical form.
	r.OurForm = e.context == nil
	d.Records = append(d.Records, r)
	return d
}

// declareContext returns the CONTEXT record that a context needs before its first version, if any.
func (c *Catalog) declareContext(name string) []Record {
	declared := c.contexts[name] != nil && c.contexts[name].declared
	if name == DefaultContext || declared {
		return nil
	}
	return []Record{c.keyEncodings.put(keyOfContext(name), map[string]string{"tenant": tenant, "context": name})}
}

// LookUp returns the version under which a schema is registered in a subject. It ignores the draft's ID and version.
func (c *Catalog) LookUp(name string, d Draft, normalize bool, among Filter) (Version, error) {
	if c.subjects[name].latest(among) == nil {
		return Version{}, subjectNotFound(name)
	}
	n, err := c.newCandidate(name, d, normalize)
	if err != nil {
		return Version{}, err
	}
	v, err := c.findInheriting(n, among)
	if v == nil {
		return Version{}, cmp.Or(err, Errorf(SchemaNotFound, "Schema not found"))
	}
	return c.unshared(v)
}
