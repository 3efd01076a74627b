package record

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/base/jsontext"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/registry/schema"
)

// Input is a record to produce.
type Input struct {
	Key, Value Part
	Headers    []Header
	// Timestamp is zero if the record has none.
	Timestamp time.Time
	// IsExported is set if the record has an offset.
	IsExported bool
	// Partition is the partition that the record asks for, or nil. An exported record asks for none: its partition only
	// says where it came from, and is in ExportedFrom.
	Partition, ExportedFrom *int32
}

// IsExpiredExport reports whether the record is exported, and older than a topic's retention.
func (in Input) IsExpiredExport(r Retention, nowMillis int64) bool {
	return in.IsExported && !in.Timestamp.IsZero() && r.Expires(nowMillis-in.Timestamp.UnixMilli())
}

// Part is the key or value of an Input.
type Part struct {
	// Data holds the bytes to store, unless a schema is to encode the part.
	Data Data
	// IsString is set if Data was a JSON string. Data alone cannot distinguish "1" from 1.
	IsString bool
	// lacksBytes is set if Data is only the decoded JSON, because the record has lost its original bytes.
	lacksBytes bool
	layout     layout
	// Decoded is the JSON that an export has decoded with a schema, or nil.
	Decoded Data
	// Partial is set instead if decoding has failed, and has the JSON of what could be read, if any.
	Partial Data
	// Origin describes the schema that the export has decoded with.
	Origin Origin
	// Subject and Message select the schema that the record asks for, if any.
	Subject, Message string
}

// IsDecoded reports whether an export has tried to decode the part with a schema.
func (p Part) IsDecoded() bool { return p.shown() != nil || p.Origin != Origin{} }

// shown returns the JSON that an export shows, or nil.
func (p Part) shown() Data { return either(p.Decoded, p.Partial) }

// isPartial reports whether the JSON lacks some of the data. Data that violates its JSON Schema is shown whole.
func (p Part) isPartial() bool { return p.Partial != nil && p.Origin.Type != schema.JSON }

// hasOriginal reports whether Data has other bytes than the JSON that was decoded from them.
func (p Part) hasOriginal() bool { return !bytes.Equal(p.Data, p.shown()) }

// lacksPayload reports whether Data is JSON in place of a Protobuf payload. For other exports, JSON may be the payload.
func (p Part) lacksPayload() bool {
	isObject := bytes.HasPrefix(p.Data, []byte("{")) && json.Valid(p.Data)
	return isObject && (!p.IsDecoded() || p.Origin.Type == schema.Protobuf)
}

// Origin is what an export says about the schema of a key or value. What it doesn't say is empty.
type Origin struct {
	Type schema.Type
	// Name is the full name of the Avro type or Protobuf message, or the JSON Schema's title.
	Name string
}

// Message returns the full name of the Protobuf message, or "" for another type of schema.
func (o Origin) Message() string {
	if o.Type != schema.Protobuf {
		return ""
	}
	return o.Name
}

// matches reports whether the export says nothing that differs from a schema.
func (o Origin) matches(found Origin) bool {
	return cmp.Or(o.Type, found.Type) == found.Type && cmp.Or(o.Name, found.Name) == found.Name
}

// String returns a text such as `Avro "shop.Order"`.
func (o Origin) String() string {
	language := cmp.Or(o.Type.Language(), "a schema")
	if o.Name == "" {
		return language + " without a name"
	}
	return fmt.Sprintf("%s %.200q", language, o.Name)
}

// ConflictError is the error for a well-formed record that can be imported in several ways. It names them.
type ConflictError string

func (e ConflictError) Error() string { return string(e) }

const errAborted ConflictError = `the record belongs to an aborted transaction, and would become an ordinary record. ` +
	`To drop such records, use jq -c 'select(.transaction != "aborted")'. To produce them, use jq -c 'del(.transaction)'`

