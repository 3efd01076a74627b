package protobuf

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
)

type (
	fullName  = protoreflect.FullName
	fieldType = descriptorpb.FieldDescriptorProto_Type
)

const (
	messageType = descriptorpb.FieldDescriptorProto_TYPE_MESSAGE
	enumType    = descriptorpb.FieldDescriptorProto_TYPE_ENUM
	// noType is used for names that are neither messages nor enums.
	noType fieldType = 0
)

// names resolves the names in a file.
type names struct {
	own map[fullName]fieldType
	// files holds all direct and indirect imports. visible holds the paths of the imports whose types the file may use.
	files   *protoregistry.Files
	visible map[string]bool
	// used are the types of other files that the file uses.
	used        map[fullName]protoreflect.Descriptor
	types, uses int64
	// Unless strict is set, an undeclared name is treated as a message without known fields.
	strict bool
	pkg    fullName
	// err is the first error.
	err error
}

// resolveNames checks the names that a file declares, and fully qualifies the type names that the file uses. It returns
// the types that come from other files.
func resolveNames(file *descriptorpb.FileDescriptorProto,
	imports []protoreflect.FileDescriptor, strict bool) (map[fullName]protoreflect.Descriptor, error) {
	n := names{own: map[fullName]fieldType{}, visible: map[string]bool{}, used: map[fullName]protoreflect.Descriptor{},
		strict: strict, pkg: fullName(file.GetPackage())}
	if n.files, n.err = register(imports); n.err != nil {
		return nil, n.err
	}
	for _, imported := range imports {
		n.markVisible(imported)
	}
	scope := fullName(file.GetPackage())
	if err := checkNoHyphen(file.GetPackage()); err != nil {
		n.fail("%v", err)
	}
	if scope != "" && !scope.IsValid() {
		n.fail("%q is not a valid package name", scope)
	}
	if !slices.Contains([]string{"", "proto2", "proto3", "editions"}, file.GetSyntax()) {
		n.fail("%.200q is not a valid syntax: it must be proto2, proto3 or editions", file.GetSyntax())
	}
	n.declareAll(scope, file.MessageType, file.EnumType, file.Extension)
	n.resolveAll(scope, file.MessageType, file.Extension)
	for _, s := range file.Service {
		inner := n.declare(scope, s.GetName(), noType)
		for _, m := range s.Method {
			method := n.declare(inner, m.GetName(), noType)
			m.InputType, m.OutputType = n.message(scope, method, m.GetInputType()), n.message(scope, method, m.GetOutputType())
		}
	}
	if n.types*n.uses > maxTypeSearches {
		n.fail("the schema has too many types (%d) and type references (%d); split it into several files", n.types, n.uses)
	}
	return n.used, n.err
}

func (n *names) fail(format string, args ...any) {
	if n.err == nil {
		n.err = fmt.Errorf(format, args...)
	}
}

// markVisible marks a file as visible, together with the files that it imports publicly.
func (n *names) markVisible(file protoreflect.FileDescriptor) {
	if n.visible[file.Path()] {
		return
	}
	n.visible[file.Path()] = true
	for i := range file.Imports().Len() {
		if next := file.Imports().Get(i); next.IsPublic {
			n.markVisible(next.FileDescriptor)
		}
	}
}

func (n *names) declare(scope fullName, name string, t fieldType) fullName {
	full := scope.Append(protoreflect.Name(name))
	if !protoreflect.Name(name).IsValid() {
		n.fail("%q is not a valid name in Protobuf", name)
	} else if _, twice := n.own[full]; twice && (n.strict || t != noType || n.own[full] != noType) {
		n.fail("%s is declared twice", full)
	}
	n.own[full] = t
	if t != noType {
		n.types++
	}
	return full
}

func (n *names) declareAll(scope fullName, messages []*messageProto, enums []*enumProto, fields []*fieldProto) {
	for _, f := range fields {
		n.declare(scope, f.GetName(), noType)
	}
	for _, e := range enums {
		full := n.declare(scope, e.GetName(), enumType)
		if len(e.Value) == 0 {
			n.fail("the enum %s has no values", full)
		}
		for _, v := range e.Value { // two enums may share a value name, as in Java's runtime and unlike in protoc
			n.declare(full, v.GetName(), noType)
		}
	}
	for _, m := range messages {
		inner := n.declare(scope, m.GetName(), messageType)
		for _, o := range m.OneofDecl {
			n.declare(inner, o.GetName(), noType)
		}
		for _, f := range m.Field {
			if f.OneofIndex != nil && (f.GetOneofIndex() < 0 || int(f.GetOneofIndex()) >= len(m.OneofDecl)) {
				n.fail("the field %s.%s is in a oneof that does not exist", inner, f.GetName())
			}
		}
		n.declareAll(inner, m.NestedType, m.EnumType, slices.Concat(m.Field, m.Extension))
	}
}

