package protobuf

import (
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/kbroker/kbroker/internal/registry/schema/internal/skeleton"
)

// Skeleton returns the named message with a placeholder in each field. Of a oneof, it has the first field.
func (s *Schema) Skeleton(message string) ([]byte, error) {
	indexes, err := s.Indexes(message)
	if err != nil {
		return nil, err
	}
	m, err := s.message(indexes)
	if err != nil {
		return nil, err
	}
	return skeleton.Build(func(w *skeleton.Writer) { writeMessageSkeleton(w, m) })
}

// wellKnownPlaceholder returns the placeholder of a type that has its own JSON form, or "" for any other type.
func wellKnownPlaceholder(m protoreflect.MessageDescriptor) string {
	if m.FullName().Parent() != "google.protobuf" {
		return ""
	}
	switch m.Name() {
	case "Timestamp":
		return `"1970-01-01T00:00:00Z"`
	case "Duration":
		return `"0s"`
	case "FieldMask", "StringValue", "BytesValue":
		return `""`
	case "Int32Value", "Int64Value", "UInt32Value", "UInt64Value", "FloatValue", "DoubleValue":
		return "0"
	case "BoolValue":
		return "false"
	case "Any", "Struct":
		return "{}"
	case "ListValue":
		return "[]"
	case "Value":
		return "null"
	}
	return ""
}

func writeMessageSkeleton(w *skeleton.Writer, m protoreflect.MessageDescriptor) {
	if placeholder := wellKnownPlaceholder(m); placeholder != "" {
		w.Literal(placeholder)
		return
	}
	w.Object(m.FullName(), func() {
		for i := 0; i < m.Fields().Len() && w.Step(); i++ {
			writeFieldSkeleton(w, m.Fields().Get(i))
		}
	})
}

func writeFieldSkeleton(w *skeleton.Writer, f protoreflect.FieldDescriptor) {
	if oneof := f.ContainingOneof(); oneof != nil && oneof.Fields().Get(0).Number() != f.Number() {
		return
	}
	switch {
	case f.IsMap():
		w.Key(f.TextName())
		w.Object(f.FullName(), func() {
			if hasSkeleton(w, f.MapValue()) {
				w.Key(mapKeyPlaceholder(f.MapKey().Kind()))
				writeValueSkeleton(w, f.MapValue())
			}
		})
	case f.IsList():
		w.Key(f.TextName())
		w.Array(f.FullName(), func() {
			if hasSkeleton(w, f) {
				writeValueSkeleton(w, f)
			}
		})
	case hasSkeleton(w, f):
		w.Key(f.TextName())
		writeValueSkeleton(w, f)
	}
}

// hasSkeleton is false for a message that would be written without its fields.
func hasSkeleton(w *skeleton.Writer, f protoreflect.FieldDescriptor) bool {
	m := f.Message()
	return m == nil || wellKnownPlaceholder(m) != "" || w.Expands(m.FullName())
}

func mapKeyPlaceholder(kind protoreflect.Kind) string {
	switch kind {
	case protoreflect.StringKind:
		return "key"
	case protoreflect.BoolKind:
		return "false"
	}
	return "0"
}

func writeValueSkeleton(w *skeleton.Writer, f protoreflect.FieldDescriptor) {
	switch {
	case f.Message() != nil:
		writeMessageSkeleton(w, f.Message())
	case f.Enum() != nil && f.Enum().Values().Len() > 0:
		w.Text(string(f.Enum().Values().Get(0).Name()))
	case f.Kind() == protoreflect.StringKind, f.Kind() == protoreflect.BytesKind:
		w.Text("")
	case f.Kind() == protoreflect.BoolKind:
		w.Literal("false")
	default:
		w.Literal("0")
	}
}
