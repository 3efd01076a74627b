package protobuf

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/kbroker/kbroker/internal/base/jsontext"
	"github.com/kbroker/kbroker/internal/registry/schema/internal/jsontree"
)

// Names selects how field names are spelled in JSON.
type Names uint8

const (
	// Written selects the field names as written in the .proto file.
	Written Names = iota
	// CamelCase selects the lowerCamelCase names of Protobuf's JSON mapping.
	CamelCase
)

var errNoMessage = errors.New("the schema has no message type")

// message returns the message that the message indexes of Confluent's wire format identify. An empty list selects the
// first message.
func (s *Schema) message(indexes []int) (protoreflect.MessageDescriptor, error) {
	if s.file.Messages().Len() == 0 {
		return nil, errNoMessage
	}
	found, all := s.file.Messages().Get(0), s.file.Messages()
	for _, i := range indexes {
		// An index that points to a map entry comes from a client that uses protoc's descriptors. protoc usually puts map
		// entries before the other nested messages, but this package puts them last, so reduce i by the count of
		// map entries.
		if i >= 0 && i < all.Len() && all.Get(i).IsMapEntry() {
			for last := all.Len() - 1; last >= 0 && all.Get(last).IsMapEntry(); last-- {
				i--
			}
		}
		if i < 0 || i >= all.Len() {
			return nil, fmt.Errorf("the schema has no message with the message indexes %v", indexes)
		}
		found = all.Get(i)
		all = found.Messages()
	}
	return found, nil
}

// Name returns the full name of the message at the indexes, or "" if there is none.
func (s *Schema) Name(indexes []int) string {
	m, err := s.message(indexes)
	if err != nil {
		return ""
	}
	return string(m.FullName())
}

// Indexes returns the message indexes of the named message. The name may omit the package. "" means the first message.
func (s *Schema) Indexes(name string) ([]int, error) {
	if s.file.Messages().Len() == 0 {
		return nil, errNoMessage
	}
	if name == "" {
		return []int{0}, nil
	}
	local, hasPackage := strings.CutPrefix(strings.TrimPrefix(name, "."), string(s.file.Package())+".")
	if path := s.pathTo(local); path != nil {
		return path, nil
	}
	// A message can have the same name as its package: in package a, "a.B" may mean message B nested in message a. So
	// also try the name with its prefix.
	if path := s.pathTo(name); hasPackage && path != nil {
		return path, nil
	}
	var names []string
	for i := range s.file.Messages().Len() {
		names = append(names, string(s.file.Messages().Get(i).Name()))
	}
	return nil, fmt.Errorf("the schema has no message %.200q (top-level messages: %s)", name,
		jsontree.Excerpt(strings.Join(names, ", ")))
}

func (s *Schema) pathTo(name string) (path []int) {
	all := s.file.Messages()
	for part := range strings.SplitSeq(name, ".") {
		m := all.ByName(protoreflect.Name(part))
		if m == nil || m.IsMapEntry() {
			return nil
		}
		path, all = append(path, m.Index()), m.Messages()
	}
	return path
}

// ToJSON converts a message to JSON according to Protobuf's JSON mapping, including fields that have their zero value.
// It skips fields whose numbers the schema does not know, as every reader does. If only part of the message can be
// decoded, it returns that part and an error. An Any of an unknown type is shown with its payload in base64.
func (s *Schema) ToJSON(data []byte, indexes []int, names Names) ([]byte, error) {
	m, err := s.Message(indexes)
	if err != nil {
		return nil, err
	}
	text, _, err := m.ToJSON(data, names)
	return text, err
}

// Message is a message type, with the types that its extensions and Any values may have.
type Message struct {
	descriptor protoreflect.MessageDescriptor
	types      *dynamicpb.Types
	layouts    *layouts
}

// Message returns the message at the indexes.
func (s *Schema) Message(indexes []int) (_ Message, err error) {
	defer recoverAsError(&err)
	descriptor, err := s.message(indexes)
	return Message{descriptor, s.types(), &s.layouts}, err
}

