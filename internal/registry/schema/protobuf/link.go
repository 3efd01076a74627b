package protobuf

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/runtime/protoimpl"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// maxNamesKept is the maximum number of import paths for which a schema caches its file descriptor.
const maxNamesKept = 4

// ErrMissingImport is wrapped in the error for a schema that has both an undefined name and an unknown import.
var ErrMissingImport = errors.New("neither among the schema's references nor built in")

// importer finds the files that a schema imports.
type importer struct {
	given map[string]*Schema
	// strict is false for schemas that a registry has already accepted.
	strict bool
}

// link fully qualifies the type names in file, and builds the descriptors that the Protobuf runtime needs. The returned
// Schema retains file.
func link(file *descriptorpb.FileDescriptorProto, from importer) (*Schema, error) {
	if err := checkSize(file); err != nil {
		return nil, err
	}
	s := &Schema{resolved: file}
	imports, err := s.findImports(from)
	if err != nil {
		return nil, err
	}
	s.outside.types, err = resolveNames(file, imports, from.strict)
	missing := slices.IndexFunc(s.imports, func(path string) bool { return s.outside.files[path] == nil })
	if err != nil && missing >= 0 {
		return nil, fmt.Errorf("%w; the import %.200q is %w", err, s.imports[missing], ErrMissingImport)
	}
	if err != nil {
		return nil, err
	}
	file.Name = proto.String(ownPath)
	if s.file, err = s.build(ownPath); err != nil {
		return nil, err
	}
	if err := checkUses(s.file); err != nil {
		return nil, err
	}
	s.types = sync.OnceValue(func() *dynamicpb.Types {
		// Ignore name conflicts: they only hide a file from type lookups.
		files, _ := register(slices.Concat([]protoreflect.FileDescriptor{s.file}, imports, wellKnownFiles()))
		return dynamicpb.NewTypes(files)
	})
	return s, nil
}

// findImports resolves the imports, and removes duplicate and missing ones from the descriptor.
func (s *Schema) findImports(from importer) (imports []protoreflect.FileDescriptor, err error) {
	file := s.resolved
	paths, public := file.Dependency, indexSet(file.PublicDependency)
	file.Dependency, file.PublicDependency, file.WeakDependency = nil, nil, nil
	s.outside.files = map[string]protoreflect.FileDescriptor{}
	seen := map[string]bool{}
	for i, path := range paths {
		if seen[path] {
			continue
		}
		if public[i] {
			s.publicImports = append(s.publicImports, int32(len(s.imports)))
		}
		s.imports, seen[path] = append(s.imports, path), true
		imported, err := from.find(path)
		if err != nil {
			return nil, fmt.Errorf("import %.200q: %w", path, err)
		}
		if imported == nil {
			continue
		}
		if public[i] {
			file.PublicDependency = append(file.PublicDependency, int32(len(imports)))
		}
		file.Dependency, imports, s.outside.files[path] = append(file.Dependency, path), append(imports, imported), imported
	}
	return imports, nil
}

// withAllImports returns a shallow copy of the resolved descriptor for printing, with the missing imports put back.
func (s *Schema) withAllImports() *descriptorpb.FileDescriptorProto {
	r := s.resolved
	return &descriptorpb.FileDescriptorProto{Package: r.Package, Syntax: r.Syntax, Edition: r.Edition,
		Dependency: s.imports, PublicDependency: s.publicImports, Options: r.Options, MessageType: r.MessageType,
		EnumType: r.EnumType, Extension: r.Extension, Service: r.Service}
}

func indexSet(indexes []int32) map[int]bool {
	set := make(map[int]bool, len(indexes))
	for _, i := range indexes {
		set[int(i)] = true
	}
	return set
}

// find returns the file with the given import path, or nil if there is none.
func (from importer) find(path string) (protoreflect.FileDescriptor, error) {
	if given := from.given[path]; given != nil {
		return given.fileNamed(path)
	}
	return builtIn(path)
}

// fileNamed returns the schema's file descriptor, with path as its file name. path is the name by which another schema
// imports this one.
func (s *Schema) fileNamed(path string) (protoreflect.FileDescriptor, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if file := s.named[path]; file != nil {
		return file, nil
	}
	file, err := s.build(path)
	if err == nil && len(s.named) < maxNamesKept {
		if s.named == nil {
			s.named = map[string]protoreflect.FileDescriptor{}
		}
		s.named[path] = file
	}
	return file, err
}

// externalDeclarations holds the declarations that a file uses from other files, in the form that the Protobuf runtime
// needs.
type externalDeclarations struct {
	files map[string]protoreflect.FileDescriptor
	types map[protoreflect.FullName]protoreflect.Descriptor
}

func (o externalDeclarations) FindFileByPath(path string) (protoreflect.FileDescriptor, error) {
	return o.files[path], nil
}

func (o externalDeclarations) FindDescriptorByName(name protoreflect.FullName) (protoreflect.Descriptor, error) {
	return o.types[name], nil
}

func (externalDeclarations) RegisterFile(protoreflect.FileDescriptor) error { return nil }

// build creates descriptors as generated code does. The runtime validates nothing, and panics on a value that it cannot
// read; build returns such a panic as an error.
func (s *Schema) build(path string) (_ protoreflect.FileDescriptor, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("a default value or an edition feature is invalid: %w", wrapLibraryError(fmt.Errorf("%v", cause)))
		}
	}()
	r := s.resolved
	raw, err := proto.MarshalOptions{AllowPartial: true}.Marshal(&descriptorpb.FileDescriptorProto{Name: &path,
		Package: r.Package, Syntax: r.Syntax, Edition: r.Edition, Dependency: r.Dependency,
		PublicDependency: r.PublicDependency, Options: r.Options, MessageType: r.MessageType, EnumType: r.EnumType,
		Extension: r.Extension})
	if err != nil {
		return nil, wrapLibraryError(err)
	}
	file := protoimpl.DescBuilder{RawDescriptor: raw, FileRegistry: s.outside}.Build().File
	file.Imports() // force the initialization that the runtime defers until first use
	return file, nil
}

// register returns a registry of the root files and all their imports, and the first name conflict among them. If two
// files have the same path, the more directly imported one is used.
func register(roots []protoreflect.FileDescriptor) (files *protoregistry.Files, clash error) {
	files = new(protoregistry.Files)
	queue, seen := slices.Clone(roots), map[string]bool{}
	for ; len(queue) > 0; queue = queue[1:] {
		file := queue[0]
		if seen[file.Path()] {
			continue
		}
		seen[file.Path()] = true
		if err := files.RegisterFile(file); err != nil && clash == nil {
			clash = wrapLibraryError(err)
		}
		for i := range file.Imports().Len() {
			if next := file.Imports().Get(i); !seen[next.Path()] {
				queue = append(queue, next.FileDescriptor)
			}
		}
	}
	return files, clash
}
