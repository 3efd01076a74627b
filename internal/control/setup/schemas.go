package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/registry"
	"github.com/kbroker/kbroker/internal/registry/catalog"
	"github.com/kbroker/kbroker/internal/registry/protofiles"
	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

const (
	// rejectedSchemaMessage is the log message for an edited schema that the registry has rejected.
	rejectedSchemaMessage = "the registry rejected a schema of the setup file, so its subject is unchanged; " + resetAdvice
	// postponedTopicMessage is the log message for a topic whose records can't be encoded without such a schema.
	postponedTopicMessage = "not creating a topic of the setup file, whose records need a rejected schema; " + resetAdvice
	resetAdvice           = "correct it and restart. If it is valid, POST /v1/reset applies it, but erases all data"
	// laterVersionFormat takes a subject, its latest version, and the version of the file's last schema for it.
	laterVersionFormat = "subject %s has version %d, which is later than the file's version %d; if you have undone " +
		"an edit, delete the later versions with the registry's DELETE /subjects/SUBJECT/versions/VERSION"
)

// schemaPlan is what one call of Apply knows about the file's schemas.
type schemaPlan struct {
	all   []subjectVersion
	memos []*schema.Memo
	// versions holds each schema's version in its subject, or 0 if the subject doesn't have it.
	versions []int32
	// missing holds the indexes of the schemas to register.
	missing []int
	// last is File.lastSchemas.
	last map[string]int
	// existed has the subjects that the registry had before, and rejected those whose new schema it has rejected.
	existed, rejected map[string]bool
}

// changer is the registry, or a preview of it.
type changer interface {
	Change(context.Context, catalog.Change, registry.Permissions) (catalog.Outcome, error)
}

// planSchemas returns the plan, and a copy of the registry that has the missing schemas.
//
// A subject gets a new version if its latest version is the file's previous entry for it. In the production profile
// that is all, so the file never supersedes someone else's schema. In the dev profile, where the file is edited in
// place, a subject also gets its last entry, with that entry's imports.
func (t Target) planSchemas(ctx context.Context, f *File) (*schemaPlan, *registry.Registry, error) {
	all := f.schemas
	p := &schemaPlan{all: all, memos: f.cache.memosOf(all), versions: make([]int32, len(all)), last: f.lastSchemas,
		existed: map[string]bool{}, rejected: map[string]bool{}}
	if len(all) == 0 {
		return p, t.Registry, nil
	}
	if !t.Config.Registry.On {
		return nil, nil, all[0].source.errorf("the schema registry is disabled. Enable it with --registry=on")
	}
	preview, err := t.previewRegistry(ctx)
	if err != nil {
		return nil, nil, err
	}
	isCurrent := p.withImports(func(i int) bool { return p.last[all[i].subject] == i })

	previous := map[string]int32{} // the version of each subject's previous entry
	for i, s := range all {
		own, latest, err := p.versionsIn(ctx, preview.Registry, s)
		if err != nil {
			return nil, nil, s.source.errorf("%w", err)
		}
		if _, isKnown := p.existed[s.subject]; !isKnown {
			p.existed[s.subject] = latest > 0
		}

		isEdited := t.Config.Profile == config.ProfileDev && isCurrent[i]
		switch {
		case own > 0 && p.importError(s) == nil:
			p.versions[i] = own
			// An edit that was undone looks the same as a service's own version.
			if t.Config.Profile == config.ProfileDev && p.last[s.subject] == i && latest > own {
				t.logDifference(s.source, laterVersionFormat, s.subject, latest, own)
			}
		case latest != previous[s.subject] && !isEdited:
			t.logDifference(s.source, "subject %s exists without this schema", s.subject)
		default:
			if err := t.register(ctx, preview, p, i); err != nil {
				return nil, nil, err
			}
			if p.versions[i] > 0 {
				p.missing = append(p.missing, i)
			}
		}
		previous[s.subject] = cmp.Or(p.versions[i], previous[s.subject])
	}
	p.dropUnusedImports()
	return p, preview.Registry, nil
}

// importError returns why a schema can't have its imports, or nil.
func (p *schemaPlan) importError(s subjectVersion) error {
	for _, imported := range s.imports {
		if p.versions[imported.index] == 0 && p.rejected[p.all[imported.index].subject] {
			return fmt.Errorf("its import %s was rejected", imported.name)
		}
	}
	return s.importErr
}

// withImports reports for each schema whether it is a selected entry, or a direct or indirect import of one.
func (p *schemaPlan) withImports(isSelected func(index int) bool) []bool {
	found := make([]bool, len(p.all))
	for i, s := range slices.Backward(p.all) {
		found[i] = found[i] || (s.isEntry() && isSelected(i))
		for _, imported := range s.imports {
			found[imported.index] = found[imported.index] || found[i]
		}
	}
	return found
}

// dropUnusedImports keeps the imports of a schema that isn't registered from being registered.
func (p *schemaPlan) dropUnusedImports() {
	isUsed := p.withImports(func(i int) bool { return p.versions[i] > 0 })
	p.missing = slices.DeleteFunc(p.missing, func(i int) bool {
		if !isUsed[i] {
			p.versions[i] = 0
		}
		return !isUsed[i]
	})
}