// inputFields has the fields of all JSON forms of a record.
type inputFields struct {
	// A request of the control API has these.
	Key          json.RawMessage `json:"key"`
	Value        json.RawMessage `json:"value"`
	Headers      json.RawMessage `json:"headers"`
	Partition    *int32          `json:"partition"`
	Timestamp    time.Time       `json:"timestamp"`
	KeySchema    string          `json:"keySchema"`
	ValueSchema  string          `json:"valueSchema"`
	KeyMessage   string          `json:"keyMessage"`
	ValueMessage string          `json:"valueMessage"`
	// Its response adds these.
	Offset       *int64  `json:"offset"`
	DecodedKey   decoded `json:"decodedKey"`
	DecodedValue decoded `json:"decodedValue"`
	// kbroker consume --json adds these.
	Topic        string    `json:"topic"`
	Time         time.Time `json:"time"`
	KeyBase64    []byte    `json:"keyBase64"`
	ValueBase64  []byte    `json:"valueBase64"`
	KeyDecoded   decoded   `json:"keyDecoded"`
	ValueDecoded decoded   `json:"valueDecoded"`
	// The console's download adds these. With a schema ID, its key or value is the decoded JSON.
	Transaction   string `json:"transaction"`
	KeySchemaID   *int   `json:"keySchemaId"`
	ValueSchemaID *int   `json:"valueSchemaId"`
	// kcat -J adds these. It always prints the payload, and the schema IDs if it has decoded Avro.
	Payload           json.RawMessage `json:"payload"`
	KcatTimestamp     time.Time       `json:"ts"`
	TimestampType     string          `json:"tstype"`
	Broker            int32           `json:"broker"`
	KcatKeySchemaID   *int            `json:"key_schema_id"`
	KcatValueSchemaID *int            `json:"value_schema_id"`
}

// decoded is an export's decoded key or value.
type decoded struct {
	json    []byte // nil if decoding had failed
	partial []byte
	origin  Origin
}

// UnmarshalJSON follows the rules of json.Unmarshal, which would take longer than all the rest of a record.
func (d *decoded) UnmarshalJSON(b []byte) error {
	if b[0] != '{' {
		return json.Unmarshal(b, &struct{}{})
	}
	var whole, partial []byte
	var failure, typeOfAPI, typeOfCommand string
	for m := range jsontext.Members(b) {
		var err error
		switch strings.ToLower(m.Name) {
		case "json":
			whole = bytes.Clone(m.Value)
		case "partial":
			partial = bytes.Clone(m.Value)
		case "error":
			err = readString(m, &failure)
		case "name":
			err = readString(m, &d.origin.Name)
		case "type":
			err = readString(m, &typeOfAPI)
		case "schematype":
			err = readString(m, &typeOfCommand)
		}
		if err != nil {
			return err
		}
	}

	d.origin.Type = schema.Type(cmp.Or(typeOfAPI, typeOfCommand))
	if failure == "" {
		d.json = whole
	} else {
		d.partial = either(partial, whole)
	}
	return nil
}

// readString reads a field that must be a string or null.
func readString(field jsontext.Member, to *string) error {
	if field.Value[0] == '"' {
		content, _ := jsontext.Unquote(field.Value)
		*to = string(content)
		return nil
	}
	err := json.Unmarshal(field.Value, new(string))
	if mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		mismatch.Field = field.Name
	}
	return err
}

// noTimestamp is the timestamp, in milliseconds, of a stored record that has none.
const noTimestamp = -1

// Decode decodes a record from valid JSON: as the control API takes or returns it, as kbroker consume --json or kcat -J
// prints it, or as the console downloads it. Unknown fields are errors. The result doesn't point into document.
func Decode(document json.RawMessage) (in Input, err error) {
	f, err := rest.Unmarshal[inputFields](bytes.TrimSpace(document))
	if err != nil {
		return in, err
	}
	if f.Transaction == "aborted" {
		return in, errAborted
	}
	in = Input{
		Key:        newPart(f.DecodedKey, f.KeyDecoded, f.KeySchemaID, f.KcatKeySchemaID),
		Value:      newPart(f.DecodedValue, f.ValueDecoded, f.ValueSchemaID, f.KcatValueSchemaID),
		Timestamp:  cmp.Or(f.Timestamp, f.Time, f.KcatTimestamp),
		Partition:  f.Partition,
		IsExported: f.Offset != nil,
	}
	in.Key.Subject, in.Key.Message = f.KeySchema, f.KeyMessage
	in.Value.Subject, in.Value.Message = f.ValueSchema, f.ValueMessage

	if in.IsExported {
		in.ExportedFrom = f.Partition
		in.Partition = nil
		if in.Timestamp.UnixMilli() == noTimestamp {
			in.Timestamp = time.Time{}
		}
	}

	value, headersOf := f.Value, decodeHeaders
	if isFromKcat := f.Payload != nil; isFromKcat {
		if f.Value != nil {
			return in, errors.New("the record has both a value and a payload. Remove one")
		}
		value, headersOf = f.Payload, decodeKcatHeaders
	}
	if in.Headers, err = headersOf(f.Headers); err != nil {
		return in, err
	}
	if err := in.Key.read("key", f.Key, f.KeyBase64); err != nil {
		return in, err
	}
	err = in.Value.read("value", value, f.ValueBase64)
	return in, err
}

