package protobuf

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// MessageSet holds the messages of some files and of their imports. The zero value is empty.
type MessageSet struct {
	// files holds the files that were added.
	files []protoreflect.FileDescriptor
}

// Add adds a file. Each must have a different path.
func (m *MessageSet) Add(path string, s *Schema) error {
	file, err := s.fileNamed(path)
	if err == nil {
		m.files = append(m.files, file)
	}
	return err
}

// withImports returns the files that were added, followed by their direct and indirect imports.
func (m *MessageSet) withImports() []protoreflect.FileDescriptor {
	all, seen := slices.Clone(m.files), map[protoreflect.FileDescriptor]bool{}
	for next := 0; next < len(all); next++ {
		imports := all[next].Imports()
		for i := range imports.Len() {
			if file := imports.Get(i).FileDescriptor; !seen[file] {
				all, seen[file] = append(all, file), true
			}
		}
	}
	return all
}

// String lists the messages, except for the built-in ones.
func (m *MessageSet) String() string {
	files := slices.DeleteFunc(m.withImports(), func(f protoreflect.FileDescriptor) bool { return isBuiltIn(f.Path()) })
	if all := distinctMessages(files); len(all) > 0 {
		return listMessages(all)
	}
	return "none"
}

// Find returns the message whose full name is name, or ends with it. If several do, a message of the added files takes
// precedence over an imported one, and a message that has this name in its package over a nested one.
func (m *MessageSet) Find(name string) (Message, error) {
	name = strings.TrimPrefix(name, ".")
	isFull := func(d protoreflect.MessageDescriptor) bool { return string(d.FullName()) == name }
	isInPackage := func(d protoreflect.MessageDescriptor) bool {
		return string(d.FullName()) == string(d.ParentFile().Package())+"."+name
	}
	isSuffix := func(d protoreflect.MessageDescriptor) bool { return strings.HasSuffix(string(d.FullName()), "."+name) }

	own, all := distinctMessages(m.files), distinctMessages(m.withImports())
	for _, search := range []struct {
		among   []protoreflect.MessageDescriptor
		matches func(protoreflect.MessageDescriptor) bool
	}{{all, isFull}, {own, isInPackage}, {own, isSuffix}, {all, isInPackage}, {all, isSuffix}} {
		found := slices.DeleteFunc(slices.Clone(search.among), func(d protoreflect.MessageDescriptor) bool {
			return !search.matches(d)
		})
		if len(found) > 1 {
			return Message{}, fmt.Errorf("%.200q can mean several messages: %s", name, listMessages(found))
		}
		if len(found) == 1 {
			// Name conflicts are ignored, because a file that was added may also be an import.
			files, _ := register(slices.Concat(m.files, wellKnownFiles()))
			return Message{found[0], dynamicpb.NewTypes(files), new(layouts)}, nil
		}
	}
	return Message{}, fmt.Errorf("there is no message %.200q. The messages are: %s", name, m)
}

// distinctMessages returns the messages of files. A file that was compiled several times contributes them once.
func distinctMessages(files []protoreflect.FileDescriptor) (all []protoreflect.MessageDescriptor) {
	first := map[protoreflect.FullName]protoreflect.MessageDescriptor{}
	for _, file := range files {
		for _, d := range messagesIn(file.Messages()) {
			if other := first[d.FullName()]; other == nil || !haveSameFields(d.Fields(), other.Fields()) {
				all, first[d.FullName()] = append(all, d), d
			}
		}
	}
	return all
}

func haveSameFields(a, b protoreflect.FieldDescriptors) bool {
	for i := range a.Len() {
		f := a.Get(i)
		if other := b.ByNumber(f.Number()); other == nil || other.Name() != f.Name() || other.Kind() != f.Kind() {
			return false
		}
	}
	return a.Len() == b.Len()
}
