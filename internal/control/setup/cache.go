package setup

import (
	"context"
	"slices"
	"sync"

	"github.com/kbroker/kbroker/internal/ingest"
	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

// Beyond these limits, each reset encodes the further records and parses the further schemas again.
const (
	// maxCachedRecordBytes limits the memory of the prepared records. Each takes preparedOverhead besides its data.
	maxCachedRecordBytes, preparedOverhead = 64 << 20, 64
	// maxCachedSchemaBytes limits the texts of the parsed schemas, which take many times as much memory.
	maxCachedSchemaBytes = 1 << 20
)

// cache holds the results of encoding a file's records and parsing its schemas, which every reset needs again.
type cache struct {
	mu sync.Mutex
	// topics holds the prepared records by the name of their topic, and recordBytes is their total size.
	topics      map[string]*preparedRecords
	recordBytes int
	// memos has an element for each of the file's schemas, which may be nil.
	memos []*schema.Memo
}

// preparedRecord is an encoded record with its partition.
type preparedRecord struct {
	ingest.Record
	partition int32
	// hasTimestamp is false if the record gets the time at which the file is applied.
	hasTimestamp bool
}

// millisAt returns the record's timestamp if the file is applied at a time.
func (r *preparedRecord) millisAt(nowMillis int64) int64 {
	if r.hasTimestamp {
		return r.TimestampMillis
	}
	return nowMillis
}

// preparedRecords holds all records of a topic, and what their encoding depends on. It is immutable once it is cached.
type preparedRecords struct {
	records    []*preparedRecord
	bytes      int
	partitions int32
	// schemas identifies the schema of each subject that the records use.
	schemas map[schemaLookup]schemaIdentity
}

// pack moves each partition's records, and their keys and values, next to each other. Encoding leaves them scattered
// among its garbage, and a reset would spend much of its time waiting for memory.
func (p *preparedRecords) pack() {
	size, indexes := 0, make([][]int, p.partitions)
	for i, r := range p.records {
		size += len(r.Key) + len(r.Value)
		indexes[r.partition] = append(indexes[r.partition], i)
	}
	packed, data := make([]preparedRecord, len(p.records)), make([]byte, 0, size)
	moved := func(b []byte) []byte {
		if b == nil {
			return nil
		}
		data = append(data, b...)
		return data[len(data)-len(b):]
	}
	for to, from := range slices.Concat(indexes...) {
		r := &packed[to]
		*r = *p.records[from]
		r.Key, r.Value = moved(r.Key), moved(r.Value)
		p.records[from] = r
	}
}

// schemaLookup asks for a schema by its GUID, by its ID, or as the latest of a subject.
type schemaLookup struct {
	id            int
	guid, subject string
}

// identityIn returns the zero identity if the lookup fails.
func (l schemaLookup) identityIn(ctx context.Context, schemas serde.Source) schemaIdentity {
	var found serde.Registered
	switch {
	case l.guid != "":
		found, _ = schemas.SchemaByGUID(ctx, l.guid)
	case l.id != 0:
		found, _ = schemas.SchemaByID(ctx, l.id, l.subject)
	default:
		found, _ = schemas.LatestSchema(ctx, l.subject)
	}
	return identityOf(found)
}

// schemaIdentity includes the GUID, because a restored snapshot can give an ID to another schema.
type schemaIdentity struct {
	id   int
	guid string
}

func identityOf(r serde.Registered) schemaIdentity { return schemaIdentity{r.ID, r.GUID} }

// recordsOf returns a topic's cached records, or nil unless preparing them again would give the same result.
func (c *cache) recordsOf(ctx context.Context, planned topic, schemas serde.Source) *preparedRecords {
	c.mu.Lock()
	p := c.topics[planned.Name]
	c.mu.Unlock()
	if p == nil || p.partitions != planned.Partitions {
		return nil
	}
	for lookup, used := range p.schemas {
		if lookup.identityIn(ctx, schemas) != used {
			return nil
		}
	}
	return p
}

// dropRecords drops a topic's records, and returns how many bytes the cache can take.
func (c *cache) dropRecords(topic string) (freeBytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p := c.topics[topic]; p != nil {
		c.recordBytes -= p.bytes
		delete(c.topics, topic)
	}
	return maxCachedRecordBytes - c.recordBytes
}

func (c *cache) putRecords(topic string, p *preparedRecords) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.topics == nil {
		c.topics = map[string]*preparedRecords{}
	}
	c.topics[topic] = p
	c.recordBytes += p.bytes
}

// memosOf returns the memos for the file's schemas.
func (c *cache) memosOf(all []subjectVersion) []*schema.Memo {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.memos != nil {
		return c.memos
	}
	c.memos = make([]*schema.Memo, len(all))
	bytes := 0
	for i, s := range all {
		if bytes += len(s.content.Text); bytes <= maxCachedSchemaBytes {
			c.memos[i] = new(schema.Memo)
		}
	}
	return c.memos
}

func (c *cache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.topics, c.recordBytes, c.memos = nil, 0, nil
}
