// Package released tests that this version still reads and writes data in the same form as released versions. That is
// necessary because an upgrade opens existing data, and because brokers of two versions run side by side.
//
// A form is a file in testdata/released, as a released version wrote it. It never changes. If a type gets a new field,
// it also gets a new file, with values for that field. The field must be omitted when it is zero (omitempty,
// omitzero), so that the earlier files stay valid. If a type or field is renamed in Go, its tag keeps the old name.
package released

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"testing"
)

// Dir is the directory of the forms, relative to a package's directory.
const Dir = "testdata/released"

// Form checks that written is byte for byte the same as a form. written must be what this version makes of the form's
// values. Form returns the form, so that the test can read it. With UPDATE=1 in the environment, it writes the form if
// there is none. It never overwrites one.
func Form(t testing.TB, name string, written []byte) []byte {
	t.Helper()
	file := filepath.Join(Dir, filepath.FromSlash(name))
	form, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) && os.Getenv("UPDATE") != "" {
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, written, 0o644)); err != nil {
			t.Fatal(err)
		}
		return written
	}
	if err != nil {
		t.Fatalf("what is new needs a form that later versions are held to; UPDATE=1 writes it: %v", err)
	}
	if !bytes.Equal(form, written) {
		t.Errorf("%s isn't what this version writes. A released version writes\n%q\nthis one\n%q", file, form, written)
	}
	return form
}

// Same checks that the value read from a form equals the value that was written, field by field.
func Same(t testing.TB, name string, read, want any) {
	t.Helper()
	if !reflect.DeepEqual(read, want) {
		t.Errorf("%s is read as\n%+v\nand not as\n%+v", name, read, want)
	}
}

// Filled checks that every field that is stored or sent is set in at least one of values, which must have the same
// type. A field that is never set isn't tested.
func Filled(t testing.TB, values ...any) {
	t.Helper()
	fields := map[string]bool{}
	for _, v := range values {
		visit(fields, reflect.TypeOf(v).String(), reflect.ValueOf(v))
	}
	for field, filled := range fields {
		if !filled {
			t.Errorf("%s is zero in every form: add one in which it isn't", field)
		}
	}
}

var marshaler = reflect.TypeFor[json.Marshaler]()

// visit records for each field whether any value has set it.
func visit(fields map[string]bool, name string, v reflect.Value) {
	alwaysZero := v.Kind() == reflect.Struct && v.NumField() == 0
	fields[name] = fields[name] || !v.IsZero() || alwaysZero
	if v.Type().Implements(marshaler) {
		return
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if !v.IsNil() {
			visit(fields, name, v.Elem())
		}
	case reflect.Slice:
		for i := range v.Len() {
			visit(fields, name+"[]", v.Index(i))
		}
	case reflect.Map:
		for _, key := range v.MapKeys() {
			visit(fields, name+"[]", v.MapIndex(key))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); (f.IsExported() || f.Anonymous) && f.Tag.Get("json") != "-" {
				visit(fields, name+"."+f.Name, v.Field(i))
			}
		}
	}
}