// Name returns the message's full name.
func (t Message) Name() string { return string(t.descriptor.FullName()) }

// UnknownField is a field of a record that its message doesn't declare. The zero value means none.
type UnknownField struct {
	Message string
	Number  int
}

// ToJSON is like Schema.ToJSON, and also returns one of the fields that it has skipped.
func (t Message) ToJSON(data []byte, names Names) ([]byte, UnknownField, error) {
	if text, ok := t.transcode(data, names); ok {
		return text, UnknownField{}, nil
	}
	in := &inspection{types: t.types, limit: jsontree.OutputLimit(len(data))}
	text, err := in.toJSON(t.descriptor, data, names)
	if len(in.unknownFields) == 0 {
		return text, UnknownField{}, err
	}
	return text, in.unknownFields[0], err
}

// maxUnknownFields is how many distinct unknown fields of a record are reported.
const maxUnknownFields = 100

// UnknownFields returns the distinct fields that ToJSON skips.
func (t Message) UnknownFields(data []byte) []UnknownField {
	in := &inspection{types: t.types, limit: jsontree.OutputLimit(len(data))}
	_, _ = in.toJSON(t.descriptor, data, Written) // invalid data has the fields that precede the error
	return in.unknownFields
}

func (in *inspection) toJSON(of protoreflect.MessageDescriptor, data []byte, names Names) (_ []byte, err error) {
	defer recoverAsError(&err)
	m, err := in.read(of, data, 0)
	if err != nil {
		return nil, err
	}
	// After an error, an absent field may be one that could not be read, so it must not be shown as zero.
	format := protojson.MarshalOptions{Resolver: anyResolver{in.types}, UseProtoNames: names == Written,
		EmitDefaultValues: in.softErr == nil, AllowPartial: true}
	text, err := format.Marshal(m)
	nothingDecoded := in.softErr != nil && string(text) == "{}"
	if err != nil || nothingDecoded {
		return nil, cmp.Or(in.softErr, wrapLibraryError(err))
	}
	compact, isValid := jsontext.AppendCompact(nil, text) // protojson deliberately adds spaces at random
	if !isValid {
		return nil, errors.New("the Protobuf library has written invalid JSON")
	}
	return compact, cmp.Or(in.softErr, in.unknownTypeErr)
}

// Validate returns an error unless data is a valid message. An Any may hold a type that the schema does not know.
func (s *Schema) Validate(data []byte, indexes []int) (err error) {
	defer recoverAsError(&err)
	descriptor, err := s.message(indexes)
	if err != nil {
		return err
	}
	in := &inspection{types: s.types(), validateOnly: true}
	if _, err := in.read(descriptor, data, 0); err != nil {
		return err
	}
	return in.softErr
}

// anyResolver resolves unknown types to BytesValue. This works because an inspection has already wrapped the payloads
// of unknown types in a BytesValue.
type anyResolver struct{ *dynamicpb.Types }

func (r anyResolver) FindMessageByURL(url string) (protoreflect.MessageType, error) {
	if found, err := r.Types.FindMessageByURL(url); err == nil {
		return found, nil
	}
	return new(wrapperspb.BytesValue).ProtoReflect().Type(), nil
}

// inspection validates a message and bounds its size before it is printed. Printing has no limits of its own: it
// decodes each Any, and expands each empty message to all of its fields. If one of inspection's methods returns an
// error, no part of the message can be shown.
type inspection struct {
	types *dynamicpb.Types
	// bytes estimates how much the schema's field names and default values add to the JSON. limit is the maximum for
	// bytes.
	bytes, limit int
	// validateOnly means that nothing is printed, so the limit doesn't apply. The work then depends only on the fields
	// that the data has.
	validateOnly bool
	// softErr describes the first invalid part. unknownTypeErr describes the first part that is valid but has an unknown
	// type.
	softErr, unknownTypeErr error
	unknownFields           []UnknownField
}

