package protobuf

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/descriptorpb"
)

type (
	messageProto = descriptorpb.DescriptorProto
	fieldProto   = descriptorpb.FieldDescriptorProto
	enumProto    = descriptorpb.EnumDescriptorProto
)

// printer writes a descriptor in Confluent's layout: a blank line between kinds of declarations, none between two of
// the same kind, messages before enums, and oneofs after the other fields.
type printer struct {
	// source is set if the descriptor was parsed from text and its type names are not resolved yet.
	source    *source
	normalize bool
	// written holds the option values as written. It is used for normalization.
	written      writtenValues
	noExtensions bool

	syntax string
	out    *lines
}

// maxPrintBytes bounds the output, which may be far longer than the input because deep values are indented and names
// are qualified.
const maxPrintBytes = 16 << 20

// lines is an output buffer for text with brace-delimited blocks. It stops growing at maxPrintBytes.
type lines struct {
	text   []byte
	indent int
	// blank is set if a blank line must be written before the next line. fresh is set if nothing has been written since
	// the last opening brace.
	blank, fresh bool
}

func (l *lines) add(parts ...string) {
	if len(l.text) > maxPrintBytes {
		return
	}
	indent := strings.Repeat("  ", l.indent)
	if l.blank && !l.fresh { // Confluent indents blank lines like the block's first line
		l.text = append(append(l.text, indent[min(2, len(indent)):]...), '\n')
	}
	l.blank, l.fresh = false, false
	l.text = append(l.text, indent...)
	for _, part := range parts {
		l.text = append(l.text, part...)
	}
	l.text = append(l.text, '\n')
}

// paragraph requests a blank line, if a line follows in the same block.
func (l *lines) paragraph() { l.blank = true }

// extend continues the last line.
func (l *lines) extend(s string) { l.text = append(append(l.text[:len(l.text)-1], s...), '\n') }

// block appends the opening bracket to the last line, prints the content, and adds the closing bracket.
func (l *lines) block(opening, closing string, content func()) {
	l.extend(opening)
	l.indent, l.fresh = l.indent+1, true
	content()
	l.indent, l.blank = l.indent-1, false
	if l.fresh {
		l.extend(closing)
	} else {
		l.add(closing)
	}
	l.fresh = false
}

func (p printer) file(file *descriptorpb.FileDescriptorProto) (string, error) {
	p.out, p.syntax = &lines{}, cmp.Or(file.GetSyntax(), "proto2")
	switch {
	case p.syntax == "editions":
		p.out.add("edition = ", quote(strings.TrimPrefix(file.GetEdition().String(), "EDITION_")), ";")
	case p.syntax == "proto3", p.source != nil && p.source.result.AST().Syntax != nil, !p.normalize && file.Syntax != nil:
		p.out.add("syntax = ", quote(p.syntax), ";")
	}
	if file.GetPackage() != "" {
		p.out.add("package ", file.GetPackage(), ";")
	}
	p.imports(file)
	p.out.paragraph()
	p.statements(file.Options)
	p.out.paragraph()
	scope := p.scopeOf(file.MessageType, file.Extension)
	p.types(scope, file.MessageType, file.EnumType)
	p.extensions(scope, file.Extension)
	p.out.paragraph()
	for _, service := range file.Service {
		p.service(service)
	}
	if len(p.out.text) > maxPrintBytes {
		return "", fmt.Errorf("the schema's canonical form is longer than %d bytes", maxPrintBytes)
	}
	return string(p.out.text), nil
}

// sorted sorts items if the output is normalized.
func sorted[T any](p printer, items []T, compare func(a, b T) int) []T {
	if p.normalize {
		return slices.SortedStableFunc(slices.Values(items), compare)
	}
	return items
}

func (p printer) imports(file *descriptorpb.FileDescriptorProto) {
	p.out.paragraph()
	public := indexSet(file.PublicDependency)
	for _, keyword := range []string{"import ", "import public "} {
		var paths []string
		for i, path := range file.Dependency {
			if public[i] == (keyword != "import ") {
				paths = append(paths, path)
			}
		}
		for _, path := range sorted(p, paths, strings.Compare) {
			p.out.add(keyword, quote(path), ";")
		}
	}
}

