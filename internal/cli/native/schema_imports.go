package native

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/kbroker/kbroker/internal/registry/catalog"
	"github.com/kbroker/kbroker/internal/registry/client"
	"github.com/kbroker/kbroker/internal/registry/protofiles"
	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/registry/schema/protobuf"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

// newSchema is a schema for a subject, with the imports that --proto-path has found.
type newSchema struct {
	registry *client.Client
	subject  string
	// given has only the explicit references.
	given client.Definition
	// file is compiled with --proto-path. Otherwise it has no imports.
	file *protofiles.File
	// versions holds the versions of the imports that are registered.
	versions map[*protofiles.File]int
}

// readNewSchema reads a schema with its imports. It fails if any of the imports is invalid, or is incompatible with its
// subject. It registers nothing.
func (s *Session) readNewSchema(ctx context.Context, registry *client.Client, subject, path string, f schemaFile) (
	*newSchema, error) {
	d, err := s.definition(ctx, registry, path, f)
	n := &newSchema{registry, subject, d, new(protofiles.File), map[*protofiles.File]int{}}
	if err != nil || len(f.protoPath) == 0 {
		return n, err
	}
	if err := n.compile(ctx, path, f.protoPath); err != nil {
		return nil, err
	}

	for _, imported := range n.file.AllImports() {
		if d, isComplete := n.definitionOf(imported); isComplete {
			v, err := registry.Lookup(ctx, n.subjectOf(imported), d)
			if err == nil {
				n.versions[imported] = v.Version
				continue
			}
			if !errors.Is(err, serde.ErrNotFound) {
				return nil, fmt.Errorf("%s: %w", imported.Path, err)
			}
		}
		if err := s.requireCompatible(ctx, n, imported); err != nil {
			return nil, fmt.Errorf("%s: %w", imported.Path, err)
		}
	}
	return n, nil
}

func (n *newSchema) compile(ctx context.Context, path string, protoPath []string) error {
	if n.given.Type != schema.Protobuf {
		return fmt.Errorf("--proto-path requires a Protobuf schema, but %s is %s", path, n.given.Type.Language())
	}
	dirs, err := protoDirs(protoPath)
	if err != nil {
		return err
	}
	explicit, err := n.registry.ParseReferences(ctx, n.subject, n.given.References)
	if err != nil {
		return err
	}
	loader := protofiles.Loader{Dirs: dirs, Read: readImport, Given: namesOf(n.given.References)}
	if n.file, err = loader.Load(path, n.given.Text); err != nil {
		return err
	}
	return n.file.Compile(explicit, protoPathFlag)
}

func namesOf(references []client.Reference) (names []string) {
	for _, r := range references {
		names = append(names, r.Name)
	}
	return names
}

// subjectOf returns the subject of the file or of one of its imports.
func (n *newSchema) subjectOf(f *protofiles.File) string {
	if f == n.file {
		return n.subject
	}
	registryContext, _ := catalog.Split(n.subject)
	return catalog.Qualify(registryContext, f.Name)
}

// definitionOf returns the file or one of its imports for a request. isComplete is false while any of its imports isn't
// registered.
func (n *newSchema) definitionOf(f *protofiles.File) (d client.Definition, isComplete bool) {
	d = n.given
	d.References = slices.Clone(d.References)
	if f != n.file {
		isUnused := func(r client.Reference) bool { return !slices.Contains(f.Given, r.Name) }
		d = client.Definition{Type: schema.Protobuf, Text: f.Text, References: slices.DeleteFunc(d.References, isUnused)}
	}
	for _, imported := range f.Imports {
		version, isRegistered := n.versions[imported]
		if !isRegistered {
			return d, false
		}
		// A subject without a context is in that of the schema that refers to it.
		d.References = append(d.References, client.Reference{Name: imported.Name, Subject: imported.Name, Version: version})
	}
	return d, true
}

// requireCompatible returns an error unless the subject of the file, or of one of its imports, would accept it.
func (s *Session) requireCompatible(ctx context.Context, n *newSchema, f *protofiles.File) (err error) {
	var verdict client.CompatibilityResult
	d, isComplete := n.definitionOf(f)
	if isComplete {
		verdict, err = n.registry.Check(ctx, n.subjectOf(f), d)
	} else {
		verdict, err = n.registry.CheckParsed(ctx, n.subjectOf(f), f.Schema)
	}
	if err != nil || verdict.Compatible {
		return explainImports(err, d)
	}

	err = s.incompatible(ctx, n.registry, n.subjectOf(f), verdict)
	if isComplete && d.Type == schema.Protobuf {
		// A registry also reports an invalid schema as incompatible.
		if _, invalid := n.registry.Parse(ctx, n.subjectOf(f), d); errors.Is(invalid, protobuf.ErrMissingImport) {
			return explainImports(invalid, d)
		}
	}
	return err
}

// registerImports registers the imports that their subjects don't have, unless the schema itself would be rejected.
func (s *Session) registerImports(ctx context.Context, n *newSchema,
	register func(context.Context, string, client.Definition) (client.Version, error)) error {
	if _, isComplete := n.definitionOf(n.file); isComplete {
		return nil
	}
	if err := s.requireCompatible(ctx, n, n.file); err != nil {
		return err
	}
	for _, imported := range n.file.AllImports() {
		if _, isRegistered := n.versions[imported]; isRegistered {
			continue
		}
		d, _ := n.definitionOf(imported)
		v, err := register(ctx, n.subjectOf(imported), d)
		if err != nil {
			return fmt.Errorf("%s: %w", imported.Path, err)
		}
		n.versions[imported] = v.Version
		s.printRegistered(n.subjectOf(imported), d.Type, v)
	}
	return nil
}

// explainImports adds advice to the error for an invalid Protobuf schema that has imports without references.
func explainImports(err error, d client.Definition) error {
	rejection, isRejection := errors.AsType[*client.Error](err)
	isRejectedAsInvalid := isRejection && rejection.Status == http.StatusUnprocessableEntity
	if !isRejectedAsInvalid && !errors.Is(err, protobuf.ErrMissingImport) {
		return err
	}
	return protofiles.ExplainImports(err, d.Text, namesOf(d.References), protoPathFlag)
}