// draftOf returns a schema with references to the versions of the file's schemas that it references or imports.
func (p *schemaPlan) draftOf(s subjectVersion) catalog.Draft {
	d := catalog.Draft{Content: s.content}
	d.References = slices.Clone(d.References)
	for i, index := range s.referenced {
		d.References[i].Version = p.versionOrLatest(index)
	}
	for _, imported := range s.imports {
		d.References = append(d.References, catalog.Reference{Name: imported.name, Subject: imported.name,
			Version: p.versionOrLatest(imported.index)})
	}
	return d
}

// versionOrLatest returns the version of the schema at an index, or the latest if its subject doesn't have it.
func (p *schemaPlan) versionOrLatest(index int) catalog.Number {
	return catalog.Number(cmp.Or(p.versions[index], catalog.Latest))
}

// versionsIn returns the schema's version in its subject, and the subject's latest version. 0 means none.
func (p *schemaPlan) versionsIn(ctx context.Context, r *registry.Registry, s subjectVersion) (own, latest int32,
	err error) {
	err = r.Query(ctx, func(c *catalog.Catalog) error {
		// A schema that can't be looked up, for any reason, isn't registered. Registering it reports the reason.
		found, _ := c.LookUp(c.Unalias(s.subject), p.draftOf(s), false, catalog.Live)
		last, _ := c.Version(c.Unalias(s.subject), catalog.Latest, catalog.Live)
		own, latest = found.Version, last.Version
		return nil
	})
	return own, latest, err
}

// register registers the schema at an index, and notes its version. In the dev profile, it only logs a rejection that
// what the registry already has may have caused.
func (t Target) register(ctx context.Context, in changer, p *schemaPlan, index int) error {
	s := p.all[index]
	draft := p.draftOf(s)
	draft.Memo = p.memos[index]
	err := p.importError(s)
	if err == nil {
		p.versions[index], err = registerDraft(ctx, in, s.subject, draft)
	}
	if err == nil {
		return nil
	}

	if !s.isEntry() {
		err = fmt.Errorf("%s: %w", s.path, err)
	}
	registryContext, _ := catalog.Split(s.subject)
	needsRejected := slices.ContainsFunc(draft.References, func(r catalog.Reference) bool {
		return p.rejected[catalog.Qualify(registryContext, r.Subject)]
	})
	isEdit := t.Config.Profile == config.ProfileDev && (p.existed[s.subject] || needsRejected)
	if !isEdit || IsTransient(err) || ctx.Err() != nil {
		return s.source.errorf("%w", err)
	}
	t.Log.Warn(rejectedSchemaMessage, "at", s.source.place(), "subject", s.subject, "reason", err)
	p.versions[index], p.rejected[s.subject] = 0, true
	return nil
}

// registerDraft registers a schema, and returns its version.
func registerDraft(ctx context.Context, in changer, subject string, d catalog.Draft) (int32, error) {
	change := catalog.Change{Kind: catalog.Register, Subject: subject, Draft: d}
	outcome, err := in.Change(ctx, change, registry.Unrestricted)
	if rejection, ok := errors.AsType[*catalog.Error](err); ok && rejection.Code == catalog.InvalidSchema {
		return 0, protofiles.ExplainImports(err, d.Text, namesOf(d.References), "protoPath")
	}
	if err != nil {
		return 0, err
	}
	return outcome.Version.Version, nil
}

// recordSchemas is the serde.Source for the records of one topic.
type recordSchemas struct {
	*registry.Registry
	plan *schemaPlan
	// lacksSchema is set once a record has asked for a subject whose schema was rejected.
	lacksSchema bool
	// used has the results of the lookups.
	used map[schemaLookup]schemaIdentity
}

// SchemaByID implements serde.Source.
func (r *recordSchemas) SchemaByID(ctx context.Context, id int, subject string) (serde.Registered, error) {
	found, err := r.Registry.SchemaByID(ctx, id, subject)
	r.used[schemaLookup{id: id, subject: subject}] = identityOf(found)
	return found, err
}

// SchemaByGUID implements serde.Source.
func (r *recordSchemas) SchemaByGUID(ctx context.Context, guid string) (serde.Registered, error) {
	found, err := r.Registry.SchemaByGUID(ctx, guid)
	r.used[schemaLookup{guid: guid}] = identityOf(found)
	return found, err
}

// LatestSchema returns the file's last schema for a subject if the subject has it, and otherwise its latest version.
func (r *recordSchemas) LatestSchema(ctx context.Context, subject string) (serde.Registered, error) {
	name := catalog.Qualify(catalog.DefaultContext, subject)
	version := int32(catalog.Latest)
	if i, isDeclared := r.plan.last[name]; isDeclared && r.plan.versions[i] > 0 {
		version = r.plan.versions[i]
	} else if r.plan.rejected[name] {
		r.lacksSchema = true
	}
	found, err := r.SchemaByVersion(ctx, subject, version)
	r.used[schemaLookup{subject: subject}] = identityOf(found)
	return found, err
}