// scope tracks the messages, within a file or a message, that are printed as part of a field instead of on their own:
// groups and map entries.
type scope struct {
	inside map[*fieldProto]*messageProto
	taken  map[*messageProto]bool
}

func lastName(typeName string) string { return typeName[strings.LastIndexByte(typeName, '.')+1:] }

func isGroup(f *fieldProto) bool { return f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP }

func (p printer) scopeOf(messages []*messageProto, fields ...[]*fieldProto) scope {
	s := scope{map[*fieldProto]*messageProto{}, map[*messageProto]bool{}}
	users := map[string]*fieldProto{}
	for _, f := range slices.Concat(fields...) {
		if name := lastName(f.GetTypeName()); isGroup(f) || mayBeMap(f, name) {
			users[name] = f
		}
	}
	for _, m := range messages {
		f := users[m.GetName()]
		if f == nil {
			continue
		}
		prefersShorthand := p.normalize || (p.source != nil && p.source.isMapShorthand(m))
		asMap := prefersShorthand && m.Options.GetMapEntry()
		if isGroup(f) || asMap {
			s.inside[f], s.taken[m] = m, true
		}
	}
	return s
}

func (p printer) types(s scope, messages []*messageProto, enums []*enumProto) {
	for _, m := range messages {
		if !s.taken[m] {
			p.out.add("message ", m.GetName())
			p.messageBody(m)
		}
	}
	for _, e := range enums {
		p.enum(e)
	}
}

func byNumber(a, b *fieldProto) int { return cmp.Compare(a.GetNumber(), b.GetNumber()) }

func (p printer) messageBody(m *messageProto) {
	s := p.scopeOf(m.NestedType, m.Field, m.Extension)
	p.out.block(" {", "}", func() {
		if p.source != nil {
			p.reservedStatements(reservedIn(p.source.result.MessageNode(m)))
		} else {
			ranges := make([][2]int32, len(m.ReservedRange))
			for i, r := range m.ReservedRange {
				ranges[i] = [2]int32{r.GetStart(), r.GetEnd() - 1}
			}
			p.reserved(ranges, int32(protowire.MaxValidNumber), m.ReservedName)
		}
		p.out.paragraph()
		p.statements(m.Options)
		p.out.paragraph()
		p.fields(s, m)
		p.out.paragraph()
		p.extensionRanges(m.ExtensionRange)
		p.out.paragraph()
		p.extensions(s, m.Extension)
		p.out.paragraph()
		p.types(s, m.NestedType, m.EnumType)
	})
}

func (p printer) fields(s scope, m *messageProto) {
	members := make([][]*fieldProto, len(m.OneofDecl))
	var oneofs []int32 // the indexes of the oneofs, in the order of their first fields
	for _, f := range sorted(p, m.Field, byNumber) {
		if f.OneofIndex == nil || f.GetProto3Optional() {
			p.field(s, f)
			continue
		}
		i := f.GetOneofIndex()
		if members[i] = append(members[i], f); len(members[i]) == 1 {
			oneofs = append(oneofs, i)
		}
	}
	p.out.paragraph()
	for _, i := range oneofs {
		p.out.add("oneof ", m.OneofDecl[i].GetName())
		p.out.block(" {", "}", func() {
			p.statements(m.OneofDecl[i].Options)
			p.out.paragraph()
			for _, f := range members[i] {
				p.field(s, f)
			}
		})
	}
}

func typeOf(f *fieldProto) string {
	if f.GetTypeName() != "" {
		return f.GetTypeName()
	}
	return strings.ToLower(strings.TrimPrefix(f.GetType().String(), "TYPE_"))
}

func (p printer) label(f *fieldProto) string {
	switch {
	case f.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REPEATED:
		return "repeated "
	case f.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REQUIRED:
		return "required "
	case f.GetProto3Optional(), p.syntax == "proto2" && f.OneofIndex == nil:
		return "optional "
	}
	return ""
}

