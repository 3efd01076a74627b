package record

import (
	"bytes"
	"cmp"
	"encoding/json"
	"time"

	"github.com/kbroker/kbroker/internal/control/rest"
)

// Input is a record to produce.
type Input struct {
	Key, Value Part
	Headers    []Header
	// Timestamp is zero if the record has none.
	Timestamp time.Time
	// Partition is nil for an exported record, whose partition and offset only say where it came from.
	Partition *int32
}

// Part is the key or value of an Input.
type Part struct {
	// Data holds the bytes to store, unless a schema is to encode the part.
	Data Data
	// IsString is set if Data was a JSON string. Data alone cannot distinguish "1" from 1.
	IsString bool
	// Decoded is the JSON that an export has decoded with a schema, or nil.
	Decoded Data
	// Subject and Message select the schema that the record asks for, if any.
	Subject, Message string
}

// inputFields has the fields of all JSON forms of a record.
type inputFields struct {
	// A request of the control API has these.
	Key          json.RawMessage `json:"key"`
	Value        json.RawMessage `json:"value"`
	Headers      []headerFields  `json:"headers"`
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
}

type headerFields struct {
	Key         string `json:"key"`
	Name        string `json:"name"`
	Value       Data   `json:"value"`
	ValueBase64 []byte `json:"valueBase64"`
}

// decoded is the JSON of an export's decoded key or value, or nil if decoding had failed.
type decoded []byte

func (d *decoded) UnmarshalJSON(b []byte) error {
	var given struct {
		JSON  json.RawMessage
		Error string
	}
	err := json.Unmarshal(b, &given)
	if given.Error == "" {
		*d = decoded(given.JSON)
	}
	return err
}

// noTimestamp is the timestamp, in milliseconds, of a stored record that has none.
const noTimestamp = -1

// Decode decodes a record from valid JSON: as the control API takes or returns it, as kbroker consume --json prints it,
// or as the console downloads it. Unknown fields are errors.
func Decode(document json.RawMessage) (in Input, err error) {
	f, err := rest.Unmarshal[inputFields](bytes.TrimSpace(document))
	if err != nil {
		return in, err
	}
	in = Input{Timestamp: cmp.Or(f.Timestamp, f.Time),
		Key:   Part{Decoded: either(f.DecodedKey, f.KeyDecoded), Subject: f.KeySchema, Message: f.KeyMessage},
		Value: Part{Decoded: either(f.DecodedValue, f.ValueDecoded), Subject: f.ValueSchema, Message: f.ValueMessage}}
	if exported := f.Offset != nil; !exported {
		in.Partition = f.Partition
	} else if in.Timestamp.UnixMilli() == noTimestamp {
		in.Timestamp = time.Time{}
	}
	for _, h := range f.Headers {
		in.Headers = append(in.Headers, Header{Key: cmp.Or(h.Key, h.Name), Value: either(h.ValueBase64, h.Value)})
	}
	err = cmp.Or(in.Key.read(f.Key, f.KeyBase64, f.KeySchemaID), in.Value.read(f.Value, f.ValueBase64, f.ValueSchemaID))
	return in, err
}

// read sets the part's data. exact holds the stored bytes, if the JSON in shown doesn't reproduce them.
func (p *Part) read(shown json.RawMessage, exact []byte, schemaID *int) (err error) {
	switch {
	case schemaID != nil:
		p.Decoded = Data(shown)
	case shown != nil:
		p.IsString, err = shown[0] == '"', p.Data.UnmarshalJSON(shown)
	}
	if !p.IsString {
		p.Data = either(exact, p.Data, p.Decoded)
	}
	return err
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