func (in *inspection) read(descriptor protoreflect.MessageDescriptor, data []byte, depth int) (proto.Message, error) {
	m := dynamicpb.NewMessage(descriptor)
	// AllowPartial skips the library's check for required fields, which would visit all fields of each message without a
	// limit. in.message performs that check instead.
	format := proto.UnmarshalOptions{Resolver: in.types, RecursionLimit: maxDepth, AllowPartial: true}
	if err := format.Unmarshal(data, m); err != nil {
		in.softErr = cmp.Or(in.softErr, wrapLibraryError(err)) // m still has the fields that precede the error
	}
	return m, in.message(m, depth)
}

func (in *inspection) add(bytes int) error {
	in.bytes += bytes
	if in.bytes > in.limit && !in.validateOnly {
		return fmt.Errorf("the JSON output is longer than %d bytes, the limit for an input of this size", in.limit)
	}
	return nil
}

// addDefaults counts the fields of a message that are printed even if the data doesn't have them.
func (in *inspection) addDefaults(fields protoreflect.FieldDescriptors) error {
	if in.validateOnly {
		return nil
	}
	for i := range fields.Len() {
		// Count at least one byte per field, so that the limit also bounds the work spent on fields that aren't printed.
		size := 1
		if f := fields.Get(i); !f.HasPresence() {
			size = nameBytes(f)
			if f.Enum() != nil {
				size += len(f.Enum().Values().Get(0).Name())
			}
		}
		if err := in.add(size); err != nil {
			return err
		}
	}
	return nil
}

func (in *inspection) message(m protoreflect.Message, depth int) (err error) {
	if depth > maxDepth {
		return fmt.Errorf("the Protobuf data is nested deeper than %d messages", maxDepth)
	}
	fields := m.Descriptor().Fields()
	if err := in.addDefaults(fields); err != nil {
		return err
	}
	required := m.Descriptor().RequiredNumbers()
	for i := 0; i < required.Len() && in.softErr == nil; i++ {
		if f := fields.ByNumber(required.Get(i)); !m.Has(f) {
			in.softErr = fmt.Errorf("the required field %s is not set", f.FullName())
		}
	}
	for unknown := m.GetUnknown(); len(unknown) > 0; {
		number, _, size := protowire.ConsumeField(unknown)
		if size < 0 {
			break
		}
		if f := fields.ByNumber(number); f == nil {
			field := UnknownField{string(m.Descriptor().FullName()), int(number)}
			if len(in.unknownFields) < maxUnknownFields && !slices.Contains(in.unknownFields, field) {
				in.unknownFields = append(in.unknownFields, field)
			}
		} else if in.softErr == nil {
			in.softErr = fmt.Errorf("the data of the field %s is not of type %s", f.FullName(), typeName(f))
		}
		unknown = unknown[size:]
	}
	if m.Descriptor().IsPlaceholder() {
		in.unknownTypeErr = cmp.Or(in.unknownTypeErr, fmt.Errorf("the type %s is not in the schema or its references, so its fields are "+
			"not shown", m.Descriptor().FullName()))
	}
	if m.Descriptor().FullName() == "google.protobuf.Any" {
		return in.any(m, depth)
	}
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if f.Message() != nil && !f.IsList() && !f.IsMap() && !isPrintable(v.Message()) {
			in.softErr = cmp.Or(in.softErr, fmt.Errorf("the field %s is out of range for its type", f.FullName()))
			m.Clear(f)
			return true
		}
		err = in.field(f, v, depth)
		return err == nil
	})
	return err
}

// isPrintable reports whether m can be printed as JSON. Only an out-of-range Timestamp or Duration cannot.
func isPrintable(m protoreflect.Message) bool {
	if name := m.Descriptor().FullName(); name != "google.protobuf.Timestamp" && name != "google.protobuf.Duration" {
		return true
	}
	_, err := protojson.Marshal(m.Interface())
	return err == nil
}