// mayBeMap reports whether the field's type has the name that map<K, V> gives to its entries.
func mayBeMap(f *fieldProto, typeName string) bool {
	return f.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REPEATED &&
		entryName(f.GetName()) == typeName
}

func (p printer) field(s scope, f *fieldProto) {
	number := " = " + strconv.Itoa(int(f.GetNumber()))
	switch inner := s.inside[f]; {
	case inner != nil && isGroup(f):
		p.out.add(p.label(f), "group ", inner.GetName(), number)
		p.brackets(p.fieldOptions(f))
		p.messageBody(inner)
		return
	case inner != nil && len(inner.Field) == 2:
		p.out.add("map<", typeOf(inner.Field[0]), ", ", typeOf(inner.Field[1]), "> ", f.GetName(), number)
	default:
		p.out.add(p.label(f), typeOf(f), " ", f.GetName(), number)
	}
	p.brackets(p.fieldOptions(f))
	p.out.extend(";")
}

// fieldOptions returns a field's options. default and json_name come last, unless the output is normalized.
func (p printer) fieldOptions(f *fieldProto) []option {
	all := p.options(f.Options)
	if f.DefaultValue != nil {
		text := f.GetDefaultValue()
		switch f.GetType() {
		case descriptorpb.FieldDescriptorProto_TYPE_STRING:
			text = quote(text)
		case descriptorpb.FieldDescriptorProto_TYPE_BYTES:
			text = `"` + text + `"` // a descriptor stores a bytes default already escaped
		}
		all = append(all, option{"default", value{text: text}})
	}
	if f.JsonName != nil {
		all = append(all, option{"json_name", value{text: quote(f.GetJsonName())}})
	}
	if p.normalize {
		return sorted(p, all, byOptionName)
	}
	last := map[string]int{"default": 1, "json_name": 2}
	slices.SortStableFunc(all, func(a, b option) int { return last[a.name] - last[b.name] })
	return all
}

func (p printer) extensions(s scope, fields []*fieldProto) {
	if p.noExtensions {
		return
	}
	p.out.paragraph()
	fields = sorted(p, fields, func(a, b *fieldProto) int {
		return cmp.Or(strings.Compare(a.GetExtendee(), b.GetExtendee()), byNumber(a, b))
	})
	for len(fields) > 0 {
		extendee := fields[0].GetExtendee()
		p.out.add("extend ", extendee)
		p.out.block(" {", "}", func() {
			for ; len(fields) > 0 && fields[0].GetExtendee() == extendee; fields = fields[1:] {
				p.field(s, fields[0])
			}
		})
	}
}

func (p printer) extensionRanges(ranges []*descriptorpb.DescriptorProto_ExtensionRange) {
	if p.noExtensions {
		return
	}
	byStart := func(a, b *descriptorpb.DescriptorProto_ExtensionRange) int {
		return cmp.Compare(a.GetStart(), b.GetStart())
	}
	for _, r := range sorted(p, ranges, byStart) {
		p.out.add("extensions ", span(r.GetStart(), r.GetEnd()-1, int32(protowire.MaxValidNumber)))
		p.brackets(p.options(r.Options))
		p.out.extend(";")
	}
}

func span(first, last, largest int32) string {
	switch last {
	case first:
		return fmt.Sprint(first)
	case largest:
		return fmt.Sprint(first, " to max")
	}
	return fmt.Sprint(first, " to ", last)
}

// reserved prints a statement for each range, given by its first and last number, and for each name.
func (p printer) reserved(ranges [][2]int32, largest int32, names []string) {
	var statements []string
	for _, r := range sorted(p, ranges, func(a, b [2]int32) int { return cmp.Compare(a[0], b[0]) }) {
		statements = append(statements, span(r[0], r[1], largest))
	}
	for _, name := range sorted(p, names, strings.Compare) {
		if p.syntax != "editions" {
			name = quote(name)
		}
		statements = append(statements, name)
	}
	p.reservedStatements(statements)
}

func (p printer) reservedStatements(statements []string) {
	for _, statement := range statements {
		p.out.add("reserved ", statement, ";")
	}
}

