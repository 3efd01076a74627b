// Package protobuf parses Protobuf schemas, as .proto text or as a FileDescriptorProto in base64, prints and compares
// them as Confluent's registry does, and converts messages to JSON and back. It does no I/O, and a Schema is immutable.
//
// The protocompile library parses and validates the text, and Go's Protobuf runtime reads and writes messages. This
// package resolves type names itself. protocompile's linker is not used, because it rejects schemas that Confluent's
// serializers send (explicit map entry messages, options that no import defines). In addition, the linker and the
// runtime's protodesc package would each add more than half a millisecond to program startup.
package protobuf

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// ownPath is the file name that a schema has unless another schema imports it. Confluent's registry uses the same name.
const ownPath = "default"

// maxDepth is how deeply messages may nest in a record or in an option's value. Java's runtime has the same limit.
const maxDepth = 100

// Schema is a parsed .proto file.
type Schema struct {
	canonical string
	// resolved is the descriptor with fully qualified type names and interpreted options.
	resolved *descriptorpb.FileDescriptorProto
	file     protoreflect.FileDescriptor
	outside  externalDeclarations
	written  writtenValues
	// imports and publicImports are as in a descriptor, but also include imports that are neither references nor built in.
	imports       []string
	publicImports []int32
	// types finds extensions, and the messages inside an Any.
	types   func() *dynamicpb.Types
	layouts layouts

	mu sync.Mutex
	// named caches the file descriptor for each path under which other schemas import it.
	named map[string]protoreflect.FileDescriptor
}

// Parse parses .proto text, or a FileDescriptorProto in base64. imports holds, by path, the files that the schema may
// import in addition to the built-in ones. Any other import is ignored, which is harmless if that import is only needed
// for options.
func Parse(text string, imports map[string]*Schema) (*Schema, error) {
	return parse(text, importer{given: imports, strict: true})
}

// ParseStored is like Parse, but accepts what older registries did not check: undefined types, and declarations that
// break protoc's rules, such as a field number that is used twice.
func ParseStored(text string, imports map[string]*Schema) (*Schema, error) {
	return parse(text, importer{given: imports})
}

func parse(text string, from importer) (s *Schema, err error) {
	defer recoverAsError(&err)
	if descriptor, ok := decodeBase64(text); ok {
		if text, err = textOf(descriptor, from); err != nil {
			return nil, err
		}
	}
	src, err := parseSource(text, from.strict)
	if err != nil {
		return nil, err
	}
	// The registry stores the canonical form, so the rest of the Schema is derived from that form rather than from the
	// input.
	canonical, err := printer{source: src}.file(src.file)
	if err != nil {
		return nil, err
	}
	if canonical == "" {
		return nil, errors.New("the schema has no declarations")
	}
	if canonical != text {
		if src, err = parseSource(canonical, from.strict); err != nil {
			return nil, fmt.Errorf("failed to parse the schema's canonical form: %w", err)
		}
	}
	src.putMapEntriesLast()
	setBuiltInOptions(src.file)
	if s, err = link(src.file, from); err != nil {
		return nil, err
	}
	s.canonical = canonical
	setCustomOptions(s.resolved, s.types)
	s.written = src.writtenValues()
	return s, nil
}

// recoverAsError turns a panic into an error. The libraries assume trusted descriptors: a message that merely has the
// name google.protobuf.Timestamp can make them panic.
func recoverAsError(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("the Protobuf library failed to process the schema: %v", cause)
	}
}

// decodeBase64 decodes text if it is base64. This tells the two input forms apart, because a .proto file that declares
// anything contains a character that is not valid in base64.
func decodeBase64(text string) ([]byte, bool) {
	data, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(strings.TrimSpace(text), "="))
	return data, err == nil
}

// descriptorFormat returns the options for decoding descriptors. They leave custom options as unknown fields.
func descriptorFormat() proto.UnmarshalOptions {
	return proto.UnmarshalOptions{RecursionLimit: maxDepth, Resolver: new(protoregistry.Types)}
}

func unmarshalFile(descriptor []byte) (*descriptorpb.FileDescriptorProto, error) {
	file := new(descriptorpb.FileDescriptorProto)
	if err := descriptorFormat().Unmarshal(descriptor, file); err != nil {
		return nil, fmt.Errorf("the schema is neither .proto text nor a FileDescriptorProto in base64: %w",
			wrapLibraryError(err))
	}
	return file, nil
}

// textOf returns the .proto text of a serialized FileDescriptorProto.
func textOf(descriptor []byte, from importer) (string, error) {
	file, err := unmarshalFile(descriptor)
	if err != nil {
		return "", err
	}
	file.SourceCodeInfo = nil
	s, err := link(file, from)
	if err != nil {
		return "", err
	}
	if err := readCustomOptions(file, s.types); err != nil {
		return "", err
	}
	return printer{}.file(s.withAllImports())
}

// libraryError is an error of the Protobuf runtime, without the prefix that the runtime deliberately randomizes.
type libraryError struct{ error }

func (e libraryError) Unwrap() error { return e.error }

// maxErrorBytes bounds the libraries' error messages, which quote their input.
const maxErrorBytes = 1000

func (e libraryError) Error() string {
	text := strings.TrimLeft(strings.TrimPrefix(e.error.Error(), "proto:"), " \u00a0")
	if len(text) > maxErrorBytes {
		text = strings.ToValidUTF8(text[:maxErrorBytes], "") + "..."
	}
	return text
}

func wrapLibraryError(err error) error { return libraryError{err} }

// Canonical returns the text without comments, in Confluent's layout.
func (s *Schema) Canonical() string { return s.canonical }

// Normalized returns a text that is the same whether the schema was given as .proto text or as a descriptor, regardless
// of the order of its fields, enum values, imports and options. Messages keep their order, since records identify them
// by index.
func (s *Schema) Normalized() string {
	if text, err := (printer{normalize: true, written: s.written}).file(s.withAllImports()); err == nil && text != "" {
		return text
	}
	return s.canonical
}

// WithoutExtensions returns the canonical form without extensions, and without custom options other than Confluent's.
func (s *Schema) WithoutExtensions() (text string, err error) {
	defer recoverAsError(&err)
	src, err := parseSource(s.canonical, false)
	if err != nil {
		return "", err
	}
	return printer{source: src, noExtensions: true}.file(src.file)
}

// Serialized returns the FileDescriptorProto in base64, without the options that no import defines.
func (s *Schema) Serialized() (string, error) {
	file := proto.CloneOf(s.resolved)
	eachOptions(file, func(_ string, options optionsMessage) { setUninterpreted(options, nil) })
	data, err := proto.MarshalOptions{Deterministic: true, AllowPartial: true}.Marshal(file)
	return base64.StdEncoding.EncodeToString(data), err
}
