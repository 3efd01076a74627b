package catalog

import (
	"fmt"
	"slices"
)

// A rollback removes the latest schemas from the topic, but a copy of the topic from before may still have them. The
// functions here compare the registry with such a copy, and bring its schemas back.

// FromRecords returns the catalog of a copy of the topic.
func FromRecords(records []Record) *Catalog {
	c := New("")
	for _, r := range records {
		_ = c.Apply(r) // the registry skips the same records
	}
	return c
}

// storedVersion parses a SCHEMA record. ok is false for a tombstone, and for any other record.
func storedVersion(r Record) (value schemaValue, ok bool) {
	k, _, err := decodeKey(r.Key)
	if err != nil || k.Type != schemaKey || r.IsTombstone() {
		return value, false
	}
	value, _, err = decodeSchema(r.Value)
	value.Subject, value.Version = k.Subject, k.Version
	return value, err == nil
}

// CoveredBy reports whether the records have each of the catalog's schemas under its ID, even if they later delete it.
func (c *Catalog) CoveredBy(records []Record) bool {
	found := map[*entry]bool{}
	for _, r := range records {
		value, ok := storedVersion(r)
		if !ok {
			continue
		}
		if e := c.entryWithText(contextOf(value.Subject), value.ID, &value.Content); e != nil {
			found[e] = true
		}
	}
	schemas := 0
	for _, x := range c.contexts {
		schemas += len(x.ids)
		for _, later := range x.laterEntries {
			schemas += len(later)
		}
	}
	return len(found) == schemas
}

// Missing returns the versions of another catalog that c lacks, as the records of a Reinstate change. It omits those
// whose IDs c has given to other schemas, and returns these IDs.
func (c *Catalog) Missing(other *Catalog) (records []Record, reusedIDs []int32) {
	for _, s := range other.subjectsWith(AllContexts) {
		for _, v := range s.versions {
			value := schemaValue{Subject: s.name, Version: v.number, ID: v.id, Content: v.Content, Deleted: v.deleted}
			switch {
			case c.reusesID(value):
				reusedIDs = append(reusedIDs, v.id)
			case !c.hasReinstated(value):
				records = append(records, Record{Key: v.key().bytes(), Value: compact(value)})
			}
		}
	}
	slices.Sort(reusedIDs)
	return records, slices.Compact(reusedIDs)
}

func (c *Catalog) reusesID(value schemaValue) bool {
	context := contextOf(value.Subject)
	return c.entry(context, value.ID) != nil && c.entryWithText(context, value.ID, &value.Content) == nil
}

func (c *Catalog) hasReinstated(value schemaValue) bool {
	hasID := func(v *version) bool { return v.id == value.ID }
	return slices.ContainsFunc(c.subjects[value.Subject].all(), hasID) ||
		slices.ContainsFunc(c.subjects[spareSubject(value)].all(), hasID)
}

// spareSubject names the subject for a version whose number was given to another schema after the rollback.
func spareSubject(value schemaValue) string {
	return fmt.Sprintf("%s.rolled-back-%d", value.Subject, value.ID)
}

// reinstate decides a Reinstate change. It replaces no version, and gives no ID a second schema.
func (c *Catalog) reinstate(records []Record) (d Decision) {
	var missing []schemaValue
	moved := map[key]string{}
	for _, r := range records {
		value, ok := storedVersion(r)
		if !ok || c.reusesID(value) || c.hasReinstated(value) {
			continue
		}
		if c.subjects[value.Subject].version(value.Version) != nil {
			spare := spareSubject(value)
			moved[versionKey(value.Subject, value.Version)] = spare
			value.Subject = spare
		}
		missing = append(missing, value)
	}

	for _, value := range missing {
		context := contextOf(value.Subject)
		for i, reference := range value.References {
			if spare, ok := moved[reference.target(context)]; ok {
				value.References[i].Subject = spare
			}
		}
		d.Records = append(d.Records, c.declareContext(context)...)
		d.Records = append(d.Records, c.keyEncodings.put(versionKey(value.Subject, value.Version), value))
	}
	return d
}
