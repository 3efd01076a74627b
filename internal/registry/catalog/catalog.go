package catalog

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
)

// Catalog holds the registry's subjects, versions, IDs and configs. It is built by applying the records of the schemas
// topic in order.
type Catalog struct {
	contexts map[string]*context
	subjects map[string]*subject
	// settings (Schema Registry's configs) and modes are keyed by subject, by context (":.name:"), or by "" for the whole
	// registry.
	settings     map[string]*storedSettings
	modes        map[string]Mode
	referrers    map[key]map[*version]struct{}
	byGUID       map[GUID][]*entry
	keyEncodings keyEncodings
	// defaultLevel is the compatibility level that applies if none is configured.
	defaultLevel Level
	// versions counts the versions of all subjects. storedBytes is the size of their records.
	versions    int
	storedBytes int64
	parsed      parsedSchemas
	archive     *Archive
	// skippedFor is the Recovery.ID for which IDs were last skipped.
	skippedFor string
}

// context is a schema context: a namespace of subjects and IDs.
type context struct {
	name      string
	declared  bool // set if the context has a CONTEXT record
	ids       map[int32]*entry
	byContent map[digest][]*entry
	highestID int32
	// purged holds the archived IDs that were permanently deleted from this catalog.
	purged map[int32]bool
	// laterEntries holds the entries whose ID was taken when they came, and overwritten the former schemas of versions.
	// Both are keyed by ID, and are empty unless another program has written to the topic (shared_ids.go).
	laterEntries map[int32][]*entry
	overwritten  map[int32][]overwrittenVersion
}

// entry is a schema ID with its content.
type entry struct {
	context *context
	id      int32
	guid    GUID
	digest  digest
	Content
	// uses are the versions that have this ID, oldest first. The entry is removed when the last of these versions is
	// removed.
	uses []*version
	// canonical is set if the text was produced by this kbroker version, and is therefore known to be in canonical form.
	canonical bool
	// forms holds the digests that are used to find out whether another schema is equal to this one. It is nil until the
	// first comparison, and is guarded by parsedSchemas.mu.
	forms *forms
}

type subject struct {
	name     string
	versions []*version // sorted by version number; never empty
}

type version struct {
	subject *subject
	*entry
	number  int32
	deleted bool
	size    int32 // the size of the version's record, in bytes
	millis  int64
	// unknownFields preserves the fields that kbroker doesn't know. If the version's record has such fields, unknownFields
	// holds the record's value without the schema text. Otherwise it is nil.
	unknownFields []byte
}

// New returns an empty catalog. defaultLevel is the compatibility level that applies if none is configured; empty means
// Backward.
func New(defaultLevel Level) *Catalog {
	return &Catalog{contexts: map[string]*context{}, subjects: map[string]*subject{},
		settings: map[string]*storedSettings{}, modes: map[string]Mode{}, referrers: map[key]map[*version]struct{}{},
		byGUID: map[GUID][]*entry{}, keyEncodings: keyEncodings{}, defaultLevel: cmp.Or(defaultLevel, Backward)}
}

// Successor returns an empty catalog for rereading the same topic. The new catalog never assigns an ID that c has seen.
func (c *Catalog) Successor() *Catalog {
	next := New(c.defaultLevel)
	for name, x := range c.contexts {
		next.context(name).highestID, next.context(name).purged = x.highestID, maps.Clone(x.purged)
	}
	return next
}

// context returns the schema context with the given name, creating it if needed.
func (c *Catalog) context(name string) *context {
	x := c.contexts[name]
	if x == nil {
		x = &context{name: name, ids: map[int32]*entry{}, byContent: map[digest][]*entry{},
			purged: map[int32]bool{}, laterEntries: map[int32][]*entry{}, overwritten: map[int32][]overwrittenVersion{}}
		c.contexts[name] = x
	}
	return x
}

