package record

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/base/jsontext"
	"github.com/kbroker/kbroker/internal/control/rest"
)

// headerFields has the fields of all JSON forms of one header.
type headerFields struct {
	Key         *string         `json:"key"`
	Name        *string         `json:"name"`
	Value       json.RawMessage `json:"value"`
	ValueBase64 []byte          `json:"valueBase64"`
}

// decodeHeaders decodes a list of headers, one header, or a map from names to values.
func decodeHeaders(given json.RawMessage) ([]Header, error) {
	switch {
	case isAbsent(given):
		return nil, nil
	case given[0] == '[':
		return decodeHeaderList(given)
	case given[0] != '{':
		return nil, fmt.Errorf(`headers can't be %.40s; it must be an object such as {"source": "test"}, or a list`, given)
	case isOneHeader(given):
		h, err := decodeHeader(given)
		return []Header{h}, err
	}
	return decodeHeaderMap(given)
}

// isOneHeader reports whether an object has nothing but the name and the value of a header.
func isOneHeader(object json.RawMessage) bool {
	var hasName, hasValue bool
	for field := range jsontext.Members(object) {
		switch strings.ToLower(field.Name) {
		case "key", "name":
			hasName = true
		case "value", "valuebase64":
			hasValue = true
		default:
			return false
		}
	}
	return hasName && hasValue
}

func decodeHeaderList(list json.RawMessage) (headers []Header, err error) {
	for element := range jsontext.Members(list) {
		h, err := decodeHeader(element.Value)
		if err != nil {
			return nil, fmt.Errorf("header %d: %w", len(headers)+1, err)
		}
		headers = append(headers, h)
	}
	return headers, nil
}

func decodeHeader(given json.RawMessage) (Header, error) {
	const example = `{"key": "source", "value": "test"}`
	if given[0] != '{' {
		return Header{}, fmt.Errorf("%.40s is not a header, such as %s", given, example)
	}
	f, err := rest.Unmarshal[headerFields](given)
	if err != nil {
		return Header{}, err
	}

	name := cmp.Or(f.Key, f.Name)
	if name == nil {
		return Header{}, errors.New("the header has no name. Write it as " + example)
	}
	if f.Name != nil && *f.Name != *name {
		return Header{}, errors.New("the header has both a key and a name. Remove one, or give the headers as a list")
	}
	var value Part
	err = value.read("value", f.Value, f.ValueBase64)
	return Header{Key: *name, Value: value.Data}, err
}

func decodeHeaderMap(object json.RawMessage) (headers []Header, err error) {
	for field := range jsontext.Members(object) {
		if field.Value[0] == '[' {
			return nil, fmt.Errorf("header %q has a list, which could be one value or several. Write the value as a "+
				"string, or repeat the header in a list of headers", field.Name)
		}
		h := Header{Key: field.Name}
		if err := h.Value.UnmarshalJSON(field.Value); err != nil {
			return nil, fmt.Errorf("header %q: %w", field.Name, err)
		}
		headers = append(headers, h)
	}
	return headers, nil
}

// decodeKcatHeaders is like decodeHeaders, but also accepts the list of alternating names and values that kcat -J
// prints. In other records, ["a=1", "b=2"] is more likely to mean two headers than one.
func decodeKcatHeaders(given json.RawMessage) (headers []Header, err error) {
	var namesAndValues []*string
	if isAbsent(given) || json.Unmarshal(given, &namesAndValues) != nil {
		return decodeHeaders(given)
	}
	for pair := range slices.Chunk(namesAndValues, 2) {
		if len(pair) < 2 || pair[0] == nil {
			return nil, errors.New("the headers must alternate between names and values, as in the output of kcat -J")
		}
		h := Header{Key: *pair[0]}
		if value := pair[1]; value != nil {
			h.Value = Data(*value)
		}
		headers = append(headers, h)
	}
	return headers, nil
}

func isAbsent(field json.RawMessage) bool { return field == nil || string(field) == "null" }
