// Package protofiles finds the imports of a .proto file in directories, as protoc does, and compiles them. It skips the
// imports that every registry has built in. An import that isn't found is an error only if the file needs its types.
package protofiles

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/registry/schema/protobuf"
)

// maxListedImports is the maximum number of missing imports that an error lists.
const maxListedImports = 10

// File is a .proto file with its imports.
type File struct {
	// Name is the path by which other files import it. It is empty for the file that was passed to Load.
	Name string
	// Path is where the file was read from.
	Path string
	Text string
	// Imports holds the direct imports that were found, and Given the names of those that are in Loader.Given.
	Imports []*File
	Given   []string
	// Unsupported is the error of a direct or indirect import that Loader.SkipsEditions has skipped, or nil.
	Unsupported error
	// Schema is set by Compile.
	Schema *schema.Schema
}

// Loader loads files. It reads each import once, so files that it has loaded share their imports.
type Loader struct {
	// Dirs are searched in order.
	Dirs []string
	// Read reads a file that exists.
	Read func(path string) (string, error)
	// Given names the imports that the caller supplies. They aren't sought.
	Given []string
	// Described holds the files of descriptor sets by their names. They take precedence over Dirs.
	Described map[string]string
	// SkipsEditions treats an import with an unsupported edition like one that isn't found.
	SkipsEditions bool

	// loaded holds the imports by their names. The value is nil while a file's own imports are being loaded.
	loaded map[string]*File
}

// CheckDir returns an error unless path is a directory.
func CheckDir(path string) error {
	info, err := os.Stat(path)
	if err == nil && !info.IsDir() {
		return fmt.Errorf("%s is not a directory", path)
	}
	return err
}

// Load loads the direct and indirect imports of a file that the caller has read.
func (l *Loader) Load(path, content string) (*File, error) {
	f := &File{Path: path, Text: content}
	names, err := protobuf.Imports(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	for _, name := range names {
		if slices.Contains(l.Given, name) {
			f.Given = append(f.Given, name)
			continue
		}
		imported, err := l.Import(name, path)
		if l.SkipsEditions && IsUnsupported(err) {
			f.Unsupported = cmp.Or(f.Unsupported, err)
			continue
		}
		if err != nil {
			return nil, err
		}
		if imported != nil {
			f.Imports = append(f.Imports, imported)
			f.Unsupported = cmp.Or(f.Unsupported, imported.Unsupported)
		}
	}
	return f, nil
}

// IsUnsupported reports whether an error is due to the edition of a file.
func IsUnsupported(err error) bool {
	_, ok := errors.AsType[*protobuf.EditionError](err)
	return ok
}

// Import loads a file by its name, for the file at the path importer. It returns nil if there is none.
func (l *Loader) Import(name, importer string) (f *File, err error) {
	f, isKnown := l.loaded[name]
	switch {
	case isKnown && f == nil:
		return nil, fmt.Errorf("%s: the import %q is part of a cycle", importer, name)
	case isKnown:
		return f, nil
	case len(l.loaded) >= schema.MaxReferences+len(l.Described):
		return nil, fmt.Errorf("%s: %w: it imports more than %d files", importer, schema.ErrTooLarge, schema.MaxReferences)
	}

	path := name
	content, isDescribed := l.Described[name]
	if !isDescribed {
		if path = Find(l.Dirs, name, importer); path == "" {
			return nil, nil
		}
		if content, err = l.Read(path); err != nil {
			return nil, err
		}
	}

	if l.loaded == nil {
		l.loaded = map[string]*File{}
	}
	l.loaded[name] = nil
	if f, err = l.Load(path, content); err != nil {
		delete(l.loaded, name)
		return nil, err
	}
	f.Name, l.loaded[name] = name, f
	return f, nil
}

// Find returns the path of the first file in dirs that has a name, or "". It skips the file at the path importer,
// because v1/common.proto may import another common.proto.
func Find(dirs []string, name, importer string) string {
	if !filepath.IsLocal(name) {
		return ""
	}
	self, _ := os.Stat(importer) // standard input and the files of a descriptor set have no path
	for _, dir := range dirs {
		path := filepath.Join(dir, name)
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() && !os.SameFile(info, self) {
			return path
		}
	}
	return ""
}

// AllImports returns the direct and indirect imports, each after those that it imports.
func (f *File) AllImports() (all []*File) {
	seen := map[*File]bool{}
	var visit func(*File)
	visit = func(importer *File) {
		for _, imported := range importer.Imports {
			if !seen[imported] {
				seen[imported] = true
				visit(imported)
				all = append(all, imported)
			}
		}
	}
	visit(f)
	return all
}

// Compile sets the Schema of the file and of all its imports. given has the schemas of Loader.Given. option is what
// sets Loader.Dirs, for errors.
func (f *File) Compile(given []schema.Reference, option string) (err error) {
	if f.Schema != nil {
		return nil
	}
	isUnused := func(r schema.Reference) bool { return !slices.Contains(f.Given, r.Name) }
	refs := slices.DeleteFunc(slices.Clone(given), isUnused)
	found := slices.Clone(f.Given)
	for _, imported := range f.Imports {
		if err := imported.Compile(given, option); err != nil {
			return err
		}
		refs = append(refs, schema.Reference{Name: imported.Name, Schema: imported.Schema})
		found = append(found, imported.Name)
	}

	f.Schema, err = schema.Parse(schema.Protobuf, f.Text, refs)
	if err != nil && f.Unsupported != nil {
		err = fmt.Errorf("%w. It imports %w", err, f.Unsupported)
	} else if errors.Is(err, protobuf.ErrMissingImport) {
		err = ExplainImports(err, f.Text, found, option)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", f.Path, err)
	}
	return nil
}

// ExplainImports adds advice to the error for an invalid schema, if it has imports besides those that were found.
func ExplainImports(err error, content string, found []string, option string) error {
	names, _ := protobuf.Imports(content) // a schema with a syntax error, or of another type, needs no advice
	missing := slices.DeleteFunc(names, func(name string) bool { return slices.Contains(found, name) })
	if len(missing) == 0 {
		return err
	}
	return fmt.Errorf("%w. Set %s to the directory that contains %s", err, option, text.Some(missing, maxListedImports))
}