// Apply applies the topic's next record without retaining its bytes. An error explains why the record was skipped.
func (c *Catalog) Apply(r Record) error {
	if r.IsTombstone() {
		r.Value = nil
	}
	k, ours, err := decodeKey(r.Key)
	if err != nil {
		return fmt.Errorf("cannot parse the record's key: %w", err)
	}
	if !ours {
		if err := r.checkSequence(); err != nil {
			return err
		}
	}
	switch k.Type {
	case schemaKey:
		return c.applySchema(versionKey(k.Subject, k.Version), ours, r)
	case configKey:
		return c.applySettings(key{Type: configKey, Subject: k.Subject}, r)
	case modeKey:
		return c.applyMode(key{Type: modeKey, Subject: k.Subject}, r)
	case deleteSubjectKey:
		return c.applyDeleteSubject(k.Subject, r)
	case clearSubjectKey:
		if r.Value != nil {
			for _, v := range c.versionsIn(k.Subject) {
				if v.deleted {
					c.remove(v)
					v.context.forgetOverwritten(v.key())
				}
			}
		}
	case contextKey:
		x := c.context(k.Context)
		c.keyEncodings.observe(keyOfContext(k.Context), r, x.declared)
		x.declared = r.Value != nil
	}
	return nil
}

func (c *Catalog) applySchema(k key, ours bool, r Record) error {
	old := c.subjects[k.Subject].version(k.Version)
	if r.Value == nil {
		c.keyEncodings.observe(k, r, old != nil)
		if old != nil {
			c.remove(old)
			old.context.forgetOverwritten(k)
		}
		return nil
	}
	value, unknownFields, err := decodeSchema(r.Value)
	if err != nil {
		return fmt.Errorf("cannot parse the record's value: %w", err)
	}
	x := c.context(contextOf(k.Subject))
	x.highestID = max(x.highestID, value.ID)
	if k.Subject == "" || k.Version < 1 || value.ID < 0 || value.Text == "" {
		return errors.New("the SCHEMA record is missing its subject, version, ID or schema text")
	}
	e := c.entryWithText(x.name, value.ID, &value.Content)
	if !ours || c.keyEncodings[k] != nil {
		c.keyEncodings.observe(k, r, old != nil)
	}
	v := old
	if old == nil || old.entry != e {
		if old != nil {
			c.remove(old)
			x.noteOverwritten(k, old.entry)
		}
		if e == nil {
			e = c.addEntry(x, value)
			e.canonical = r.OurForm
			c.parsed.added(e)
		}
		v = c.add(k, e)
	}
	c.storedBytes += int64(len(r.Value)) - int64(v.size)
	v.deleted, v.size, v.millis, v.unknownFields = value.Deleted, int32(len(r.Value)), r.Millis, unknownFields
	return nil
}

func (c *Catalog) addEntry(x *context, value schemaValue) *entry {
	e := &entry{context: x, id: value.ID, guid: value.guid, Content: value.Content}
	if e.guid == (GUID{}) {
		e.guid = e.Content.guid()
	}
	e.normalizeEmptyFields()
	e.digest = e.digestWith(e.Text)
	x.addID(e)
	x.byContent[e.digest] = append(x.byContent[e.digest], e)
	c.byGUID[e.guid] = append(c.byGUID[e.guid], e)
	return e
}

func (c *Catalog) add(k key, e *entry) *version {
	s := c.subjects[k.Subject]
	if s == nil {
		s = &subject{name: k.Subject}
		c.subjects[s.name] = s
	}
	v := &version{subject: s, entry: e, number: k.Version}
	at, _ := s.search(v.number)
	s.versions = slices.Insert(s.versions, at, v)
	e.uses = append(e.uses, v)
	for _, r := range e.References {
		target := r.target(e.context.name)
		if c.referrers[target] == nil {
			c.referrers[target] = map[*version]struct{}{}
		}
		c.referrers[target][v] = struct{}{}
	}
	c.versions++
	return v
}

