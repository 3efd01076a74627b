package protobuf

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/types/descriptorpb"
)

const (
	// maxNameBytes is the maximum length of a full name. The limit is needed because a package is written only once, but
	// is repeated in every full name in the file.
	maxNameBytes = 1024
	// maxScopes bounds the number of components in a package name, because each adds a scope in which types are looked up.
	maxScopes = 32
	// maxDeclarations bounds the number of messages, fields, enum values and so on in a file.
	maxDeclarations = 200_000
	// maxRanges bounds the total number of reserved ranges, extension ranges and reserved names in a message or enum.
	maxRanges = 5000
	// maxTypeSearches bounds the product of a file's type count and its type reference count, because the runtime scans
	// all types for each reference.
	maxTypeSearches = 1 << 28
)

// sizeCheck applies the limits that keep the Protobuf runtime's work proportional to the size of the schema text.
type sizeCheck struct {
	declarations int
	err          error
}

func checkSize(file *descriptorpb.FileDescriptorProto) error {
	if strings.Count(file.GetPackage(), ".") >= maxScopes {
		return fmt.Errorf("the Protobuf package name has more than %d parts", maxScopes)
	}
	if file.GetSyntax() == "editions" && file.GetEdition() != descriptorpb.Edition_EDITION_2023 {
		return fmt.Errorf("the edition %v is not supported; only edition 2023 is", file.GetEdition())
	}
	var c sizeCheck
	scope := c.name(0, file.GetPackage())
	c.scope(scope, file.MessageType, file.EnumType, file.Extension)
	for _, s := range file.Service {
		inner := c.name(scope, s.GetName())
		for _, m := range s.Method {
			c.name(inner, m.GetName())
			c.name(0, m.GetInputType())
			c.name(0, m.GetOutputType())
		}
	}
	return c.err
}

// name counts a declaration, and returns the length of its full name.
func (c *sizeCheck) name(scopeBytes int, name string) int {
	switch c.declarations++; {
	case c.err != nil:
	case scopeBytes+len(name) > maxNameBytes:
		c.err = fmt.Errorf("the full name of %.200q is longer than %d bytes", name, maxNameBytes)
	case c.declarations > maxDeclarations:
		c.err = fmt.Errorf("the schema has more than %d declarations", maxDeclarations)
	}
	return scopeBytes + len(name) + 1
}

func (c *sizeCheck) ranges(name string, count int) {
	if count > maxRanges && c.err == nil {
		c.err = fmt.Errorf("the message or enum %.200q has more than %d reserved ranges, extension ranges and reserved "+
			"names in total", name, maxRanges)
	}
}

func (c *sizeCheck) scope(scope int, messages []*descriptorpb.DescriptorProto,
	enums []*descriptorpb.EnumDescriptorProto, fields []*descriptorpb.FieldDescriptorProto) {
	for _, f := range fields {
		c.name(scope, f.GetName())
		if name := max(len(f.GetTypeName()), len(f.GetExtendee())); name > maxNameBytes+1 && c.err == nil {
			c.err = fmt.Errorf("the type of the field %.200q has a name longer than %d bytes", f.GetName(), maxNameBytes)
		}
	}
	for _, e := range enums {
		c.name(scope, e.GetName())
		c.ranges(e.GetName(), len(e.ReservedRange)+len(e.ReservedName))
		for _, v := range e.Value {
			c.name(scope, v.GetName())
		}
	}
	for _, m := range messages {
		inner := c.name(scope, m.GetName())
		c.ranges(m.GetName(), len(m.ReservedRange)+len(m.ReservedName)+len(m.ExtensionRange))
		for _, o := range m.OneofDecl {
			c.name(inner, o.GetName())
		}
		c.scope(inner, nil, nil, m.Field)
		c.scope(inner, m.NestedType, m.EnumType, m.Extension)
	}
}