func (n *names) resolveAll(scope fullName, messages []*messageProto, fields []*fieldProto) {
	for _, f := range fields {
		user := scope.Append(protoreflect.Name(f.GetName()))
		if f.Extendee != nil {
			f.Extendee = n.message(scope, user, f.GetExtendee())
		}
		if isScalar := f.Type != nil && !isGroup(f) && f.GetType() != messageType && f.GetType() != enumType; isScalar {
			f.TypeName = nil
			continue
		}
		found, t := n.find(scope, user, f.GetTypeName())
		f.TypeName = found
		if !isGroup(f) || t != messageType {
			f.Type = t.Enum()
		}
	}
	for _, m := range messages {
		n.resolveAll(scope.Append(protoreflect.Name(m.GetName())), m.NestedType, slices.Concat(m.Field, m.Extension))
	}
}

func (n *names) message(scope, user fullName, written string) *string {
	found, t := n.find(scope, user, written)
	if t != messageType {
		n.fail("%s: %q is not a message type", user, written)
	}
	return found
}

// find resolves a type name, as written in a scope, to its full name with a leading dot. If several enclosing scopes
// declare the name, the innermost one wins.
func (n *names) find(scope, user fullName, written string) (*string, fieldType) {
	n.uses++
	name, absolute := strings.CutPrefix(written, ".")
	if absolute {
		scope = ""
	}
	for ; n.err == nil; scope = scope.Parent() {
		full := scope.Append(protoreflect.Name(name))
		t := n.own[full]
		if t == noType {
			t = n.imported(full)
		}
		if t != noType {
			return proto.String("." + string(full)), t
		}
		if scope == "" && !n.strict && full.IsValid() {
			if !absolute && !strings.Contains(name, ".") {
				full = n.pkg.Append(protoreflect.Name(name))
			}
			return proto.String("." + string(full)), messageType
		}
		if scope == "" {
			n.fail("%s: %q is not a message or enum that is defined in the file or its imports", user, written)
		}
	}
	return &written, noType
}

func (n *names) imported(full fullName) fieldType {
	d, err := n.files.FindDescriptorByName(full)
	if err != nil || !n.visible[d.ParentFile().Path()] {
		return noType
	}
	switch d.(type) {
	case protoreflect.MessageDescriptor:
		n.used[full] = d
		return messageType
	case protoreflect.EnumDescriptor:
		n.used[full] = d
		return enumType
	}
	return noType
}

// container is a file or a message.
type container interface {
	Messages() protoreflect.MessageDescriptors
	Extensions() protoreflect.ExtensionDescriptors
}

// checkUses runs the checks that need the types of fields.
func checkUses(c container) error {
	for i := range c.Extensions().Len() {
		x := c.Extensions().Get(i)
		extended := x.ContainingMessage()
		inRange := extended != nil && (extended.IsPlaceholder() || extended.ExtensionRanges().Has(x.Number()))
		if !inRange {
			return fmt.Errorf("extension %s has a field number outside the extension ranges of the extended message",
				x.FullName())
		}
		if m := x.Message(); m != nil && m.IsMapEntry() {
			return fmt.Errorf("the extension %s cannot be a map", x.FullName())
		}
	}
	for i := range c.Messages().Len() {
		m, entries := c.Messages().Get(i), map[protoreflect.Descriptor]bool{}
		for j := range m.Fields().Len() {
			f := m.Fields().Get(j)
			if !f.IsMap() {
				continue
			}
			if entries[f.Message()] || !isProperMap(f) {
				return fmt.Errorf("the map entry message of the field %s is invalid; declare the field as map<K, V>", f.FullName())
			}
			entries[f.Message()] = true
		}
		if err := checkUses(m); err != nil {
			return err
		}
	}
	return nil
}

func isProperMap(f protoreflect.FieldDescriptor) bool {
	entry, key, value := f.Message(), f.MapKey(), f.MapValue()
	if f.Cardinality() != protoreflect.Repeated || entry.Parent() != f.Parent() || entry.Fields().Len() != 2 ||
		string(entry.Name()) != entryName(string(f.Name())) ||
		entry.Messages().Len()+entry.Enums().Len()+entry.Extensions().Len()+entry.ExtensionRanges().Len() > 0 {
		return false
	}
	for i, part := range [...]protoreflect.FieldDescriptor{key, value} {
		if part == nil || part.Index() != i || part.Cardinality() != protoreflect.Optional || part.IsMap() {
			return false
		}
	}
	return !slices.Contains([]protoreflect.Kind{protoreflect.FloatKind, protoreflect.DoubleKind, protoreflect.BytesKind,
		protoreflect.EnumKind, protoreflect.MessageKind, protoreflect.GroupKind}, key.Kind())
}

// entryName returns the name of the message that map<K, V> generates for a field.
func entryName(field string) string {
	var name strings.Builder
	for word := range strings.SplitSeq(field, "_") {
		if word != "" {
			name.WriteString(strings.ToUpper(word[:1]) + word[1:])
		}
	}
	return name.String() + "Entry"
}
