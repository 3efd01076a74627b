package protobuf

import (
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/kbroker/kbroker/internal/registry/schema/internal/verdict"
)

// Compare adds to the report any reasons why the reader schema cannot read data written with the writer schema.
// Messages are matched by name, and fields by number.
func Compare(reader, writer *Schema, report *verdict.Report) {
	c := comparison{report: report, reader: reader.file, writer: writer.file,
		seen: map[[2]protoreflect.FullName]bool{}}
	r, w := reader.file.Package(), writer.file.Package()
	if r != w {
		report.Add("PACKAGE_CHANGED", fmt.Sprintf("The package of the %s schema is \"%s\", but the package of the %s "+
			"schema is \"%s\"", report.Reader, r, report.Writer, w), "")
	}
	c.messages(reader.file.Messages(), writer.file.Messages())
	for ; len(c.imported) > 0; c.imported = c.imported[1:] {
		c.message(c.imported[0][0], c.imported[0][1])
	}
}

type comparison struct {
	report         *verdict.Report
	reader, writer protoreflect.FileDescriptor
	// imported holds the pairs of imported messages that remain to be compared. Each pair has the type of a reader's field
	// and the type of the corresponding writer's field.
	imported [][2]protoreflect.MessageDescriptor
	seen     map[[2]protoreflect.FullName]bool
}

// localName returns a descriptor's name. The package is omitted if the descriptor is declared in the reader's or the
// writer's file, because the packages of those two files may differ.
func (c *comparison) localName(d protoreflect.Descriptor) string {
	if file := d.ParentFile(); (file == c.reader || file == c.writer) && file.Package() != "" {
		return string(d.FullName()[len(file.Package())+1:])
	}
	return string(d.FullName())
}

// nameInPackage returns a message's name without the package. A type may move to another file or package if its fields
// stay compatible.
func nameInPackage(m protoreflect.MessageDescriptor) string {
	if file := m.ParentFile(); file != nil {
		return strings.TrimPrefix(string(m.FullName()), string(file.Package())+".")
	}
	return string(m.Name()) // a placeholder for an undefined type has no file
}

// fail adds an incompatibility to the report. In its description, %[1]s is the path, %[2]s the reader and %[3]s the
// writer.
func (c *comparison) fail(name string, at protoreflect.Descriptor, description, info string) {
	if c.report.Full() {
		return
	}
	last := ""
	if f, ok := at.(protoreflect.FieldDescriptor); ok {
		at, last = f.Parent(), "/"+strconv.Itoa(int(f.Number()))
	}
	path := "#/" + strings.ReplaceAll(c.localName(at), ".", "/") + last
	c.report.Add(name, fmt.Sprintf(description, path, c.report.Reader, c.report.Writer), info)
}

func (c *comparison) messages(readers, writers protoreflect.MessageDescriptors) {
	for i := range writers.Len() {
		switch w := writers.Get(i); {
		case w.IsMapEntry():
		case readers.ByName(w.Name()) == nil:
			c.fail("MESSAGE_REMOVED", w, "The %[2]s schema is missing the message at path '%[1]s' in the %[3]s schema", "")
		default:
			r := readers.ByName(w.Name())
			c.message(r, w)
			c.messages(r.Messages(), w.Messages())
		}
	}
}

func (c *comparison) message(r, w protoreflect.MessageDescriptor) {
	if !c.report.Spend(1 + r.Fields().Len() + w.Fields().Len()) {
		return
	}
	kept := keptOneofs(r, w)
	for i := range w.Fields().Len() {
		written := w.Fields().Get(i)
		read := r.Fields().ByNumber(written.Number())
		if read == nil && kept[realOneof(written)] {
			c.fail("ONEOF_FIELD_REMOVED", written,
				"The %[2]s schema is missing a oneof field at path '%[1]s' in the %[3]s schema", string(written.Name()))
		}
		if read != nil {
			c.field(read, written)
		} else if written.Cardinality() == protoreflect.Required {
			c.fail("REQUIRED_FIELD_REMOVED", written,
				"The %[2]s schema is missing a required field at path '%[1]s' in the %[3]s schema", string(written.Name()))
		}
	}
	for i := range r.Fields().Len() {
		if read := r.Fields().Get(i); read.Cardinality() == protoreflect.Required &&
			w.Fields().ByNumber(read.Number()) == nil {
			c.fail("REQUIRED_FIELD_ADDED", read,
				"A required field at path '%[1]s' in the %[2]s schema is missing in the %[3]s schema", string(read.Name()))
		}
	}
	for i := range r.Oneofs().Len() {
		c.oneof(r.Oneofs().Get(i), w)
	}
}

// realOneof returns a field's oneof, ignoring the synthetic oneofs of proto3's "optional".
func realOneof(f protoreflect.FieldDescriptor) protoreflect.OneofDescriptor {
	if oneof := f.ContainingOneof(); oneof != nil && !oneof.IsSynthetic() {
		return oneof
	}
	return nil
}

