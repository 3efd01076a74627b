package setup

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/registry/catalog"
	"github.com/kbroker/kbroker/internal/registry/protofiles"
	"github.com/kbroker/kbroker/internal/registry/schema"
)

// subjectVersion is an entry of schemas, or a file that an entry imports.
type subjectVersion struct {
	subject string
	// content has only the explicit references.
	content catalog.Content
	// referenced maps the position of a reference without a version to the index in File.schemas of its subject's
	// previous schema, if the file has one.
	referenced map[int]int
	imports    []protoImport
	source     *node
	// path is the file of an import, and otherwise empty.
	path string
	// importErr is why the imports couldn't be loaded. It counts as a rejection by the registry.
	importErr error
}

func (s subjectVersion) isEntry() bool { return s.path == "" }

// protoImport is an import that was found in a protoPath.
type protoImport struct {
	name string
	// index is its position in File.schemas.
	index int
}

// importer adds imports to File.schemas, each once.
type importer struct {
	loader  protofiles.Loader
	indexes map[*protofiles.File]int
}

func (f *File) addSchema(n *node) error {
	given, err := decode[struct {
		Subject    string              `json:"subject"`
		Schema     json.RawMessage     `json:"schema"`
		Type       string              `json:"schemaType"`
		References []catalog.Reference `json:"references"`
		ProtoPath  []string            `json:"protoPath"`
	}](n, "subject", "schema")
	if err != nil {
		return err
	}
	schemaText, err := f.schemaTextOf(n.field("schema"))
	if err != nil {
		return err
	}
	s := subjectVersion{subject: catalog.Qualify(catalog.DefaultContext, given.Subject),
		content: catalog.DetectContent(schemaText), source: n.field("schema")}
	s.content.Type = cmp.Or(schema.Type(strings.ToUpper(given.Type)), s.content.Type)
	for _, r := range given.References {
		r.Version = cmp.Or(r.Version, catalog.Latest)
		s.content.References = append(s.content.References, r)
	}

	if len(given.ProtoPath) > 0 {
		if err := f.addImports(&s, n.field("protoPath"), given.ProtoPath); err != nil {
			return err
		}
	}
	if f.appendSchema(s); len(f.schemas) > maxSchemas {
		return n.errorf("the file has more than %d schemas", maxSchemas)
	}
	return nil
}

// appendSchema adds an entry or an import to f.schemas.
func (f *File) appendSchema(s subjectVersion) {
	context, _ := catalog.Split(s.subject)
	s.referenced = map[int]int{}
	for i, r := range s.content.References {
		previous, isKnown := f.lastSchemas[catalog.Qualify(context, r.Subject)]
		if isKnown && r.Version == catalog.Latest {
			s.referenced[i] = previous
		}
	}

	if previous, isKnown := f.lastSchemas[s.subject]; !isKnown || s.isEntry() || !f.schemas[previous].isEntry() {
		f.lastSchemas[s.subject] = len(f.schemas)
	}
	f.schemas = append(f.schemas, s)
}

// schemaTextOf returns a schema that is given as a structure, as text, or as the name of a file.
func (f *File) schemaTextOf(n *node) (string, error) {
	if !n.isString() {
		return string(n.json()), nil
	}
	// Every schema has one of these characters.
	if inline, err := rest.Text(n.text); err == nil && bytes.ContainsAny(inline, `{";`) {
		return string(inline), nil
	}
	_, content, err := f.readNamedFile(n)
	return content, err
}

// addImports adds a schema's direct and indirect imports to f.schemas.
func (f *File) addImports(s *subjectVersion, protoPath *node, names []string) error {
	if s.content.Type != schema.Protobuf {
		return protoPath.errorf("requires a Protobuf schema, but the schema's type is %s", s.content.Type)
	}
	var dirs []string
	for _, name := range names {
		if err := protofiles.CheckDir(protoPath.pathOf(name)); err != nil {
			return protoPath.errorf("%w", err)
		}
		dirs = append(dirs, protoPath.pathOf(name))
	}

	context, _ := catalog.Split(s.subject)
	key := fmt.Sprintf("%q %q %#v", context, dirs, s.content.References)
	if f.importers[key] == nil {
		f.importers[key] = &importer{indexes: map[*protofiles.File]int{},
			loader: protofiles.Loader{Dirs: dirs, Read: f.readCounted, Given: namesOf(s.content.References)}}
	}
	im := f.importers[key]
	file, err := im.loader.Load("the schema", s.content.Text)
	if err != nil {
		s.importErr = err
		return nil
	}

	for _, imported := range file.AllImports() {
		if _, isAdded := im.indexes[imported]; isAdded {
			continue
		}
		isUnused := func(r catalog.Reference) bool { return !slices.Contains(imported.Given, r.Name) }
		content := catalog.Content{Type: schema.Protobuf, Text: imported.Text,
			References: slices.DeleteFunc(slices.Clone(s.content.References), isUnused)}
		im.indexes[imported] = len(f.schemas)
		f.appendSchema(subjectVersion{subject: catalog.Qualify(context, imported.Name), content: content,
			imports: im.importsOf(imported), source: s.source, path: imported.Path})
	}
	s.imports = im.importsOf(file)
	return nil
}

func (im *importer) importsOf(file *protofiles.File) (imports []protoImport) {
	for _, imported := range file.Imports {
		imports = append(imports, protoImport{imported.Name, im.indexes[imported]})
	}
	return imports
}

func namesOf(references []catalog.Reference) (names []string) {
	for _, r := range references {
		names = append(names, r.Name)
	}
	return names
}
