package catalog

import (
	"bytes"
	"encoding/json"
	"fmt"
)

// Redpanda's brokers all write to the topic. Each puts the offset that it expects into the field "seq" of the key. A
// record that ends up at another offset has lost a race and does not count. Tombstones are exempt, because they repeat
// the key of an earlier record.

// sequenceOf returns the offset that a key claims, if it claims one.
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
	if seq, ok := sequenceOf(r.Key); ok && r.Value != nil && seq != r.Offset {
		return fmt.Errorf("its key has seq %d, which is not its offset: it lost a write race in Redpanda, or the topic "+
			"was copied without preserving offsets", seq)
	}
	return nil
}

// Relocatable returns a record that means the same at any offset. ok is false if r does not count where it is.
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
