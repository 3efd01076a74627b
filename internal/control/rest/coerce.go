package rest

import (
	"cmp"
	"encoding/json"
	"errors"
	"reflect"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/kbroker/kbroker/internal/base/text"
)

// fromText converts a query or path parameter to the JSON value of a field. A bytes field gets the text unchanged.
func fromText(f field, values []string) (json.RawMessage, error) {
	t, v := f.of, values[len(values)-1]
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8 && !utf8.ValidString(v) {
		return document(map[string]any{"base64": []byte(v)}), nil
	}
	if err := checkUTF8(f.name, strings.Join(values, ",")); err != nil {
		return nil, err
	}
	if t.Kind() == reflect.Slice && t.Elem().Kind() != reflect.Uint8 {
		var list []any
		for part := range strings.SplitSeq(strings.Join(values, ","), ",") {
			list = append(list, part)
		}
		return document(list), nil
	}
	if t.Kind() != reflect.String && t.Kind() != reflect.Slice && t != durationType && json.Valid([]byte(v)) {
		return json.RawMessage(strings.TrimSpace(v)), nil // a number or boolean
	}
	return document(v), nil
}

// coerce checks field names and types, and converts durations to numbers. It also converts unambiguous input: a single
// value to a list, a number or boolean to a string and vice versa, and Unix milliseconds to a time. The last parameter
// is the value's path, for error messages; "" means the whole body.
func coerce(given json.RawMessage, t reflect.Type, at string) (any, error) {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]()) && t != timeType {
		return given, nil // return the value unchanged
	}
	if string(given) == "null" {
		return nil, nil
	}
	switch t.Kind() {
	case reflect.Struct, reflect.Map:
		if t != timeType {
			return coerceObject(given, t, at)
		}
	case reflect.Slice:
		if t.Elem().Kind() != reflect.Uint8 {
			return coerceList(given, t, at)
		}
	}
	var s string
	switch given[0] {
	case '{', '[':
		return nil, typeError(at, given, t)
	case '"':
		var err error
		if s, err = Text(given); err != nil {
			return nil, BadRequest("%s: %v", at, err)
		}
	default:
		s = string(given)
	}
	fitting, err := coerceText(s, t, at)
	if p := (*Problem)(nil); err != nil && !errors.As(err, &p) {
		return nil, typeError(at, given, t)
	}
	return fitting, err
}

// coerceObject applies coerce to the fields of a struct or the values of a map.
func coerceObject(given json.RawMessage, t reflect.Type, at string) (any, error) {
	var object map[string]json.RawMessage
	if json.Unmarshal(given, &object) != nil {
		return nil, typeError(at, given, t)
	}
	fitting := make(map[string]any, len(object))
	for name, value := range object {
		f, err := field{name: name}, error(nil)
		if t.Kind() == reflect.Map {
			f.of = t.Elem()
		} else if f, err = fieldByName(t, name); err != nil {
			return nil, err
		}
		if fitting[f.name], err = coerce(value, f.of, fieldPath(at, name)); err != nil {
			return nil, err
		}
	}
	return fitting, nil
}

func coerceList(given json.RawMessage, t reflect.Type, at string) (any, error) {
	list := []json.RawMessage{given}
	if given[0] == '[' {
		if err := json.Unmarshal(given, &list); err != nil {
			return nil, BadRequest("%s: %v", at, err)
		}
	}
	fitting := make([]any, len(list))
	for i, value := range list {
		var err error
		if fitting[i], err = coerce(value, t.Elem(), at); err != nil {
			return nil, err
		}
	}
	return fitting, nil
}

// coerceText parses a value of a simple type. If it returns an error that is not a Problem, the message is not meant
// for users.
func coerceText(s string, t reflect.Type, at string) (any, error) {
	switch {
	case t == durationType:
		return duration(s, at)
	case t == timeType:
		return parseTime(s, at)
	}
	switch t.Kind() {
	case reflect.Bool:
		return strconv.ParseBool(s)
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return strconv.ParseInt(s, 10, t.Bits())
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return strconv.ParseUint(s, 10, t.Bits())
	case reflect.Float32, reflect.Float64:
		return json.Number(s), json.Unmarshal([]byte(s), new(float64))
	}
	return s, nil
}

// fieldPath returns the path of a field, given the path of its parent.
func fieldPath(at, name string) string {
	if at == "" {
		return name
	}
	return at + "." + name
}

// parseTime parses a time, in UTC if it has no zone, or Unix milliseconds.
func parseTime(s, at string) (any, error) {
	t, err := text.ParseTime(s, time.UTC)
	if ms, notNumber := strconv.ParseInt(s, 10, 64); notNumber == nil {
		t, err = time.UnixMilli(ms).UTC(), nil
	}
	if _, outOfRange := t.MarshalJSON(); outOfRange != nil {
		return nil, BadRequest("%s: %s is out of range; a number must be milliseconds since 1970", at, s)
	}
	if err != nil {
		return nil, BadRequest("%s: %v, or milliseconds since 1970", at, err)
	}
	return t, nil
}

// maxShown is how many bytes of an invalid value an error quotes.
const maxShown = 40

// typeError returns the error for a value of the wrong type.
func typeError(at string, given json.RawMessage, t reflect.Type) error {
	shown := string(given)
	switch {
	case given[0] == '{':
		shown = "an object"
	case given[0] == '[':
		shown = "a list"
	case len(given) > maxShown:
		shown = "the given value"
	}
	return BadRequest("%s can't be %s; it must be %s", cmp.Or(at, "the body"), shown, typeName(t))
}

// typeName returns the JSON name of a type, for error messages.
func typeName(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Bool:
		return "true or false"
	case reflect.String, reflect.Slice:
		return "text"
	case reflect.Struct, reflect.Map:
		return "an object"
	case reflect.Float32, reflect.Float64:
		return "a number"
	case reflect.Int8, reflect.Int16, reflect.Int32:
		return "a whole number of " + strconv.Itoa(t.Bits()) + " bits"
	}
	return "a whole number"
}
