package protobuf

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// As in Confluent's registry, an unknown option or one with an invalid value is not an error. It stays uninterpreted
// and is printed as written.

// setBuiltInOptions interprets the options that descriptor.proto defines, some of which change what a field means.
func setBuiltInOptions(file *descriptorpb.FileDescriptorProto) {
	eachField(file, setPseudoOptions)
	eachOptions(file, func(_ string, options optionsMessage) {
		interpret(options, func(string) string { return "" }, new(protoregistry.Types))
	})
}

// setPseudoOptions handles default and json_name, which are written like options but are stored in the field's
// descriptor itself.
func setPseudoOptions(f *descriptorpb.FieldDescriptorProto) {
	if f.Options == nil {
		return
	}
	f.Options.UninterpretedOption = slices.DeleteFunc(f.Options.UninterpretedOption,
		func(o *descriptorpb.UninterpretedOption) bool {
			isText := f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_STRING
			switch name := optionName(o); {
			case name == "json_name" && o.StringValue != nil:
				f.JsonName = proto.String(string(o.StringValue))
			case name != "default":
				return false
			case o.StringValue != nil && isText:
				f.DefaultValue = proto.String(string(o.StringValue))
			case o.StringValue != nil && f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_BYTES:
				f.DefaultValue = proto.String(escape(string(o.StringValue), false))
			default:
				f.DefaultValue = proto.String(literalOf(o))
			}
			return true
		})
	if proto.Size(f.Options) == 0 {
		f.Options = nil
	}
}

// setCustomOptions interprets the options that are extensions.
func setCustomOptions(file *descriptorpb.FileDescriptorProto, types func() *dynamicpb.Types) {
	eachOptions(file, func(scope string, options optionsMessage) {
		if len(options.GetUninterpretedOption()) > 0 {
			interpret(options, func(name string) string { return findExtension(types(), scope, name) }, types())
		}
	})
}

// findExtension resolves an extension's name in a scope to its full name, or "".
func findExtension(types *dynamicpb.Types, scope, name string) string {
	if full, absolute := strings.CutPrefix(name, "."); absolute {
		scope, name = "", full
	}
	for s := protoreflect.FullName(scope); len(name) <= maxNameBytes; s = s.Parent() {
		full := s.Append(protoreflect.Name(name))
		if _, err := types.FindExtensionByName(full); err == nil {
			return string(full)
		}
		if s == "" {
			break
		}
	}
	return ""
}

type resolver interface {
	protoregistry.ExtensionTypeResolver
	protoregistry.MessageTypeResolver
}

// interpret converts uninterpreted options to fields of the options message. It parses them as Protobuf text format, in
// which the option (a).b = 1 is written as [a] { b: 1 }.
func interpret(options optionsMessage, extension func(name string) string, types resolver) {
	var left []*descriptorpb.UninterpretedOption
	for _, o := range options.GetUninterpretedOption() {
		var text strings.Builder
		known := len(o.Name) <= maxDepth && optionName(o) != "uninterpreted_option"
		for i := 0; known && i < len(o.Name); i++ {
			if i > 0 {
				text.WriteString(" { ")
			}
			name := o.Name[i].GetNamePart()
			if o.Name[i].GetIsExtension() {
				name = extension(name)
				name, known = "["+name+"]", name != ""
			}
			text.WriteString(name)
		}
		one := options.ProtoReflect().New().Interface()
		if known {
			text.WriteString(": " + literalOf(o) + strings.Repeat(" }", len(o.Name)-1))
			format := prototext.UnmarshalOptions{Resolver: types, AllowPartial: true}
			known = format.Unmarshal([]byte(text.String()), one) == nil
		}
		if known {
			proto.Merge(options, one)
		} else {
			left = append(left, o)
		}
	}
	setUninterpreted(options, left)
}

// readCustomOptions decodes the extensions in the options of a descriptor that was unmarshaled before the extension
// types were known.
func readCustomOptions(file *descriptorpb.FileDescriptorProto, types func() *dynamicpb.Types) (err error) {
	eachOptions(file, func(scope string, options optionsMessage) {
		// Drop uninterpreted options: protoc never emits any, and they have not been validated.
		setUninterpreted(options, nil)
		unknown := options.ProtoReflect().GetUnknown()
		if len(unknown) == 0 || err != nil {
			return
		}
		options.ProtoReflect().SetUnknown(nil)
		format := proto.UnmarshalOptions{Resolver: types(), Merge: true, AllowPartial: true, RecursionLimit: maxDepth}
		if err = checkNesting(unknown, options.ProtoReflect().Descriptor(), types()); err == nil {
			err = format.Unmarshal(unknown, options)
		}
		if err != nil {
			err = fmt.Errorf("an option in %q is malformed: %w", scope, wrapLibraryError(err))
		}
	})
	return err
}

// checkNesting limits the nesting depth of a message. It decodes with reflection only, which tracks the depth across
// extensions; generated code would reset the depth at each extension.
func checkNesting(data []byte, message protoreflect.MessageDescriptor, types resolver) error {
	format := proto.UnmarshalOptions{Resolver: types, AllowPartial: true, RecursionLimit: maxDepth}
	return format.Unmarshal(data, dynamicpb.NewMessage(message))
}

func optionName(o *descriptorpb.UninterpretedOption) string {
	parts := make([]string, len(o.Name))
	for i, part := range o.Name {
		parts[i] = part.GetNamePart()
		if part.GetIsExtension() {
			parts[i] = "(" + parts[i] + ")"
		}
	}
	return strings.Join(parts, ".")
}

