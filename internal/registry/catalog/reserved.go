package catalog

// ReserveIDs returns the record after which no context gives out an ID up to highest. Those IDs can still be imported.
func ReserveIDs(highest int32) Record {
	name := globalContext + highestIDSubject
	return Record{Key: key{Type: deleteSubjectKey, Subject: name}.bytes(),
		Value: compact(deleteSubjectValue{Subject: name, HighestID: highest})}
}

// HighestIDOfAll returns the highest ID that any context has seen or reserved.
func (c *Catalog) HighestIDOfAll() (id int32) {
	for _, x := range c.contexts {
		id = max(id, x.highestID)
	}
	return id
}
