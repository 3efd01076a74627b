package catalog

import "math"

// After a recovery, the topic may lack schemas whose IDs are in records and in the caches of running clients. Nobody
// knows how many, so the first new ID skips far ahead. The distance is random, because the same backup can be restored
// twice, and the second cluster knows nothing of the IDs that the first one gave out.

const (
	// minSkippedIDs is the shortest distance.
	minSkippedIDs = 10_000
	// skipDivisor limits the random part to a share of the remaining IDs: about ten million, and never all of them.
	skipDivisor = 200
)

// Recovery describes the events through which the topic may have lost records.
type Recovery struct {
	// ID changes with each such event. It is empty if there was none.
	ID string
	// Random chooses how many IDs are skipped.
	Random uint32
}

// ReserveIDs returns the record after which no context gives out an ID up to highest. Those IDs can still be imported.
func ReserveIDs(highest int32) Record { return reservation(highest, "") }

func reservation(highest int32, recoveryID string) Record {
	name := globalContext + highestIDSubject
	return Record{Key: key{Type: deleteSubjectKey, Subject: name}.bytes(),
		Value: compact(deleteSubjectValue{Subject: name, HighestID: highest, Recovery: recoveryID})}
}

// HighestIDOfAll returns the highest ID that any context has seen or reserved.
func (c *Catalog) HighestIDOfAll() (id int32) {
	for _, x := range c.contexts {
		id = max(id, x.highestID)
	}
	return id
}

// registerAfter is register, but skips IDs if the catalog hasn't done so for change.Recovery yet.
func (c *Catalog) registerAfter(name string, change Change) (Decision, error) {
	recovery := change.Recovery
	if recovery.ID == "" || recovery.ID == c.skippedFor {
		return c.register(name, change)
	}

	highest := int64(max(c.HighestIDOfAll(), change.MinID))
	randomPart := int64(recovery.Random) % ((math.MaxInt32-highest)/skipDivisor + 1)
	reserved := int32(min(highest+minSkippedIDs+randomPart, math.MaxInt32-1))
	change.MinID = reserved + 1
	d, err := c.register(name, change)

	// An import, or a schema that another subject already has, needs no new ID.
	if err == nil && d.Outcome.Version.ID == change.MinID {
		d.Records = append([]Record{reservation(reserved, recovery.ID)}, d.Records...)
	}
	return d, err
}
