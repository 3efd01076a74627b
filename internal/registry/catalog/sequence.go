package catalog

import (
	"bytes"
	"encoding/json"
	"fmt"
)

// In Redpanda, every broker writes to the topic, and puts the offset at which it expects the record to be appended into
// the key's "seq" field. A record that ends up at a different offset has lost a write race and is ignored. Tombstones
// are exempt, because they repeat the key of an earlier record.

// sequenceOf returns the "seq" field of a key, if it has one.
func sequenceOf(key []byte) (offset int64, ok bool) {
	var k struct {
		Seq *int64 `json:"seq"`
	}
	if !bytes.Contains(key, []byte(`"seq"`)) || json.Unmarshal(key, &k) != nil || k.Seq == nil {
		return 0, false
	}
	return *k.Seq, true
}

func (r Record) checkSequence() error {
	if seq, ok := sequenceOf(r.Key); ok && !r.IsTombstone() && seq != r.Offset {
		return fmt.Errorf("the seq field of the record's key (%d) differs from the record's offset: either Redpanda "+
			"discarded the record after a concurrent write, or the topic was copied without preserving offsets", seq)
	}
	return nil
}

// Relocatable returns an equivalent record that is valid at any offset. ok is false if r is invalid at its current
// offset.
func (r Record) Relocatable() (_ Record, ok bool) {
	if r.checkSequence() != nil {
		return r, false
	}
	var key fields
	if _, pinned := sequenceOf(r.Key); pinned && json.Unmarshal(r.Key, &key) == nil {
		delete(key, "seq")
		delete(key, "node")
		r.Key = compact(key)
	}
	return r, true
}
