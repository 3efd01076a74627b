package catalog

import (
	"maps"
	"slices"
)

// IsRegistered reports whether a subject has a version with the GUID, or with the ID if the GUID is zero. Soft-deleted
// versions count, because running producers still use their IDs.
func (c *Catalog) IsRegistered(subject string, id int32, guid GUID) (Version, bool) {
	subject = c.Unalias(subject)
	candidates := c.byGUID[guid]
	if guid == (GUID{}) {
		candidates = c.entries(contextOf(subject), id)
	}
	if v := c.versionInSubject(candidates, subject); v != nil {
		return v.public(), true
	}
	return Version{}, false
}

// IsRegisteredInNamedContext is IsRegistered for the subjects of this name in all contexts but the default one. It
// tries them in the same order as ByID, so that a record is validated against the schema that its consumers get.
func (c *Catalog) IsRegisteredInNamedContext(subject string, id int32, guid GUID) (Version, bool) {
	for _, context := range slices.Sorted(maps.Keys(c.contexts)) {
		if found, ok := c.IsRegistered(join(context, subject), id, guid); ok {
			return found, true
		}
	}
	return Version{}, false
}