// remove deletes a version. It also deletes the version's ID and subject if no other version uses them.
func (c *Catalog) remove(v *version) {
	s, e := v.subject, v.entry
	at, _ := s.search(v.number)
	if s.versions = slices.Delete(s.versions, at, at+1); len(s.versions) == 0 {
		delete(c.subjects, s.name)
	}
	for _, r := range e.References {
		target := r.target(e.context.name)
		delete(c.referrers[target], v)
		if len(c.referrers[target]) == 0 {
			delete(c.referrers, target)
		}
	}
	// kbroker never removes a version that is still referenced, but another writer of the topic may. The references then
	// resolve differently, so discard the cached parsed schemas.
	if len(c.referrers[v.key()]) > 0 {
		c.parsed.clearSchemas()
	}
	if e.uses = slices.DeleteFunc(e.uses, func(use *version) bool { return use == v }); len(e.uses) == 0 {
		e.context.removeID(e)
		if c.archivedByID(e.context.name, e.id) != nil {
			e.context.purged[e.id] = true
		}
		removeFromIndex(e.context.byContent, e.digest, e)
		removeFromIndex(c.byGUID, e.guid, e)
		c.parsed.removed(e)
	}
	c.versions--
	c.storedBytes -= int64(v.size)
}

func removeFromIndex[K comparable](lists map[K][]*entry, k K, e *entry) {
	if lists[k] = slices.DeleteFunc(lists[k], func(other *entry) bool { return other == e }); len(lists[k]) == 0 {
		delete(lists, k)
	}
}

func (c *Catalog) applyDeleteSubject(name string, r Record) error {
	if r.Value == nil {
		return nil
	}
	value := deleteSubjectValue{Version: math.MaxInt32} // if the record has no version, all versions are deleted
	if err := json.Unmarshal(r.Value, &value); err != nil {
		return fmt.Errorf("cannot parse the record's value: %w", err)
	}
	if value.HighestID > 0 {
		x := c.context(contextOf(name))
		x.highestID = max(x.highestID, value.HighestID)
	}
	if value.Recovery != "" {
		c.skippedFor = value.Recovery
	}
	for _, v := range c.subjects[name].all() {
		v.deleted = v.deleted || v.number <= value.Version
	}
	return nil
}

// versionsIn returns all versions in scope, which names a subject or a context; "" means the default context.
func (c *Catalog) versionsIn(scope string) (found []*version) {
	if _, name := Split(scope); name != "" {
		return slices.Clone(c.subjects[scope].all())
	}
	for _, s := range c.subjectsWith(scope) {
		found = append(found, s.versions...)
	}
	return found
}

// subjectsWith returns the subjects whose names start with prefix, sorted by name.
func (c *Catalog) subjectsWith(prefix string) (found []*subject) {
	for name, s := range c.subjects {
		if hasPrefix(name, prefix) {
			found = append(found, s)
		}
	}
	slices.SortFunc(found, func(a, b *subject) int { return cmp.Compare(a.name, b.name) })
	return found
}

// all returns the subject's versions. Like the methods below, it accepts a nil subject.
func (s *subject) all() []*version {
	if s == nil {
		return nil
	}
	return s.versions
}

func (s *subject) search(number int32) (at int, found bool) {
	return slices.BinarySearchFunc(s.all(), number, func(v *version, n int32) int { return cmp.Compare(v.number, n) })
}

func (s *subject) version(number int32) *version {
	if at, found := s.search(number); found {
		return s.versions[at]
	}
	return nil
}

// latest returns the latest version that matches a filter, or nil.
func (s *subject) latest(f Filter) *version {
	for _, v := range slices.Backward(s.all()) {
		if f.matches(v) {
			return v
		}
	}
	return nil
}

func (v *version) key() key { return versionKey(v.subject.name, v.number) }

func (v *version) public() Version {
	return Version{Subject: v.subject.name, Version: v.number, ID: v.id, GUID: v.guid, Content: v.Content,
		Millis: v.millis, Deleted: v.deleted}
}

// target returns the key of the version that the reference points to, when the reference is used by a schema in the
// given context.
func (r Reference) target(context string) key {
	return versionKey(Qualify(context, r.Subject), int32(r.Version))
}
