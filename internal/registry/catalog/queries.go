package catalog

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/registry/schema"
)

// Latest is a version number that selects a subject's latest version.
const Latest = -1

// Filter selects versions by whether they are soft-deleted.
type Filter int8

// The version filters.
const (
	Live Filter = iota
	All
	OnlyDeleted
)

func (f Filter) matches(v *version) bool { return f == All || v.deleted == (f == OnlyDeleted) }

// Subjects returns the sorted names of the subjects that start with prefix. A subject counts as deleted if all of its
// versions are deleted.
func (c *Catalog) Subjects(prefix string, f Filter) (names []string) {
	for _, s := range c.subjectsWith(prefix) {
		if deleted := s.latest(Live) == nil; f == All || deleted == (f == OnlyDeleted) {
			names = append(names, s.name)
		}
	}
	return names
}

// Versions returns the versions of a subject, oldest first.
func (c *Catalog) Versions(name string, f Filter) (found []Version, err error) {
	for _, v := range c.subjects[name].all() {
		if f.matches(v) {
			found = append(found, v.public())
		}
	}
	if found == nil && (f == Live || c.subjects[name] == nil) {
		return nil, subjectNotFound(name)
	}
	return found, nil
}

func (c *Catalog) find(name string, number int32, f Filter) (*version, error) {
	s := c.subjects[name]
	v := s.latest(f)
	if v == nil {
		return nil, subjectNotFound(name)
	}
	if number != Latest {
		if v = s.version(number); v == nil || !f.matches(v) {
			return nil, versionNotFound(number)
		}
	}
	return v, nil
}

// Version returns a version of a subject. number may be Latest.
func (c *Catalog) Version(name string, number int32, f Filter) (Version, error) {
	v, err := c.find(name, number, f)
	if err == nil {
		return v.public(), nil
	}
	if old, ok := c.archivedVersion(name, number); ok {
		return old, nil
	}
	return Version{}, err
}

// VersionInAnyContext is Version for a request that names no context. If the default context has no version of the
// subject, not even a deleted one, it seeks a numbered version in the other contexts, in the order of their names.
// Deserializers ask like this for the references of a schema that ByID has found in another context. It never seeks
// Latest, because a producer would write the other context's ID into its records.
func (c *Catalog) VersionInAnyContext(name string, number int32, f Filter) (Version, error) {
	own, err := c.Version(name, number, f)
	if err == nil || number == Latest || c.subjects[name] != nil || contextOf(name) != DefaultContext {
		return own, err
	}
	for _, context := range slices.Sorted(maps.Keys(c.contexts)) {
		if v := c.versionAt(versionKey(join(context, name), number)); v != nil && f.matches(v) {
			return v.public(), nil
		}
	}
	return Version{}, err
}

