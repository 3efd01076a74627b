package protobuf

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/kbroker/kbroker/internal/registry/schema/internal/jsontree"
)

// Names says what fields are called in JSON.
type Names uint8

const (
	// Written are the names of the .proto file.
	Written Names = iota
	// CamelCase are those of Protobuf's JSON mapping.
	CamelCase
)

var errNoMessage = errors.New("the schema has no message")

// message returns the message at the end of a path of indexes. No path means the first message.
func (s *Schema) message(indexes []int) (protoreflect.MessageDescriptor, error) {
	if s.file.Messages().Len() == 0 {
		return nil, errNoMessage
	}
	found, all := s.file.Messages().Get(0), s.file.Messages()
	for _, i := range indexes {
		// Clients that go by protoc's descriptors count the entries of maps, which mostly come first there, and last here.
		if i >= 0 && i < all.Len() && all.Get(i).IsMapEntry() {
			for last := all.Len() - 1; last >= 0 && all.Get(last).IsMapEntry(); last-- {
				i--
			}
		}
		if i < 0 || i >= all.Len() {
			return nil, fmt.Errorf("the schema has no message at the indexes %v", indexes)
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

// Indexes returns the path to a message, by its name with or without the package. "" means the first message.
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
	if path := s.pathTo(name); hasPackage && path != nil { // a message may have the name of its package
		return path, nil
	}
	var names []string
	for i := range s.file.Messages().Len() {
		names = append(names, string(s.file.Messages().Get(i).Name()))
	}
	return nil, fmt.Errorf("there is no message %.200q (at the top: %s)", name,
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

// ToJSON converts a message by Protobuf's JSON mapping, with the fields that have their zero value. It skips fields
// whose numbers the schema doesn't know, as every reader does.
func (s *Schema) ToJSON(data []byte, indexes []int, names Names) (_ []byte, err error) {
	defer contain(&err)
	descriptor, err := s.message(indexes)
	if err != nil {
		return nil, err
	}
	in := inspection{types: s.types(), limit: jsontree.OutputLimit(len(data))}
	m, err := in.read(descriptor, data, 0)
	if err != nil {
		return nil, err
	}
	format := protojson.MarshalOptions{Resolver: s.types(), UseProtoNames: names == Written, EmitDefaultValues: true}
	text, err := format.Marshal(m)
	if err != nil {
		return nil, plain(err)
	}
	var compact bytes.Buffer // the library adds spaces at random
	if err := json.Compact(&compact, text); err != nil {
		return nil, err
	}
	return compact.Bytes(), nil
}

// inspection looks at a message before it is printed, since printing has no limits: an Any is decoded only then, and
// each empty message brings all its fields.
type inspection struct {
	types *dynamicpb.Types
	// bytes is an estimate of what the schema adds to the JSON, by names and zero values.
	bytes, limit int
}

func (in *inspection) read(descriptor protoreflect.MessageDescriptor, data []byte, depth int) (proto.Message, error) {
	m := dynamicpb.NewMessage(descriptor)
	// The check for required fields looks at all fields of each message, so it is left to the printing.
	format := proto.UnmarshalOptions{Resolver: in.types, RecursionLimit: maxDepth, AllowPartial: true}
	if err := format.Unmarshal(data, m); err != nil {
		return nil, plain(err)
	}
	return m, in.message(m, depth)
}

func (in *inspection) add(bytes int) error {
	if in.bytes += bytes; in.bytes > in.limit {
		return fmt.Errorf("as JSON it is longer than %d bytes, the limit for a record of its size", in.limit)
	}
	return nil
}

func (in *inspection) message(m protoreflect.Message, depth int) (err error) {
	if depth > maxDepth {
		return fmt.Errorf("it nests deeper than %d messages", maxDepth)
	}
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		size := 1 // an unset field costs time, even if it isn't printed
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
	for unknown := m.GetUnknown(); len(unknown) > 0; {
		number, _, size := protowire.ConsumeField(unknown)
		if size < 0 {
			break
		}
		if f := fields.ByNumber(number); f != nil {
			return fmt.Errorf("the data of the field %s isn't of the type %s", f.FullName(), typeName(f))
		}
		unknown = unknown[size:]
	}
	if m.Descriptor().FullName() == "google.protobuf.Any" {
		return in.any(m, depth)
	}
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		err = in.field(f, v, depth)
		return err == nil
	})
	return err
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
	inner, err := in.types.FindMessageByURL(url)
	if err != nil {
		return fmt.Errorf("an Any holds %.200q, which neither the schema nor its imports declare", url)
	}
	_, err = in.read(inner.Descriptor(), m.Get(fields.ByNumber(2)).Bytes(), depth+1)
	return err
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

// FromJSON converts JSON with either kind of names to a message.
func (s *Schema) FromJSON(text []byte, indexes []int) (_ []byte, err error) {
	defer contain(&err)
	descriptor, err := s.message(indexes)
	if err != nil {
		return nil, err
	}
	m := dynamicpb.NewMessage(descriptor)
	format := protojson.UnmarshalOptions{Resolver: s.types(), RecursionLimit: maxDepth, AllowPartial: true}
	if err := format.Unmarshal(text, m); err != nil {
		return nil, plain(err)
	}
	// Writing checks all fields of each message, which must be in proportion, and what is written must be readable.
	in := inspection{types: s.types(), limit: jsontree.OutputLimit(len(text))}
	if err := in.message(m, 0); err != nil {
		return nil, err
	}
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		return nil, plain(err)
	}
	return data, nil
}
