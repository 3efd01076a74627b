package adopt

import "slices"

// mayLackSchemas reports whether the source may have given out schema IDs that the import doesn't know.
func (r *run) mayLackSchemas() bool {
	if r.o.AcceptLoss || r.o.MissingEmpty {
		return true
	}
	if r.ownImage() != nil {
		return true // the other brokers may have continued without these
	}
	// Only a metadata log shows that the source had no schemas topic. It may have been on a disk that is lost.
	isSchemas := func(t *topic) bool { return t.name == r.o.SchemasTopic }
	return r.metadata == nil && r.o.SchemasTopic != "" && !slices.ContainsFunc(r.topics, isSchemas)
}