// keptOneofs returns the writer's oneofs of which the reader has the name or a field number. The reader would take such
// a oneof for unset if it holds a field that the reader lacks. Any other oneof is skipped like an unknown field.
func keptOneofs(r, w protoreflect.MessageDescriptor) map[protoreflect.OneofDescriptor]bool {
	kept := map[protoreflect.OneofDescriptor]bool{}
	for i := range w.Fields().Len() {
		written := w.Fields().Get(i)
		oneof := realOneof(written)
		if oneof == nil {
			continue
		}
		namesake := r.Oneofs().ByName(oneof.Name())
		hasName := namesake != nil && !namesake.IsSynthetic()
		if hasName || r.Fields().ByNumber(written.Number()) != nil {
			kept[oneof] = true
		}
	}
	return kept
}

// oneof reports an incompatibility if the writer could set two of the oneof's fields at the same time, since the reader
// would lose one of the values.
func (c *comparison) oneof(r protoreflect.OneofDescriptor, w protoreflect.MessageDescriptor) {
	// Count how many of the oneof's fields the writer could set at the same time: each field that the writer has outside a
	// oneof counts once, and so does each of the writer's oneofs.
	origins, fromOneof := map[protoreflect.Descriptor]bool{}, false
	for i := range r.Fields().Len() {
		switch written := w.Fields().ByNumber(r.Fields().Get(i).Number()); {
		case written == nil:
		case realOneof(written) != nil:
			origins[realOneof(written)], fromOneof = true, true
		default:
			origins[written] = true
		}
	}
	switch {
	case len(origins) < 2:
	case fromOneof:
		c.fail("FIELD_MOVED_TO_EXISTING_ONEOF", r,
			"The oneof at path '%[1]s' in the %[2]s schema has a field that is outside that oneof in the %[3]s schema", "")
	default:
		c.fail("MULTIPLE_FIELDS_MOVED_TO_ONEOF", r,
			"Multiple fields in the oneof at path '%[1]s' in the %[2]s schema are outside that oneof in the %[3]s schema", "")
	}
}

// wireFamily returns the same kind for all field kinds that are wire-compatible with each other, such as int32 and
// int64.
func wireFamily(k protoreflect.Kind) protoreflect.Kind {
	switch k {
	case protoreflect.Int32Kind, protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.BoolKind,
		protoreflect.EnumKind:
		return protoreflect.Int64Kind
	case protoreflect.Sint32Kind:
		return protoreflect.Sint64Kind
	case protoreflect.Sfixed32Kind:
		return protoreflect.Fixed32Kind
	case protoreflect.Sfixed64Kind:
		return protoreflect.Fixed64Kind
	case protoreflect.StringKind:
		return protoreflect.BytesKind
	}
	return k
}

func typeName(f protoreflect.FieldDescriptor) string {
	switch {
	case f.IsMap():
		return "map<" + typeName(f.MapKey()) + ", " + typeName(f.MapValue()) + ">"
	case f.Message() != nil:
		return string(f.Message().FullName())
	}
	return f.Kind().String()
}

func hasLabel(f protoreflect.FieldDescriptor) bool {
	return f.Cardinality() != protoreflect.Optional || f.HasOptionalKeyword()
}

func (c *comparison) field(r, w protoreflect.FieldDescriptor) {
	name := c.typeChange(r, w)
	if name == "" && r.IsMap() {
		if name = c.typeChange(r.MapKey(), w.MapKey()); name == "" {
			name = c.typeChange(r.MapValue(), w.MapValue())
		}
	}
	if name != "" {
		c.fail(name, w, "The type of the field at path '%[1]s' in the %[2]s schema does not match its type in the "+
			"%[3]s schema", fmt.Sprintf("reader type: %s, writer type: %s", typeName(r), typeName(w)))
	}
	isNumber := r.Message() == nil && wireFamily(r.Kind()) != protoreflect.BytesKind
	if name == "" && isNumber && hasLabel(r) && hasLabel(w) && r.Cardinality() != w.Cardinality() {
		c.fail("FIELD_NUMERIC_LABEL_CHANGED", w, "The label of the numeric field at path '%[1]s' in the %[2]s schema "+
			"does not match its label in the %[3]s schema",
			fmt.Sprintf("reader label: %s, writer label: %s", r.Cardinality(), w.Cardinality()))
	}
}

// typeChange returns the error type that describes why r's type cannot read w's, or "" if it can. It does not compare
// the entries of maps.
func (c *comparison) typeChange(r, w protoreflect.FieldDescriptor) string {
	rm, wm := r.Message(), w.Message()
	var names [2]protoreflect.FullName
	if rm != nil && wm != nil {
		names = [2]protoreflect.FullName{rm.FullName(), wm.FullName()}
	}
	switch {
	case rm == nil && wm == nil:
		if wireFamily(r.Kind()) != wireFamily(w.Kind()) {
			return "FIELD_SCALAR_KIND_CHANGED"
		}
	case r.Kind() != w.Kind() || r.IsMap() != w.IsMap():
		return "FIELD_KIND_CHANGED"
	case r.IsMap():
	case rm.ParentFile() == c.reader && wm.ParentFile() == c.writer:
		if c.localName(rm) != c.localName(wm) {
			return "FIELD_NAMED_TYPE_CHANGED"
		}
	case rm.FullName() != wm.FullName() && nameInPackage(rm) != nameInPackage(wm):
		return "FIELD_NAMED_TYPE_CHANGED"
	case rm != wm && !c.seen[names]:
		c.seen[names] = true
		c.imported = append(c.imported, [2]protoreflect.MessageDescriptor{rm, wm})
	}
	return ""
}
