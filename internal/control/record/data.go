// Package record defines the parts of a record as the control API reads and writes them, and decodes every JSON form of
// a record that kbroker exports. Its Encoder turns them into bytes for kbroker produce, the control API, setup files
// and the console.
package record

import (
	"bytes"
	"encoding/json"
	"errors"
	"unicode/utf8"

	"github.com/kbroker/kbroker/internal/base/jsontext"
	"github.com/kbroker/kbroker/internal/control/rest"
)

// Header is a header of a record.
type Header struct {
	Key   string `json:"key"`
	Value Data   `json:"value"`
}

// Data is the key or value of a record or header; nil is null. In JSON, it is a string, or an object with a base64
// field if the bytes aren't text. Any other JSON value is stored in the record byte for byte.
type Data []byte

type binary struct {
	Base64 []byte `json:"base64"`
}

// MarshalJSON implements json.Marshaler.
func (d Data) MarshalJSON() ([]byte, error) {
	switch {
	case d == nil:
		return []byte("null"), nil
	case utf8.Valid(d):
		return rest.Marshal(string(d))
	}
	return json.Marshal(binary{d})
}

// UnmarshalJSON implements json.Unmarshaler.
func (d *Data) UnmarshalJSON(b []byte) error {
	b = bytes.TrimSpace(b)
	switch {
	case string(b) == "null":
		*d = nil
		return nil
	case b[0] == '"':
		var err error
		*d, err = rest.Text(b)
		return err
	case b[0] == '{' && bytes.Contains(b, []byte(`"base64"`)):
		var named map[string]json.RawMessage
		if err := json.Unmarshal(b, &named); err != nil {
			return err
		}
		if named["base64"] != nil && len(named) == 1 {
			var given binary
			if json.Unmarshal(b, &given) != nil {
				return errors.New("the base64 field is not valid base64")
			}
			*d = given.Base64
			return nil
		}
	}
	*d = bytes.Clone(b)
	return nil
}

// Reproduces reports whether importing a JSON value gives exactly these bytes, even if jq 1.6 has read its numbers.
func Reproduces(value, stored []byte) bool {
	if isDocument(value) && !bytes.Contains(value, []byte(`"base64"`)) { // most exports need no copy
		return bytes.Equal(value, stored) && !losesDigits(value)
	}
	var imported Data
	return imported.UnmarshalJSON(value) == nil && bytes.Equal(imported, stored) && !losesDigits(value)
}

// Matches reports whether b is identical to d, or is the same JSON object or array with different white space or
// escapes.
func (d Data) Matches(b []byte) bool {
	if bytes.Equal(d, b) {
		return true
	}
	if !isDocument(d) || !isDocument(b) {
		return false
	}
	var x, y bytes.Buffer
	return json.Compact(&x, d) == nil && json.Compact(&y, b) == nil &&
		bytes.Equal(jsontext.Unescape(x.Bytes()), jsontext.Unescape(y.Bytes()))
}

func isDocument(b []byte) bool {
	b = bytes.TrimSpace(b)
	return len(b) > 0 && (b[0] == '{' || b[0] == '[')
}
