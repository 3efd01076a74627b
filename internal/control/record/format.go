package record

import (
	"bytes"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/kbroker/kbroker/internal/base/jsontext"
	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/registry/schema/protobuf"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

// format converts between JSON and payloads, with a schema of the registry or a message of a file.
type format struct {
	// registered is nil for a message of a file.
	registered *serde.Encoder
	// message is nil unless the format is a Protobuf message.
	message *protobuf.Message
}

func formatOf(e *serde.Encoder) format {
	f := format{registered: e}
	if file := e.Schema.Protobuf(); file != nil {
		if m, err := file.Message(e.Indexes()); err == nil { // otherwise each conversion returns this error
			f.message = &m
		}
	}
	return f
}

func (f format) origin() Origin {
	if f.registered == nil {
		return Origin{Type: schema.Protobuf, Name: f.message.Name()}
	}
	return Origin{Type: f.registered.Schema.Type(), Name: f.registered.Schema.Name(f.registered.Indexes())}
}

func (f format) encode(document []byte) ([]byte, error) {
	if f.registered == nil {
		return f.message.FromJSON(document, true)
	}
	return f.registered.Payload(document)
}

// encodeJSONOrText encodes data that may be JSON or plain text, using the first interpretation that the schema accepts.
// A JSON string from a request is tried as text first, unless it contains an object or an array.
func (f format) encodeJSONOrText(given Part) ([]byte, error) {
	asJSON, err := f.encode(given.Data)
	prefersText := given.IsString && !isDocument(given.Data)
	if !utf8.Valid(given.Data) || (err == nil && !prefersText) {
		return asJSON, err
	}
	asText, textErr := f.encode(jsontext.AppendQuote(nil, given.Data))
	if textErr == nil || (err != nil && !jsontext.Valid(given.Data)) {
		return asText, textErr
	}
	return asJSON, err
}

// reading is an original payload, as a format decodes it.
type reading struct {
	format
	payload []byte
	// json has what could be read, even with an error.
	json []byte
	err  error
	// hasUnknownFields is set if the payload has Protobuf fields that json lacks.
	hasUnknownFields bool
}

func (f format) read(payload []byte) reading {
	r := reading{format: f, payload: payload}
	if f.message == nil {
		r.json, r.err = f.registered.Schema.ToJSON(payload, f.registered.Indexes(), schema.Readable)
		return r
	}
	var unknown protobuf.UnknownField
	r.json, unknown, r.err = f.message.ToJSON(payload, protobuf.Written)
	r.hasUnknownFields = unknown.Number != 0
	return r
}

// shows reports whether an export's JSON means what was read.
func (r reading) shows(exported []byte) bool {
	if r.json == nil {
		return false
	}
	if isUnedited(r.json, exported) {
		return true
	}
	if r.err != nil {
		return false
	}
	restored, err := restoreDigits(r.json, exported)
	return err == nil && r.means(restored)
}

// means reports whether a document encodes to what was read. So it may omit fields that have their defaults.
func (r reading) means(document []byte) bool {
	payload, err := r.encode(document)
	return err == nil && isEqual(r.json, r.read(payload).json)
}

// isQuotedIn reports whether an export has the bytes as a string instead of their JSON. The console of format version
// 18 and earlier downloads data like that if its first field is named base64.
func (r reading) isQuotedIn(given Part) bool {
	return bytes.HasPrefix(r.json, []byte(`{"base64":`)) && isEqual(jsontext.AppendQuote(nil, given.Data), given.Decoded)
}

// checkKept returns an error if a new payload lacks a field of the original that the JSON hasn't shown.
func (r reading) checkKept(payload []byte) error {
	if !r.hasUnknownFields {
		return nil
	}
	kept := r.message.UnknownFields(payload)
	for _, field := range r.message.UnknownFields(r.payload) {
		if !slices.Contains(kept, field) {
			return fmt.Errorf("would lose field %d of %s, which its schema doesn't declare", field.Number, field.Message)
		}
	}
	return nil
}

// String returns the start of what was read, for errors.
func (r reading) String() string {
	if r.json == nil {
		return "invalid data"
	}
	return fmt.Sprintf("%.200s", text.PrintableJSON(r.json))
}