func (p printer) enum(e *enumProto) {
	p.out.add("enum ", e.GetName())
	p.out.block(" {", "}", func() {
		if p.source != nil {
			p.reservedStatements(reservedIn(p.source.result.EnumNode(e)))
		} else {
			ranges := make([][2]int32, len(e.ReservedRange))
			for i, r := range e.ReservedRange {
				ranges[i] = [2]int32{r.GetStart(), r.GetEnd()}
			}
			p.reserved(ranges, math.MaxInt32, e.ReservedName)
		}
		p.statements(e.Options)
		// An enum that is open or used in a map must start with 0, even if it has negative values.
		rank := func(v *descriptorpb.EnumValueDescriptorProto) int64 {
			if v.GetNumber() == 0 {
				return math.MinInt64
			}
			return int64(v.GetNumber())
		}
		for _, v := range sorted(p, e.Value, func(a, b *descriptorpb.EnumValueDescriptorProto) int {
			return cmp.Or(cmp.Compare(rank(a), rank(b)), strings.Compare(a.GetName(), b.GetName()))
		}) {
			p.out.add(v.GetName(), " = ", strconv.Itoa(int(v.GetNumber())))
			p.brackets(p.options(v.Options))
			p.out.extend(";")
		}
	})
}

func (p printer) service(service *descriptorpb.ServiceDescriptorProto) {
	stream := map[bool]string{true: "stream "}
	p.out.add("service ", service.GetName())
	p.out.block(" {", "}", func() {
		p.statements(service.Options)
		p.out.paragraph()
		for _, m := range service.Method {
			p.out.add("rpc ", m.GetName(), " (", stream[m.GetClientStreaming()], m.GetInputType(), ") returns (",
				stream[m.GetServerStreaming()], m.GetOutputType(), ")")
			if len(p.options(m.Options)) > 0 {
				p.out.block(" {", "}", func() { p.statements(m.Options) })
			}
			p.out.extend(";")
		}
	})
}

func (p printer) options(options optionsMessage) []option {
	if !options.ProtoReflect().IsValid() {
		return nil
	}
	all := interpreted(options)
	if p.normalize {
		return sorted(p, p.written.normalizedOptions(all, options.GetUninterpretedOption()), byOptionName)
	}
	for _, o := range options.GetUninterpretedOption() {
		v := value{text: literalOf(o)}
		if p.source != nil {
			v = p.source.valueOf(p.source.result.OptionNode(o).GetValue())
		}
		all = append(all, option{optionName(o), v})
	}
	if p.noExtensions {
		all = slices.DeleteFunc(all, func(o option) bool {
			return strings.Contains(o.name, "(") && !strings.HasPrefix(strings.TrimLeft(o.name, "(."), "confluent.")
		})
	}
	return all
}

func byOptionName(a, b option) int {
	return strings.Compare(strings.TrimPrefix(a.name, "("), strings.TrimPrefix(b.name, "("))
}

// statements prints options on lines of their own.
func (p printer) statements(options optionsMessage) {
	for _, o := range p.options(options) {
		p.out.add("option ", o.name, " = ")
		p.value(o.value)
		p.out.extend(";")
	}
}

// brackets appends options in square brackets to the current line.
func (p printer) brackets(all []option) {
	switch len(all) {
	case 0:
	case 1:
		p.out.extend(" [" + all[0].name + " = ")
		p.value(all[0].value)
		p.out.extend("]")
	default:
		p.items(" [", "]", all, " = ")
	}
}

// value appends an option's value to the current line.
func (p printer) value(v value) {
	switch v.kind {
	case messageValue:
		p.items("{", "}", v.items, ": ")
	case listValue:
		p.items("[", "]", v.items, "")
	default:
		p.out.extend(v.text)
	}
}

func (p printer) items(opening, closing string, items []option, separator string) {
	p.out.block(opening, closing, func() {
		for i, item := range items {
			if i > 0 {
				p.out.extend(",")
			}
			p.out.add(item.name, separator)
			p.value(item.value)
		}
	})
}
