package catalog

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/kbroker/kbroker/internal/registry/schema"
)

const (
	// archiveSubject is the prefix of the synthetic subjects under which archived schemas are served, so that references
	// to them still resolve. The original subject can't be used, because it may no longer exist, or the referenced version
	// number may now belong to a different schema.
	archiveSubject = "__archived_schema_"
	// maxArchiveBytes limits the total size of the text of the schemas in an Archive. Beyond this limit, IDs are still
	// reserved, but their schemas are not kept.
	maxArchiveBytes = 64 << 20
)

// Archive holds the schema IDs of catalogs that were discarded when a test reset the broker. Clients cache IDs, so a
// catalog with an Archive keeps serving these IDs, reuses each ID if its schema is registered again, and never assigns
// it to a different schema. An Archive is immutable, and a nil Archive is empty.
type Archive struct {
	all       []*archived // a schema's index here is part of its subject name (see archiveSubject)
	ids       map[contextID]*archived
	highestID map[string]int32 // the highest ID of each context
	bytes     int
	// byDigest and byGUID index the keys of ids.
	byDigest map[digest][]contextID
	byGUID   map[GUID][]contextID
}

type contextID struct {
	context string
	id      int32
}

// archived is a schema with its ID. Its references point to other archived schemas, not to subjects.
type archived struct {
	Version
	index      int
	digest     digest
	references []*archived
	parse      func() (*schema.Schema, error)
}

// UseArchive makes a new catalog serve and reserve the IDs in an Archive. It must be called before Apply.
func (c *Catalog) UseArchive(a *Archive) { c.archive = a }

// With returns a new Archive that also contains the IDs of c. If a and c have the same ID, the schema in c is kept.
func (a *Archive) With(c *Catalog) *Archive {
	next := &Archive{ids: map[contextID]*archived{}, highestID: map[string]int32{}}
	if a != nil {
		next.all, next.bytes = slices.Clone(a.all), a.bytes
		maps.Copy(next.ids, a.ids)
		maps.Copy(next.highestID, a.highestID)
	}
	added := map[*entry]*archived{}
	for name, x := range c.contexts {
		next.highestID[name] = max(next.highestID[name], x.highestID)
		for id := range x.purged {
			delete(next.ids, contextID{name, id})
		}
		for _, id := range slices.Sorted(maps.Keys(x.ids)) {
			if next.add(c, x.ids[id], added) == nil {
				delete(next.ids, contextID{name, id})
			}
		}
	}

	next.byDigest, next.byGUID = make(map[digest][]contextID, len(next.ids)), make(map[GUID][]contextID, len(next.ids))
	for at, s := range next.ids {
		next.byDigest[s.digest] = append(next.byDigest[s.digest], at)
		next.byGUID[s.GUID] = append(next.byGUID[s.GUID], at)
	}
	return next
}

// add archives an entry and all schemas that it references. It returns nil if the archive is full, a reference is
// broken or an ID is shared.
func (a *Archive) add(c *Catalog, e *entry, added map[*entry]*archived) *archived {
	if known, seen := added[e]; seen {
		return known
	}
	added[e] = nil // stops the recursion if the references form a cycle
	if c.hasSharedID(e) {
		return nil
	}
	s := &archived{Version: e.anyVersion().public(), index: len(a.all), digest: e.digest}
	for _, r := range e.References {
		target := c.versionAt(r.target(e.context.name))
		if target == nil || a.add(c, target.entry, added) == nil {
			return nil
		}
		s.references = append(s.references, added[target.entry])
	}
	at := contextID{e.context.name, e.id}
	if old := a.ids[at]; old != nil && old.digest == s.digest && slices.Equal(old.references, s.references) {
		added[e] = old
		return old
	}
	if a.bytes+len(e.Text) > maxArchiveBytes {
		return nil
	}
	s.index, s.Deleted, s.archived, s.parse = len(a.all), false, s, sync.OnceValues(s.parseWithReferences)
	a.all, a.ids[at], a.bytes, added[e] = append(a.all, s), s, a.bytes+len(e.Text), s
	return s
}

func (s *archived) parseWithReferences() (*schema.Schema, error) {
	var refs []schema.Reference
	for i, target := range s.references {
		parsed, err := target.parse()
		if err != nil {
			return nil, err
		}
		refs = append(refs, schema.Reference{Name: s.References[i].Name, Schema: parsed})
	}
	return schema.ParseStored(s.Type, s.Text, refs)
}

// forClients returns s with references that clients can resolve even if the original subjects no longer exist.
func (s *archived) forClients() Version {
	v := s.Version
	v.References = slices.Clone(v.References)
	for i, target := range s.references {
		v.References[i].Subject, v.References[i].Version = archiveSubject+strconv.Itoa(target.index), 1
	}
	return v
}

// archivedByID returns the archived schema with the given ID. It returns nil if there is none, or if c itself has
// already used that ID.
func (c *Catalog) archivedByID(context string, id int32) *archived {
	if c.archive == nil {
		return nil
	}
	if x := c.contexts[context]; x != nil && (x.ids[id] != nil || x.purged[id]) {
		return nil
	}
	return c.archive.ids[contextID{context, id}]
}

// archivedByGUID returns the archived schema with the lowest ID among those with a GUID, or nil.
func (c *Catalog) archivedByGUID(guid GUID) *archived {
	if c.archive == nil {
		return nil
	}
	return c.findArchived(c.archive.byGUID[guid], func(string, *archived) bool { return true })
}

// findArchived returns the archived schema with the lowest ID among those that match; nil if there is none.
func (c *Catalog) findArchived(among []contextID, matches func(context string, s *archived) bool) (found *archived) {
	for _, at := range among {
		s := c.archive.ids[at]
		if (found == nil || s.ID < found.ID) && matches(at.context, s) && c.archivedByID(at.context, at.id) != nil {
			found = s
		}
	}
	return found
}

// archivedVersion returns a version of one of the subjects under which archived schemas are served (see
// archiveSubject).
func (c *Catalog) archivedVersion(name string, number int32) (Version, bool) {
	_, subject := Split(name)
	digits, ok := strings.CutPrefix(subject, archiveSubject)
	index, err := strconv.Atoi(digits)
	if !ok || err != nil || c.archive == nil || index < 0 || index >= len(c.archive.all) {
		return Version{}, false
	}
	if number != 1 && number != Latest { // each of these subjects has one version
		return Version{}, false
	}
	v := c.archive.all[index].forClients()
	v.Subject, v.Version = name, 1
	return v, true
}

// archivedID returns the ID that this schema had before a reset, or 0 if it had none. A schema counts as the same only
// if its references also resolve to the same IDs as before.
func (c *Catalog) archivedID(context string, content *Content) int32 {
	if c.archive == nil {
		return 0
	}
	found := c.findArchived(c.archive.byDigest[content.digestWith(content.Text)], func(in string, s *archived) bool {
		same := in == context
		for i := 0; same && i < len(s.references); i++ {
			target := c.versionAt(content.References[i].target(context))
			same = target != nil && target.id == s.references[i].ID && target.digest == s.references[i].digest
		}
		return same
	})
	if found == nil {
		return 0
	}
	return found.ID
}

// highestID returns the highest ID that a context has seen, including before resets.
func (c *Catalog) highestID(context string) (id int32) {
	if x := c.contexts[context]; x != nil {
		id = x.highestID
	}
	if all := c.contexts[contextOf(globalContext)]; all != nil { // see ReserveIDs
		id = max(id, all.highestID)
	}
	if c.archive != nil {
		id = max(id, c.archive.highestID[context])
	}
	return id
}
