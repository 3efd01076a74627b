package rest

import (
	"bytes"
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"time"
)

// encode is like json.Marshal, but writes durations as text such as "5s". A duration field such as "took" is
// accompanied by "tookMillis" and "tookIso".
func encode(v any) ([]byte, error) {
	var b bytes.Buffer
	if err := write(&b, reflect.ValueOf(v)); err != nil {
		return nil, err
	}
	return b.Bytes(), nil
}

var durationType, timeType = reflect.TypeFor[time.Duration](), reflect.TypeFor[time.Time]()

func write(b *bytes.Buffer, v reflect.Value) error {
	if !v.IsValid() {
		b.WriteString("null")
		return nil
	}
	if v.Type() == durationType {
		return writeText(b, time.Duration(v.Int()).String())
	}
	if _, own := v.Interface().(json.Marshaler); !own {
		switch v.Kind() {
		case reflect.Pointer, reflect.Interface:
			return write(b, v.Elem())
		case reflect.Int, reflect.Int32, reflect.Int64: // a long list has many, and Marshal is slow for each
			if _, isText := v.Interface().(encoding.TextMarshaler); !isText {
				b.Write(strconv.AppendInt(b.AvailableBuffer(), v.Int(), 10))
				return nil
			}
		case reflect.Struct:
			return writeObject(b, v)
		case reflect.Slice, reflect.Array:
			if v.Type().Elem().Kind() != reflect.Uint8 {
				return writeList(b, v)
			}
		}
	}
	document, err := Marshal(v.Interface())
	b.Write(document)
	return err
}

// Marshal is like json.Marshal, but does not escape <, > and &.
func Marshal(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), err
}

func writeText(b *bytes.Buffer, s string) error {
	document, err := Marshal(s)
	b.Write(document)
	return err
}

func writeList(b *bytes.Buffer, v reflect.Value) error {
	b.WriteByte('[')
	for i := range v.Len() {
		if i > 0 {
			b.WriteByte(',')
		}
		if err := write(b, v.Index(i)); err != nil {
			return err
		}
	}
	b.WriteByte(']')
	return nil
}

func writeObject(b *bytes.Buffer, v reflect.Value) error {
	b.WriteByte('{')
	first := true
	for _, f := range fields(v.Type()) {
		value, err := v.FieldByIndexErr(f.index)
		if err != nil || (f.omitEmpty && empty(value)) {
			continue
		}
		if !first {
			b.WriteByte(',')
		}
		first = false
		b.Write(strconv.AppendQuote(b.AvailableBuffer(), f.name))
		b.WriteByte(':')
		if err := write(b, value); err != nil {
			return err
		}
		if value = reflect.Indirect(value); value.IsValid() && value.Type() == durationType {
			d := time.Duration(value.Int())
			fmt.Fprintf(b, `,"%s":%s,"%s":"%s"`, f.name+MillisSuffix,
				strconv.FormatFloat(float64(d)/float64(time.Millisecond), 'f', -1, 64), f.name+ISOSuffix, iso(d))
		}
	}
	b.WriteByte('}')
	return nil
}

// Brief formats the non-zero fields of a struct for display, such as api="Fetch" delay="2s".
func Brief(of any) string {
	var parts []string
	v := reflect.ValueOf(of)
	for _, f := range fields(v.Type()) {
		var b bytes.Buffer
		if value := v.FieldByIndex(f.index); !empty(value) && write(&b, value) == nil {
			parts = append(parts, fmt.Sprintf("%s=%.100s", f.name, b.Bytes()))
		}
	}
	return strings.Join(parts, " ")
}

func empty(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Slice, reflect.Map, reflect.String:
		return v.Len() == 0
	}
	return v.IsZero()
}

// field is a struct field that appears in JSON.
type field struct {
	name      string
	index     []int
	omitEmpty bool
	// body is set if the field takes the whole body of a call.
	body bool
	of   reflect.Type
}

// fields lists the fields of a struct that appear in JSON, including those of embedded structs.
func fields(t reflect.Type) []field {
	if known, ok := fieldsByType.Load(t); ok {
		return known.([]field)
	}
	all := findFields(t)
	fieldsByType.Store(t, all)
	return all
}

// fieldsByType caches findFields, which would otherwise take most of the time of decoding a record.
var fieldsByType sync.Map

func findFields(t reflect.Type) (all []field) {
	for _, f := range reflect.VisibleFields(t) {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		inlined := f.Anonymous && name == "" // VisibleFields lists its fields too
		if !f.IsExported() || name == "-" || inlined {
			continue
		}
		if name == "" {
			name = f.Name
		}
		omits := strings.Contains(options, "omitempty") || strings.Contains(options, "omitzero")
		all = append(all, field{name, f.Index, omits, f.Tag.Get("rest") == "body", f.Type})
	}
	return all
}
