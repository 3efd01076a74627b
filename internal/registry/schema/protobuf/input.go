package protobuf

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/kbroker/kbroker/internal/registry/schema/internal/jsontree"
	"github.com/kbroker/kbroker/internal/registry/schema/internal/verdict"
)

// input prepares user-supplied JSON for protojson. It rejects numbers that protojson would round, and rewrites
// timestamps in the only syntax that protojson reads. All other mistakes are left for protojson to report.
type input struct {
	types resolver
	// changed is set once a value has been rewritten, so that the JSON must be serialized again.
	changed bool
}

func (in *input) message(m protoreflect.MessageDescriptor, v *jsontree.Value, at *verdict.Path) error {
	if m.ParentFile().Path() == "google/protobuf/wrappers.proto" && v.Kind != jsontree.Null {
		// Check the value here, because protojson's error names the wrapper's own field, which does not appear in the input.
		if protojson.Unmarshal(jsontree.Form{}.Append(nil, v), dynamicpb.NewMessage(m)) != nil {
			return fmt.Errorf("at %s: %s is not a valid %s", at, jsontree.Describe(v), m.FullName())
		}
	}
	switch m.FullName() {
	case "google.protobuf.FloatValue":
		return checkFloat(v, 32, at)
	case "google.protobuf.DoubleValue":
		return checkFloat(v, 64, at)
	case "google.protobuf.Struct", "google.protobuf.ListValue", "google.protobuf.Value":
		return checkDoubles(v, at)
	case "google.protobuf.Timestamp":
		return in.timestamp(v, at)
	case "google.protobuf.Any":
		return in.any(v, at)
	}
	for i, key := range v.Keys {
		if f := in.fieldNamed(m, key); f != nil {
			if err := in.field(f, v.Items[i], at.To(key)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (in *input) fieldNamed(m protoreflect.MessageDescriptor, key string) protoreflect.FieldDescriptor {
	if name, ok := strings.CutPrefix(key, "["); ok {
		extension, err := in.types.FindExtensionByName(protoreflect.FullName(strings.TrimSuffix(name, "]")))
		if err != nil {
			return nil
		}
		return extension.TypeDescriptor()
	}
	if f := m.Fields().ByJSONName(key); f != nil {
		return f
	}
	return m.Fields().ByTextName(key)
}

func (in *input) field(f protoreflect.FieldDescriptor, v *jsontree.Value, at *verdict.Path) error {
	if !f.IsMap() && !f.IsList() {
		return in.single(f, v, at)
	}
	if f.IsMap() {
		f = f.MapValue()
	}
	for i, item := range v.Items {
		if err := in.single(f, item, below(at, v, i)); err != nil {
			return err
		}
	}
	return nil
}

func below(at *verdict.Path, v *jsontree.Value, i int) *verdict.Path {
	if v.Kind == jsontree.Object {
		return at.To(v.Keys[i])
	}
	return at.To(strconv.Itoa(i))
}

func (in *input) single(f protoreflect.FieldDescriptor, v *jsontree.Value, at *verdict.Path) error {
	switch {
	case f.Kind() == protoreflect.FloatKind:
		return checkFloat(v, 32, at)
	case f.Kind() == protoreflect.DoubleKind:
		return checkFloat(v, 64, at)
	case f.Message() != nil:
		return in.message(f.Message(), v, at)
	}
	return nil
}

func (in *input) any(v *jsontree.Value, at *verdict.Path) error {
	url, _ := v.GetString("@type")
	inner, err := in.types.FindMessageByURL(url)
	if err != nil {
		return nil
	}
	m := inner.Descriptor()
	if m.FullName().Parent() != "google.protobuf" {
		return in.message(m, v, at)
	}
	// In an Any, the JSON form of a well-known type is under the key "value".
	if wrapped := v.Get("value"); wrapped != nil {
		return in.message(m, wrapped, at.To("value"))
	}
	return nil
}

func (in *input) timestamp(v *jsontree.Value, at *verdict.Path) error {
	if v.Kind == jsontree.Null {
		return nil
	}
	normal := jsontree.NormalizeTime(v.Text)
	_, err := time.Parse(time.RFC3339Nano, normal)
	if err != nil || v.Kind != jsontree.String || jsontree.ExceedsNanoseconds(normal) {
		return fmt.Errorf(`at %s: %s is not a timestamp with a time zone and at most nanosecond precision, such as "2026-03-04T10:11:12Z"`,
			at, jsontree.Describe(v))
	}
	in.changed = in.changed || normal != v.Text
	v.Text = normal
	return nil
}

// checkFloat rejects a number that would be rounded. It also checks numbers in quotes, which the JSON mapping allows.
func checkFloat(v *jsontree.Value, bits int, at *verdict.Path) error {
	if v.Kind != jsontree.Number && (v.Kind != jsontree.String || !jsontree.IsNumber(v.Text)) {
		return nil
	}
	if err := jsontree.CheckFloat(v.Text, bits); err != nil {
		return fmt.Errorf("at %s: %w", at, err)
	}
	return nil
}

// checkDoubles checks free-form JSON, in which every number is stored as a double.
func checkDoubles(v *jsontree.Value, at *verdict.Path) error {
	if v.Kind == jsontree.Number {
		return checkFloat(v, 64, at)
	}
	for i, item := range v.Items {
		if err := checkDoubles(item, below(at, v, i)); err != nil {
			return err
		}
	}
	return nil
}