// Referrers returns the sorted IDs of the schemas that refer to a version.
func (c *Catalog) Referrers(name string, number int32, f Filter) (ids []int32, err error) {
	v, err := c.find(name, number, All)
	if err != nil {
		return nil, err
	}
	for referrer := range c.referrers[v.key()] {
		if f.matches(referrer) {
			ids = append(ids, referrer.id)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

// WithProperties returns the latest version of a subject whose metadata has all of these properties.
func (c *Catalog) WithProperties(name string, wanted Properties, f Filter) (Version, error) {
	if c.subjects[name].latest(f) == nil {
		return Version{}, subjectNotFound(name)
	}
	for _, v := range slices.Backward(c.subjects[name].versions) {
		fits := f.matches(v) && v.Metadata != nil
		for property, value := range wanted {
			fits = fits && v.Metadata.property(property) == value
		}
		if fits {
			return v.public(), nil
		}
	}
	return Version{}, Errorf(SchemaNotFound, "Schema not found")
}

// Search holds the criteria of a search for versions across subjects.
type Search struct {
	Prefix     string
	Filter     Filter
	LatestOnly bool
	// Aliases also matches subjects by their aliases, and includes the aliases in the results.
	Aliases bool
	// RuleType, if set, selects versions that have a rule of this type.
	RuleType string
	// Offset is the number of results to skip. Limit is the maximum number to return.
	Offset, Limit int
}

// Search returns the versions that match q, sorted by subject and version number.
func (c *Catalog) Search(q Search) (found []Version) {
	aliases := map[string][]string{}
	for name := range c.settings {
		if target := c.Unalias(name); q.Aliases && target != name && hasPrefix(name, q.Prefix) {
			aliases[target] = append(aliases[target], name)
		}
	}
	for _, s := range c.subjectsWith(AllContexts) {
		if !hasPrefix(s.name, q.Prefix) && aliases[s.name] == nil {
			continue
		}
		slices.Sort(aliases[s.name])
		latest := s.latest(q.Filter)
		for _, v := range s.versions {
			if !q.Filter.matches(v) || (q.LatestOnly && v != latest) {
				continue
			}
			if q.RuleType != "" && !slices.ContainsFunc(v.RuleSet.all(), func(r Rule) bool { return r.Type == q.RuleType }) {
				continue
			}
			if len(found) >= q.Limit {
				return found
			}
			q.Offset--
			if q.Offset < 0 {
				found = append(found, v.public())
				found[len(found)-1].Aliases = aliases[s.name]
			}
		}
	}
	return found
}

func (c *Catalog) entry(context string, id int32) *entry {
	if x := c.contexts[context]; x != nil {
		return x.ids[id]
	}
	return nil
}

// versionWithID returns a version that uses the given schema ID, preferably a version of the subject named by hint.
// hint also selects the context in which the ID is looked up. If hint is an unqualified subject, all contexts are
// searched.
func (c *Catalog) versionWithID(id int32, hint string) (*version, error) {
	context, bare := Split(hint)
	if v := c.versionInSubject(c.entries(context, id), hint); v != nil {
		return v, nil
	}
	if bare != "" && context == DefaultContext && len(c.contexts) > 0 {
		for _, other := range slices.Sorted(maps.Keys(c.contexts)) {
			if v := c.versionInSubject(c.entries(other, id), join(other, bare)); v != nil {
				return v, nil
			}
		}
	}
	e := c.entry(context, id)
	if e == nil {
		return nil, Errorf(SchemaNotFound, "Schema %d not found", id)
	}
	return e.anyVersion(), nil
}

// versionInSubject returns the latest version of a subject that uses one of the entries, preferably the last, or nil.
func (c *Catalog) versionInSubject(entries []*entry, name string) *version {
	for _, e := range slices.Backward(entries) {
		among := c.subjects[name].all()
		if len(e.uses) < len(among) {
			among = e.uses
		}
		for _, v := range slices.Backward(among) {
			if v.entry == e && v.subject.name == name {
				return v
			}
		}
	}
	return nil
}

// anyVersion returns the entry's first version that is not deleted, or its first version if all are deleted.
func (e *entry) anyVersion() *version { return e.uses[max(0, slices.IndexFunc(e.uses, Live.matches))] }

// ByID returns a version that has the given ID, even if that version is soft-deleted. hint is a subject, a context, or
// empty. It fails if two schemas share the ID.
func (c *Catalog) ByID(id int32, hint string) (Version, error) {
	v, err := c.versionWithID(id, hint)
	if err == nil {
		return c.unshared(v)
	}
	if old := c.archivedByID(contextOf(hint), id); old != nil {
		return old.forClients(), nil
	}
	return Version{}, err
}

// Uses returns all versions that have the given ID, sorted by subject and version number. hint has the same meaning as
// in ByID.
func (c *Catalog) Uses(id int32, hint string, f Filter) (found []Version, err error) {
	one, err := c.versionWithID(id, hint)
	if err != nil {
		return nil, err
	}
	for _, e := range c.entries(one.context.name, id) {
		for _, v := range e.uses {
			if f.matches(v) {
				found = append(found, v.public())
			}
		}
	}
	slices.SortFunc(found, func(a, b Version) int {
		return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version))
	})
	return found, nil
}

// ByGUID returns one version for each schema ID with the given GUID. It returns an error if there is none.
func (c *Catalog) ByGUID(guid GUID) (found []Version, err error) {
	for _, e := range c.byGUID[guid] {
		found = append(found, e.anyVersion().public())
	}
	if found != nil {
		return found, nil
	}
	if old := c.archivedByGUID(guid); old != nil {
		return []Version{old.forClients()}, nil
	}
	return nil, Errorf(SchemaNotFound, "Schema %s not found", guid)
}

// HighestID returns the highest ID that the context of a subject has seen.
func (c *Catalog) HighestID(name string) int32 {
	return c.highestID(contextOf(name))
}

// Contexts returns the sorted names of the contexts that start with prefix.
func (c *Catalog) Contexts(prefix string) []string {
	names := []string{DefaultContext}
	for name, x := range c.contexts {
		if x.declared || len(x.ids) > 0 {
			names = append(names, name)
		}
	}
	return slices.DeleteFunc(sortedSet(names), func(name string) bool { return !strings.HasPrefix(name, prefix) })
}

// Parsed returns the parsed schema of v. v must come from this catalog, with no call of Apply in between.
func (c *Catalog) Parsed(v Version) (s *schema.Schema, err error) {
	if v.archived != nil {
		s, err = v.archived.parse()
	} else {
		s, err = c.parser().stored(c.entryWithText(contextOf(v.Subject), v.ID, &v.Content))
	}
	if err != nil {
		return nil, Errorf(InvalidSchema, "The stored schema %d cannot be parsed: %v", v.ID, err)
	}
	return s, nil
}

// Counts describes the size of a catalog.
type Counts struct {
	// Subjects and Versions exclude deleted ones.
	Subjects, Versions int
	// Schemas counts IDs by type.
	Schemas map[schema.Type]int
}

// Counts returns the size of the catalog.
func (c *Catalog) Counts() Counts {
	n := Counts{Schemas: map[schema.Type]int{schema.Avro: 0, schema.Protobuf: 0, schema.JSON: 0}}
	for _, s := range c.subjects {
		before := n.Versions
		for _, v := range s.versions {
			if !v.deleted {
				n.Versions++
			}
		}
		n.Subjects += min(1, n.Versions-before)
	}
	for _, x := range c.contexts {
		for _, e := range x.ids {
			if _, known := n.Schemas[e.Type]; known {
				n.Schemas[e.Type]++
			}
		}
	}
	return n
}

// Formatted returns the schema text of v in the given output format (see schema.Schema.Format). For an unknown format,
// it returns the stored text. v must come from this catalog, with no call of Apply in between.
func (c *Catalog) Formatted(v Version, format string) (string, error) {
	format = strings.ToLower(format)
	isAvroFormat := v.Type == schema.Avro && format == "resolved"
	isProtobufFormat := v.Type == schema.Protobuf && (format == "serialized" || format == "ignore_extensions")
	if !isAvroFormat && !isProtobufFormat {
		return v.Text, nil
	}
	s, err := c.Parsed(v)
	if err != nil {
		return "", err
	}
	text, err := s.Format(format)
	if err != nil {
		return "", Errorf(InvalidSchema, "Schema %d cannot be converted to the format %s: %v", v.ID, format, err)
	}
	return text, nil
}