func nameBytes(f protoreflect.FieldDescriptor) int {
	return max(len(f.TextName()), len(f.JSONName())) + len(`"":0,`)
}

func (in *inspection) any(m protoreflect.Message, depth int) error {
	fields := m.Descriptor().Fields()
	url := m.Get(fields.ByNumber(1)).String()
	if url == "" {
		return nil
	}
	payload := m.Get(fields.ByNumber(2)).Bytes()
	var inner proto.Message = wrapperspb.Bytes(payload)
	known, err := in.types.FindMessageByURL(url)
	if err != nil {
		in.unknownTypeErr = cmp.Or(in.unknownTypeErr, fmt.Errorf("a google.protobuf.Any value has type %.200q, which is "+
			"not defined in the schema or its imports",
			url))
	} else if inner, err = in.read(known.Descriptor(), payload, depth+1); err != nil {
		return err
	}

	unchanged := in.softErr == nil && in.unknownTypeErr == nil
	if in.validateOnly || unchanged {
		return nil
	}
	payload, err = proto.MarshalOptions{AllowPartial: true}.Marshal(inner) // re-encode it with the inspection's changes
	if err != nil {
		return wrapLibraryError(err)
	}
	m.Set(fields.ByNumber(2), protoreflect.ValueOfBytes(payload))
	return nil
}

func (in *inspection) field(f protoreflect.FieldDescriptor, v protoreflect.Value, depth int) (err error) {
	if f.HasPresence() {
		err = in.add(nameBytes(f))
	}
	switch {
	case err != nil:
	case f.IsMap():
		v.Map().Range(func(_ protoreflect.MapKey, item protoreflect.Value) bool {
			err = in.single(f.MapValue(), item, depth)
			return err == nil
		})
	case f.IsList():
		for i := 0; i < v.List().Len() && err == nil; i++ {
			err = in.single(f, v.List().Get(i), depth)
		}
	default:
		err = in.single(f, v, depth)
	}
	return err
}

func (in *inspection) single(f protoreflect.FieldDescriptor, v protoreflect.Value, depth int) error {
	if f.Message() != nil {
		return in.message(v.Message(), depth+1)
	}
	if f.Enum() != nil {
		if named := f.Enum().Values().ByNumber(v.Enum()); named != nil {
			return in.add(len(named.Name()))
		}
	}
	return nil
}

// FromJSON converts JSON to a message. Field names may be written as in the .proto file or in lowerCamelCase. If exact
// is set, it rejects numbers that would be rounded.
func (s *Schema) FromJSON(text []byte, indexes []int, exact bool) ([]byte, error) {
	m, err := s.Message(indexes)
	if err != nil {
		return nil, err
	}
	return m.FromJSON(text, exact)
}

// FromJSON is like Schema.FromJSON. The result is not nil, even if it is empty.
func (t Message) FromJSON(text []byte, exact bool) (_ []byte, err error) {
	defer recoverAsError(&err)
	if exact {
		tree, err := jsontree.ParseExact(string(text))
		if err != nil {
			return nil, err
		}
		typed := input{types: t.types}
		if err := typed.message(t.descriptor, tree, nil); err != nil {
			return nil, err
		}
		if typed.changed {
			text = jsontree.Form{}.Append(nil, tree)
		}
	}
	m := dynamicpb.NewMessage(t.descriptor)
	format := protojson.UnmarshalOptions{Resolver: t.types, RecursionLimit: maxDepth, AllowPartial: true}
	if err := format.Unmarshal(text, m); err != nil {
		return nil, wrapLibraryError(err)
	}
	// Apply the same limits as when decoding. This bounds the work of Marshal, and ensures that the record can be decoded
	// again.
	in := inspection{types: t.types, limit: jsontree.OutputLimit(len(text))}
	if err := in.message(m, 0); err != nil {
		return nil, err
	}
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		return nil, wrapLibraryError(err)
	}
	return data, nil
}
