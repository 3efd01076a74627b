package protobuf

import (
	"cmp"
	"encoding/base64"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
)

func isBuiltIn(path string) bool {
	return path == "google/protobuf/descriptor.proto" || builtInText(path) != ""
}

// Imports returns the distinct paths that a schema imports, in either form that Parse takes. It omits built-in files.
func Imports(text string) (paths []string, err error) {
	defer recoverAsError(&err)
	file, err := unlinked(text)
	seen := map[string]bool{}
	for _, path := range file.GetDependency() {
		if !seen[path] && !isBuiltIn(path) {
			paths = append(paths, path)
		}
		seen[path] = true
	}
	return paths, cmp.Or(err, checkEdition(file))
}

// unlinked returns a schema's descriptor, with its type names as they were written.
func unlinked(text string) (*descriptorpb.FileDescriptorProto, error) {
	if descriptor, ok := decodeBase64(text); ok {
		return unmarshalFile(descriptor)
	}
	src, err := parseSource(text, true)
	if err != nil {
		return nil, err
	}
	return src.file, nil
}

// SplitDescriptorSet returns the files of a serialized FileDescriptorSet by their paths, in a form that Parse takes. It
// omits built-in files. ok is false if data is something else.
func SplitDescriptorSet(data []byte) (files map[string]string, ok bool) {
	var set descriptorpb.FileDescriptorSet
	isUnnamed := func(f *descriptorpb.FileDescriptorProto) bool { return f.GetName() == "" }
	if descriptorFormat().Unmarshal(data, &set) != nil || len(set.File) == 0 || slices.ContainsFunc(set.File, isUnnamed) {
		return nil, false
	}
	files = map[string]string{}
	for _, file := range set.File {
		file.SourceCodeInfo = nil
		descriptor, _ := proto.Marshal(file) // what was decoded can be encoded
		if !isBuiltIn(file.GetName()) {
			files[file.GetName()] = base64.StdEncoding.EncodeToString(descriptor)
		}
	}
	return files, true
}
