package protobuf

import (
	"sync"
	"unicode/utf8"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/kbroker/kbroker/internal/base/jsontext"
)

// layout is what a transcoder needs to know about a message type.
type layout struct {
	// fields are in the order of their declarations, which is that of the JSON.
	fields   []fieldLayout
	byNumber map[protoreflect.FieldNumber]int
	oneofs   int
	// bytes is no less than what an inspection counts for the names and the defaults of one message.
	bytes int
	// isWellKnown is set for a type such as Timestamp, whose JSON has a form of its own.
	isWellKnown bool
}

type fieldLayout struct {
	kind    protoreflect.Kind
	message protoreflect.MessageDescriptor
	enum    protoreflect.EnumDescriptor
	// keys has the quoted name and a colon, for each value of Names.
	keys [2][]byte
	// absent is the JSON of a field that the data doesn't have, or "" if it is omitted.
	absent string
	// oneof is the index of the field's oneof, or -1.
	oneof                     int
	isList, isMap, isRequired bool
}

// layouts caches a layout for each message type of a schema and its imports. It is safe for concurrent use.
type layouts struct{ byType sync.Map }

// of returns nil for a type that is left to the library.
func (c *layouts) of(message protoreflect.MessageDescriptor) *layout {
	known, ok := c.byType.Load(message)
	if !ok {
		known, _ = c.byType.LoadOrStore(message, newLayout(message))
	}
	return known.(*layout)
}

func newLayout(message protoreflect.MessageDescriptor) *layout {
	if message.IsPlaceholder() || message.ExtensionRanges().Len() > 0 || message.FullName() == "google.protobuf.Any" {
		return nil
	}
	l := &layout{byNumber: map[protoreflect.FieldNumber]int{}, oneofs: message.Oneofs().Len(),
		isWellKnown: message.FullName().Parent() == "google.protobuf"}
	for i := range message.Fields().Len() {
		f := message.Fields().Get(i)
		_, isDuplicate := l.byNumber[f.Number()]
		hidesDepth := l.isWellKnown && f.Message() != nil // the library would count its levels from 0
		if isDuplicate || hidesDepth || !isOrdinary(f) {
			return nil
		}

		described := newFieldLayout(f)
		l.fields = append(l.fields, described)
		l.byNumber[f.Number()] = i
		l.bytes += nameBytes(f)
		if f.Enum() != nil {
			l.bytes += len(f.Enum().Values().Get(0).Name())
		}
	}
	return l
}

// isOrdinary is false for NullValue, and for the fields that only ParseStored or a descriptor can declare.
func isOrdinary(f protoreflect.FieldDescriptor) bool {
	if !f.Number().IsValid() || !utf8.ValidString(f.JSONName()) || (f.HasDefault() && !f.HasPresence()) {
		return false
	}
	if f.ContainingOneof() != nil && !f.HasPresence() {
		return false
	}
	enum := f.Enum()
	if enum == nil {
		return true
	}
	if enum.Values().Len() == 0 || enum.FullName() == "google.protobuf.NullValue" {
		return false
	}
	return f.HasPresence() || f.IsList() || enum.Values().Get(0).Number() == 0
}

func newFieldLayout(f protoreflect.FieldDescriptor) fieldLayout {
	key := func(name string) []byte { return append(jsontext.AppendQuote(nil, []byte(name)), ':') }
	l := fieldLayout{kind: f.Kind(), message: f.Message(), enum: f.Enum(), oneof: -1,
		keys:   [...][]byte{Written: key(f.TextName()), CamelCase: key(f.JSONName())},
		isList: f.IsList(), isMap: f.IsMap(), isRequired: f.Cardinality() == protoreflect.Required}
	if oneof := f.ContainingOneof(); oneof != nil {
		l.oneof = oneof.Index()
	}

	switch {
	case l.isList:
		l.absent = "[]"
	case l.isMap:
		l.absent = "{}"
	case f.HasPresence():
	case l.kind == protoreflect.StringKind, l.kind == protoreflect.BytesKind:
		l.absent = `""`
	default:
		zero, _ := l.appendNumber(nil, 0)
		l.absent = string(zero)
	}
	return l
}
