package protobuf

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// eachMessage visits all messages, each before its nested messages.
func eachMessage(messages []*descriptorpb.DescriptorProto, visit func(*descriptorpb.DescriptorProto)) {
	for _, m := range messages {
		visit(m)
		eachMessage(m.NestedType, visit)
	}
}

// eachField visits all fields and extensions.
func eachField(file *descriptorpb.FileDescriptorProto, visit func(*descriptorpb.FieldDescriptorProto)) {
	all := func(fields []*descriptorpb.FieldDescriptorProto) {
		for _, f := range fields {
			visit(f)
		}
	}
	all(file.Extension)
	eachMessage(file.MessageType, func(m *descriptorpb.DescriptorProto) {
		all(m.Field)
		all(m.Extension)
	})
}

// optionsMessage is FileOptions, FieldOptions or one of their siblings.
type optionsMessage interface {
	proto.Message
	GetUninterpretedOption() []*descriptorpb.UninterpretedOption
}

// uninterpretedField is the number of uninterpreted_option in each optionsMessage.
const uninterpretedField = 999

func setUninterpreted(options optionsMessage, all []*descriptorpb.UninterpretedOption) {
	m := options.ProtoReflect()
	field := m.Descriptor().Fields().ByNumber(uninterpretedField)
	m.Clear(field)
	for _, o := range all {
		m.Mutable(field).List().Append(protoreflect.ValueOfMessage(o.ProtoReflect()))
	}
}

// eachOptions visits the options of every declaration that has any, with its enclosing package or message.
func eachOptions(file *descriptorpb.FileDescriptorProto, visit func(scope string, options optionsMessage)) {
	one := func(scope string, options optionsMessage) {
		if options.ProtoReflect().IsValid() {
			visit(scope, options)
		}
	}
	var declarations func(string, []*descriptorpb.DescriptorProto, []*descriptorpb.EnumDescriptorProto,
		[]*descriptorpb.FieldDescriptorProto)
	declarations = func(scope string, messages []*descriptorpb.DescriptorProto,
		enums []*descriptorpb.EnumDescriptorProto, fields []*descriptorpb.FieldDescriptorProto) {
		for _, f := range fields {
			one(scope, f.Options)
		}
		for _, e := range enums {
			one(scope, e.Options)
			for _, v := range e.Value {
				one(scope, v.Options)
			}
		}
		for _, m := range messages {
			inner := string(protoreflect.FullName(scope).Append(protoreflect.Name(m.GetName())))
			one(inner, m.Options)
			for _, o := range m.OneofDecl {
				one(inner, o.Options)
			}
			for _, r := range m.ExtensionRange {
				one(inner, r.Options)
			}
			declarations(inner, nil, nil, m.Field)
			declarations(inner, m.NestedType, m.EnumType, m.Extension)
		}
	}
	one(file.GetPackage(), file.Options)
	declarations(file.GetPackage(), file.MessageType, file.EnumType, file.Extension)
	for _, s := range file.Service {
		one(file.GetPackage(), s.Options)
		for _, m := range s.Method {
			one(file.GetPackage(), m.Options)
		}
	}
}
