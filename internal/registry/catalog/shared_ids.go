package catalog

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/kbroker/kbroker/internal/registry/schema"
)

// The registry never gives an ID to a second schema, but another writer of the topic can: for example, a restore that
// comes after a client has registered. Both versions are then kept. Nothing tells which of them a record was written
// with, so their ID is not served.

// overwrittenVersion is a version that a later record has replaced with another schema. Clients may have used its ID.
type overwrittenVersion struct {
	key   key
	entry *entry
}

// entries returns the schemas that versions have under an ID, the oldest first. Usually there is at most one.
func (c *Catalog) entries(context string, id int32) []*entry {
	e := c.entry(context, id)
	if e == nil {
		return nil
	}
	return append([]*entry{e}, e.context.laterEntries[id]...)
}

// entryWithText returns the entry of an ID that has the content's type and exact text, or nil.
func (c *Catalog) entryWithText(context string, id int32, content *Content) *entry {
	for _, e := range c.entries(context, id) {
		if e.hasText(content) {
			return e
		}
	}
	return nil
}

func (e *entry) hasText(content *Content) bool {
	return e.Text == content.Text && e.Type == cmp.Or(content.Type, schema.Avro)
}

// addID enters a new entry under its ID.
func (x *context) addID(e *entry) {
	if x.ids[e.id] == nil {
		x.ids[e.id] = e
		return
	}
	x.laterEntries[e.id] = append(x.laterEntries[e.id], e)
}

// removeID takes its ID from an entry. The ID passes to the next entry that has it, if any.
func (x *context) removeID(e *entry) {
	later := x.laterEntries[e.id]
	switch {
	case x.ids[e.id] != e:
		removeFromIndex(x.laterEntries, e.id, e)
	case len(later) > 0:
		x.ids[e.id] = later[0]
		removeFromIndex(x.laterEntries, e.id, later[0])
	default:
		delete(x.ids, e.id)
	}
}

// noteOverwritten remembers the schema that a version had.
func (x *context) noteOverwritten(k key, e *entry) {
	isKnown := func(v overwrittenVersion) bool { return v.key == k && v.entry.hasText(&e.Content) }
	if !slices.ContainsFunc(x.overwritten[e.id], isKnown) {
		x.overwritten[e.id] = append(x.overwritten[e.id], overwrittenVersion{k, e})
	}
}

// forgetOverwritten is called when a version is permanently deleted, which covers all schemas that it has had.
func (x *context) forgetOverwritten(k key) {
	for id, versions := range x.overwritten {
		x.overwritten[id] = slices.DeleteFunc(versions, func(v overwrittenVersion) bool { return v.key == k })
		if len(x.overwritten[id]) == 0 {
			delete(x.overwritten, id)
		}
	}
}

// isSameSchema reports whether a registration, with or without normalize, would take two texts for the same schema.
func (c *Catalog) isSameSchema(a, b *entry) bool {
	if a.hasText(&b.Content) {
		return true
	}
	first, firstErr := c.parser().stored(a)
	second, secondErr := c.parser().stored(b)
	if a.Type != b.Type || firstErr != nil || secondErr != nil {
		return false
	}
	return first.Identity() == second.Identity() || first.Normalized() == second.Normalized()
}

// A SharedID is an ID that two different schemas have had.
type SharedID struct {
	ID int32
	// First and Second each name a version with one of the schemas.
	First, Second string
}

func (s SharedID) String() string {
	return fmt.Sprintf("ID %d belongs to both %s and %s", s.ID, s.First, s.Second)
}

// sharedID reports whether an ID names two different schemas.
func (c *Catalog) sharedID(x *context, id int32) (_ SharedID, isShared bool) {
	name := func(k key) string { return fmt.Sprintf("%s version %d", k.Subject, k.Version) }
	e := x.ids[id]
	if e == nil {
		return SharedID{}, false
	}
	for _, other := range x.laterEntries[id] {
		if !c.isSameSchema(e, other) {
			return SharedID{id, name(e.anyVersion().key()), name(other.anyVersion().key())}, true
		}
	}
	for _, old := range x.overwritten[id] {
		if !c.isSameSchema(e, old.entry) {
			return SharedID{id, "an overwritten " + name(old.key), name(e.anyVersion().key())}, true
		}
	}
	return SharedID{}, false
}

func (c *Catalog) hasSharedID(e *entry) bool {
	_, isShared := c.sharedID(e.context, e.id)
	return isShared
}

// unshared returns a version to a client that reads or writes records with its ID. It fails if that ID is shared.
func (c *Catalog) unshared(v *version) (Version, error) {
	if shared, isShared := c.sharedID(v.context, v.id); isShared {
		return Version{}, Errorf(NotPermitted, "Schema %v, so its records could be decoded wrongly. Run kbroker status "+
			"for the remedy", shared)
	}
	return v.public(), nil
}

// SharedIDs returns the IDs that name two different schemas, sorted by context and ID.
func (c *Catalog) SharedIDs() (all []SharedID) {
	for _, name := range slices.Sorted(maps.Keys(c.contexts)) {
		x := c.contexts[name]
		suspects := slices.AppendSeq(slices.Collect(maps.Keys(x.laterEntries)), maps.Keys(x.overwritten))
		slices.Sort(suspects)
		for _, id := range slices.Compact(suspects) {
			if shared, isShared := c.sharedID(x, id); isShared {
				all = append(all, shared)
			}
		}
	}
	return all
}
