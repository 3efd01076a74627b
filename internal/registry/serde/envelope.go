package serde

import "github.com/kbroker/kbroker/internal/registry/schema"

// Envelope is a key or value whose schema ID or GUID has been read, but whose schema has not been fetched yet.
type Envelope struct{ frame }

// Open parses the schema ID or GUID of a key or value. The error is ErrNoSchema if it has none.
func Open(part Part, data []byte, headers []Header) (Envelope, error) {
	f, err := readFrame(part, data, headers)
	return Envelope{f}, err
}

// Schema returns the schema's ID, or its GUID if a header identifies it that way. The other result is zero.
func (e Envelope) Schema() (id int, guid string) { return e.id, e.guid }

// Content returns the message indexes, if s is a Protobuf schema, and the payload.
func (e Envelope) Content(s *schema.Schema) (indexes []int, payload []byte, err error) {
	return e.content(s)
}
