package catalog

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
)

// Record is a record of the schemas topic. A tombstone is written with a nil Value; see also IsTombstone.
type Record struct {
	Key   []byte `json:"key"`
	Value []byte `json:"value"`
	// Millis is the record's timestamp, or 0 if it has not been written yet.
	Millis int64 `json:"-"`
	// Offset is the record's offset, or 0 if it has not been written yet.
	Offset int64 `json:"-"`
	// OurForm means that the schema is in kbroker's canonical form, so it can be compared without parsing.
	OurForm bool `json:"ourForm,omitempty"`
}

// printedTombstone is how the console consumer prints a tombstone. The console producer restores it as this text.
const printedTombstone = "null"

// IsTombstone reports whether the record deletes its key.
func (r Record) IsTombstone() bool { return r.Value == nil || string(r.Value) == printedTombstone }

// keyType is the kind of a record.
type keyType string

const (
	schemaKey        keyType = "SCHEMA"
	configKey        keyType = "CONFIG"
	modeKey          keyType = "MODE"
	deleteSubjectKey keyType = "DELETE_SUBJECT"
	clearSubjectKey  keyType = "CLEAR_SUBJECT"
	contextKey       keyType = "CONTEXT"
)

// tenant is the tenant name in CONTEXT records. kbroker has a single tenant.
const tenant = "default"

// key is a parsed record key. Its fields are in serialization order.
type key struct {
	Type    keyType `json:"keytype"`
	Tenant  string  `json:"tenant,omitempty"`
	Context string  `json:"context,omitempty"`
	Subject string  `json:"subject,omitempty"`
	Version int32   `json:"version,omitempty"`
	Magic   int     `json:"magic"`
}

// bytes serializes the key.
func (k key) bytes() []byte {
	if k.Type == schemaKey {
		k.Magic = 1
	}
	return compact(k)
}

func versionKey(subject string, number int32) key {
	return key{Type: schemaKey, Subject: subject, Version: number}
}

func keyOfContext(name string) key { return key{Type: contextKey, Tenant: tenant, Context: name} }

// schemaValue is the value of a SCHEMA record.
type schemaValue struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
	ID      int32  `json:"id"`
	Content
	Deleted bool `json:"deleted"`
	// guid is the GUID that another registry wrote, or zero.
	guid GUID
}

// deleteSubjectValue is the value of a DELETE_SUBJECT record.
type deleteSubjectValue struct {
	Subject   string `json:"subject"`
	Version   int32  `json:"version"`
	HighestID int32  `json:"highestId,omitempty"`
	// Recovery is the Recovery.ID for which the IDs up to HighestID were skipped.
	Recovery string `json:"recovery,omitempty"`
}

// fields are the unparsed fields of a JSON object.
type fields map[string]json.RawMessage

// with returns a copy of the fields with name set to value.
func (f fields) with(name string, value any) fields {
	changed := fields{}
	maps.Copy(changed, f)
	changed[name] = compact(value)
	return changed
}

// keyEncodings remembers the exact bytes of each key that another registry serialized differently than kbroker would.
// Compaction removes a record only if a later one has the same key bytes. An entry is kept until the key is deleted.
// The latest encoding comes last.
type keyEncodings map[key][]string

// maxKeyEncodings is the number of encodings remembered per key. Redpanda uses a new one for each write.
const maxKeyEncodings = 256

// observe remembers the encoding of a record's key. It is called before each record is applied. The had argument
// reports whether the key currently has a value.
func (s keyEncodings) observe(k key, r Record, had bool) {
	if r.Value == nil {
		delete(s, k)
		return
	}
	known, ours := s[k], k.bytes()
	if known == nil && bytes.Equal(r.Key, ours) {
		return
	}
	if known == nil && had {
		known = []string{string(ours)}
	}
	known = append(slices.DeleteFunc(known, func(other string) bool { return other == string(r.Key) }), string(r.Key))
	s[k] = known[max(0, len(known)-maxKeyEncodings):]
}

// put returns the record that sets a key to a value.
func (s keyEncodings) put(k key, value any) Record {
	for _, encoding := range slices.Backward(s[k]) {
		if _, pinned := sequenceOf([]byte(encoding)); !pinned { // a key with a seq field is valid at only one offset
			return Record{Key: []byte(encoding), Value: compact(value)}
		}
	}
	return Record{Key: k.bytes(), Value: compact(value)}
}

// remove returns the tombstones that remove a key in all of its encodings.
func (s keyEncodings) remove(k key) (tombstones []Record) {
	for _, encoding := range s[k] {
		tombstones = append(tombstones, Record{Key: []byte(encoding)})
	}
	if tombstones == nil {
		return []Record{{Key: k.bytes()}}
	}
	return tombstones
}