// newPart returns a part without its data, from the fields with which each export marks it as decoded.
func newPart(byAPI, byCommand decoded, idOfConsole, idOfKcat *int) Part {
	p := Part{Decoded: either(byAPI.json, byCommand.json), Origin: cmp.Or(byAPI.origin, byCommand.origin),
		Partial: either(byAPI.partial, byCommand.partial)}
	switch {
	case idOfConsole != nil:
		p.layout = ofConsole
	case idOfKcat != nil:
		p.layout = ofKcat
	case byAPI.json != nil, byAPI.partial != nil:
		p.layout = ofAPI
	case p.shown() != nil:
		p.layout = ofCommand
	}
	return p
}

// read sets the part's data. shown is the field with this name, and exact holds the stored bytes if shown doesn't
// reproduce them. A string takes precedence over those.
func (p *Part) read(name string, shown json.RawMessage, exact []byte) error {
	isShownDecoded := p.layout == ofConsole || p.layout == ofKcat
	if isShownDecoded {
		p.Decoded = bytes.Clone(shown)
	}
	if shown == nil && exact == nil && p.isPartial() {
		return ConflictError(fmt.Sprintf("the %s was only partly decoded, and its original bytes are missing. To produce "+
			"the JSON as it is, move it to %[1]q", name))
	}
	if isShownDecoded || shown == nil {
		p.Data = either(exact, p.shown())
		p.lacksBytes = exact == nil && p.Data != nil
		return nil
	}
	if err := p.Data.UnmarshalJSON(shown); err != nil {
		return err
	}

	p.IsString = shown[0] == '"'
	isJSON := bytes.Equal(p.Data, shown)
	isOriginal := exact != nil && p.Data != nil && (bytes.Equal(exact, p.Data) || isUnedited(exact, shown))
	switch {
	case p.IsString:
	case isOriginal:
		p.Data = exact
	case exact != nil && p.Data == nil: // jq writes null for a field that it doesn't find
		return ConflictError(fmt.Sprintf("%s is null, but %[1]sBase64 holds bytes. To produce the bytes, remove %[1]s. "+
			"To produce null, remove %[1]sBase64", name))
	case exact != nil:
		return editConflict(name, exact, shown)
	case p.Data == nil && p.shown() != nil:
		return ConflictError(fmt.Sprintf("%s is null, but the record also has a decoded %[1]s. Remove one of them", name))
	case isJSON && p.shown() != nil:
		// An export has bytes here, so this JSON is the edit.
		p.Decoded, p.Partial = p.Data, nil
		p.lacksBytes = true
	}
	return nil
}

// editConflict returns the error for a field that differs from the original bytes beside it.
func editConflict(name string, original, shown []byte) ConflictError {
	text := fmt.Sprintf("%s differs from %[1]sBase64, which holds the original bytes. To produce the edit, remove "+
		"%[1]sBase64", name)
	if !jsontext.Valid(original) {
		return ConflictError(text)
	}
	if restored, err := restoreDigits(original, shown); err != nil || !bytes.Equal(restored, shown) {
		text += ". But a tool has also rounded a long number, so first repeat the edit with jq 1.7 or a text editor"
	}
	return ConflictError(text)
}

// either returns the first choice that isn't null.
func either(choices ...[]byte) Data {
	for _, b := range choices {
		if b != nil {
			return b
		}
	}
	return nil
}