func literalOf(o *descriptorpb.UninterpretedOption) string {
	switch {
	case o.IdentifierValue != nil:
		return o.GetIdentifierValue()
	case o.PositiveIntValue != nil:
		return strconv.FormatUint(o.GetPositiveIntValue(), 10)
	case o.NegativeIntValue != nil:
		return strconv.FormatInt(o.GetNegativeIntValue(), 10)
	case o.DoubleValue != nil:
		return floatLiteral(o.GetDoubleValue(), 64)
	case o.AggregateValue != nil:
		return "{ " + o.GetAggregateValue() + " }"
	}
	return quote(string(o.StringValue))
}

func floatLiteral(f float64, bits int) string {
	switch {
	case math.IsNaN(f):
		return "nan"
	case math.IsInf(f, 1):
		return "inf"
	case math.IsInf(f, -1):
		return "-inf"
	case f == 0 && math.Signbit(f):
		return "-0.0"
	}
	return strconv.FormatFloat(f, 'g', -1, bits)
}

func quote(s string) string { return `"` + escape(s, true) + `"` }

// escape escapes a string as in C. If isText is set, non-ASCII characters are left unescaped.
func escape(s string, isText bool) string {
	var out strings.Builder
	for i := 0; i < len(s); i++ {
		c := s[i]
		r, size := utf8.DecodeRuneInString(s[i:])
		isPrintableASCII := c >= ' ' && c <= '~'
		isMultibyte := size > 1 && r != utf8.RuneError
		switch special := strings.IndexByte("\a\b\f\n\r\t\v\"'\\", c); {
		case special >= 0:
			out.WriteString(`\` + `abfnrtv"'\`[special:special+1])
		case isPrintableASCII, isText && isMultibyte:
			out.WriteString(s[i : i+size])
			i += size - 1
		default:
			fmt.Fprintf(&out, `\%03o`, c)
		}
	}
	return out.String()
}

type valueKind uint8

const (
	literalValue valueKind = iota
	messageValue
	listValue
)

// value is an option's value, ready to be printed.
type value struct {
	kind valueKind
	text string
	// items are a message's fields, or a list's items, which have no names.
	items []option
}

type option struct {
	name  string
	value value
}

// interpreted returns the interpreted options, which are set as fields of the options message, ordered by field number.
// A repeated option appears once per item.
func interpreted(options optionsMessage) (all []option) {
	for _, field := range fieldsOf(options.ProtoReflect(), "(%s)") {
		switch {
		case field.name == "uninterpreted_option":
		case field.value.kind == listValue:
			for _, item := range field.value.items {
				all = append(all, option{field.name, item.value})
			}
		default:
			all = append(all, field)
		}
	}
	return all
}

// fieldsOf returns the fields that are set, ordered by field number. extension is the format string for the name of an
// extension.
func fieldsOf(m protoreflect.Message, extension string) []option {
	var set []protoreflect.FieldDescriptor
	m.Range(func(f protoreflect.FieldDescriptor, _ protoreflect.Value) bool {
		set = append(set, f)
		return true
	})
	slices.SortFunc(set, func(a, b protoreflect.FieldDescriptor) int { return cmp.Compare(a.Number(), b.Number()) })
	fields := make([]option, len(set))
	for i, f := range set {
		fields[i] = (option{f.TextName(), fieldValue(f, m.Get(f))})
		if f.IsExtension() {
			fields[i].name = fmt.Sprintf(extension, f.FullName())
		}
	}
	return fields
}

func fieldValue(f protoreflect.FieldDescriptor, v protoreflect.Value) value {
	list := value{kind: listValue}
	switch {
	case f.IsMap():
		v.Map().Range(func(key protoreflect.MapKey, item protoreflect.Value) bool {
			list.items = append(list.items, option{value: value{kind: messageValue, items: []option{
				{"key", singleValue(f.MapKey(), key.Value())}, {"value", singleValue(f.MapValue(), item)}}}})
			return true
		})
		slices.SortFunc(list.items, func(a, b option) int {
			return strings.Compare(a.value.items[0].value.text, b.value.items[0].value.text)
		})
	case f.IsList():
		for i := range v.List().Len() {
			list.items = append(list.items, option{value: singleValue(f, v.List().Get(i))})
		}
	default:
		return singleValue(f, v)
	}
	return list
}

func singleValue(f protoreflect.FieldDescriptor, v protoreflect.Value) value {
	switch f.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return value{kind: messageValue, items: fieldsOf(v.Message(), "[%s]")}
	case protoreflect.StringKind:
		return value{text: quote(v.String())}
	case protoreflect.BytesKind:
		return value{text: quote(string(v.Bytes()))}
	case protoreflect.FloatKind:
		return value{text: floatLiteral(v.Float(), 32)}
	case protoreflect.DoubleKind:
		return value{text: floatLiteral(v.Float(), 64)}
	case protoreflect.EnumKind:
		all, name := f.Enum().Values(), ""
		for i := range all.Len() { // among aliases, use the one that the normalized enum lists first
			if alias := all.Get(i); alias.Number() == v.Enum() && (name == "" || string(alias.Name()) < name) {
				name = string(alias.Name())
			}
		}
		if name != "" {
			return value{text: name}
		}
	}
	return value{text: v.String()}
}
