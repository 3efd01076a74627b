package catalog

import "encoding/json"

func (c *Catalog) deleteSubject(name string, permanent bool) (d Decision, err error) {
	s := c.subjects[name]
	switch live := s.latest(Live) != nil; {
	case s == nil:
		return d, subjectNotFound(name)
	case permanent && live:
		return d, Errorf(SubjectNotSoftDeleted, "Subject '%s' was not deleted first before being permanently deleted", name)
	case !permanent && !live:
		return d, Errorf(SubjectSoftDeleted, "Subject '%s' was soft deleted. Set permanent=true to delete permanently", name)
	}
	var toDelete []*version
	for _, v := range s.versions {
		if permanent || !v.deleted {
			toDelete = append(toDelete, v)
		}
	}
	if d, err = c.decideDeletion(s, toDelete, permanent); err == nil && !permanent {
		d.Records = []Record{c.keyEncodings.put(key{Type: deleteSubjectKey, Subject: name},
			deleteSubjectValue{Subject: name, Version: s.latest(All).number})}
	}
	return d, err
}

func (c *Catalog) deleteVersion(name string, number int32, permanent bool) (d Decision, err error) {
	among := All
	if number == Latest && !permanent {
		among = Live
	}
	v, err := c.find(name, number, among)
	switch {
	case err != nil:
		return d, err
	case permanent && !v.deleted:
		return d, Errorf(VersionNotSoftDeleted,
			"Subject '%s' Version %d was not deleted first before being permanently deleted", name, v.number)
	case !permanent && v.deleted:
		return d, Errorf(VersionSoftDeleted,
			"Subject '%s' Version %d was soft deleted. Set permanent=true to delete permanently", name, v.number)
	}
	if d, err = c.decideDeletion(v.subject, []*version{v}, permanent); err == nil && !permanent {
		var value any = schemaValue{Subject: name, Version: v.number, ID: v.id, Content: v.Content, Deleted: true}
		if all := (fields{}); json.Unmarshal(v.unknownFields, &all) == nil {
			value = all.with("schema", v.Text).with("deleted", true)
		}
		d.Records = []Record{c.keyEncodings.put(v.key(), value)}
	}
	return d, err
}

// decideDeletion checks that versions of a subject may be deleted. It returns records only for a permanent deletion.
func (c *Catalog) decideDeletion(s *subject, toDelete []*version, permanent bool) (d Decision, err error) {
	blocking := Live
	if permanent {
		blocking = All
	}
	if err := c.checkWritable(s.name); err != nil {
		return d, err
	}
	if err := c.checkUnreferenced(toDelete, blocking); err != nil {
		return d, err
	}
	for _, v := range toDelete {
		d.Outcome.Deleted = append(d.Outcome.Deleted, v.number)
	}
	if !permanent {
		return d, nil
	}
	d.Records = c.removalRecords(toDelete)
	if len(toDelete) == len(s.versions) {
		if c.settings[s.name] != nil {
			d.Records = append(d.Records, c.keyEncodings.remove(key{Type: configKey, Subject: s.name})...)
		}
		if c.modes[s.name] != "" {
			d.Records = append(d.Records, c.keyEncodings.remove(key{Type: modeKey, Subject: s.name})...)
		}
	}
	return d, nil
}

// checkUnreferenced returns an error if one of the versions to delete is referenced by a version that is not being
// deleted. A referring version prevents the deletion only if it matches the blocking filter.
func (c *Catalog) checkUnreferenced(toDelete []*version, blocking Filter) error {
	deleting := make(map[*version]bool, len(toDelete))
	for _, v := range toDelete {
		deleting[v] = true
	}
	for _, v := range toDelete {
		for referrer := range c.referrers[v.key()] {
			if blocking.matches(referrer) && !deleting[referrer] {
				return Errorf(Referenced, "One or more references exist to the schema {magic=1,keytype=SCHEMA,subject=%s,"+
					"version=%d}.", v.subject.name, v.number)
			}
		}
	}
	return nil
}

// removalRecords returns the records that permanently delete versions of one context.
func (c *Catalog) removalRecords(toDelete []*version) []Record {
	var kept, tombstones []Record
	for _, v := range toDelete {
		if x := v.context; v.id == x.highestID {
			name := join(x.name, highestIDSubject)
			kept = []Record{c.keyEncodings.put(key{Type: deleteSubjectKey, Subject: name},
				deleteSubjectValue{Subject: name, HighestID: v.id})}
		}
		tombstones = append(tombstones, c.keyEncodings.remove(v.key())...)
	}
	return append(kept, tombstones...)
}

func (c *Catalog) deleteContext(name string) (d Decision, err error) {
	switch x := c.contexts[name]; {
	case x != nil && len(x.ids) > 0:
		return d, Errorf(ContextNotEmpty, "The specified context '%s' is not empty.", name)
	case x != nil && x.declared:
		d.Records = c.keyEncodings.remove(keyOfContext(name))
	}
	return d, nil
}
