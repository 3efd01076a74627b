package client

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

var _ serde.Source = (*Client)(nil)

// SchemaByID implements serde.Source.
func (c *Client) SchemaByID(ctx context.Context, id int, subject string) (serde.Registered, error) {
	v, err := c.ByID(ctx, id, subject)
	if err != nil {
		return serde.Registered{}, err
	}
	v.Subject = cmp.Or(v.Subject, subject)
	return c.resolve(ctx, v)
}

// SchemaByGUID implements serde.Source.
func (c *Client) SchemaByGUID(ctx context.Context, guid string) (serde.Registered, error) {
	v, err := c.callForVersion(ctx, func(ctx context.Context, cl *sr.Client) (sr.SubjectSchema, error) {
		return cl.SchemaByGUID(ctx, guid)
	})
	if err != nil {
		return serde.Registered{}, err
	}
	v.GUID = guid
	return c.resolve(ctx, v)
}

// LatestSchema implements serde.Source.
func (c *Client) LatestSchema(ctx context.Context, subject string) (serde.Registered, error) {
	v, err := c.Version(ctx, subject, Latest)
	if err != nil {
		return serde.Registered{}, err
	}
	return c.resolve(ctx, v)
}

// resolve fetches a registered schema's references, and parses it.
func (c *Client) resolve(ctx context.Context, v Version) (serde.Registered, error) {
	r := resolution{client: c, parsed: map[subjectVersion]*schema.Schema{}}
	s, err := r.parse(ctx, v.Subject, v.Definition, schema.ParseStored)
	if err != nil {
		return serde.Registered{}, err
	}
	return serde.Registered{ID: v.ID, GUID: v.GUID, Schema: s}, nil
}

// Parse fetches the schemas that d references, and parses d as strictly as a registration under subject would. It
// registers nothing.
func (c *Client) Parse(ctx context.Context, subject string, d Definition) (*schema.Schema, error) {
	r := resolution{client: c, parsed: map[subjectVersion]*schema.Schema{}}
	return r.parse(ctx, subject, d, schema.Parse)
}

// ParseReferences fetches and parses the references of a schema for a subject.
func (c *Client) ParseReferences(ctx context.Context, subject string, named []Reference) ([]schema.Reference, error) {
	r := resolution{client: c, parsed: map[subjectVersion]*schema.Schema{}}
	return r.references(ctx, subject, named)
}

// contextOf returns the ":.context:" that a subject starts with, or "".
func contextOf(subject string) string {
	if name, _, ok := strings.Cut(strings.TrimPrefix(subject, ":"), ":"); ok && strings.HasPrefix(subject, ":.") {
		return ":" + name + ":"
	}
	return ""
}

type subjectVersion struct {
	subject string
	version int
}

// resolution follows the references of one schema, and fetches each referenced schema only once.
type resolution struct {
	client *Client
	// parsed caches the parsed schemas. The value is nil while a schema's own references are being resolved.
	parsed map[subjectVersion]*schema.Schema
	bytes  int
}

type parseFunc func(schema.Type, string, []schema.Reference) (*schema.Schema, error)

func (r *resolution) references(ctx context.Context, subject string, named []Reference) ([]schema.Reference, error) {
	refs := make([]schema.Reference, len(named))
	for i, ref := range named {
		at := subjectVersion{ref.Subject, ref.Version}
		if contextOf(at.subject) == "" {
			at.subject = contextOf(subject) + at.subject
		}
		s, err := r.fetch(ctx, at)
		if err != nil {
			return nil, err
		}
		refs[i] = schema.Reference{Name: ref.Name, Schema: s}
	}
	return refs, nil
}

func (r *resolution) parse(ctx context.Context, subject string, d Definition, parse parseFunc) (*schema.Schema, error) {
	refs, err := r.references(ctx, subject, d.References)
	if err != nil {
		return nil, err
	}
	s, err := parse(d.Type, d.Text, refs)
	if err != nil {
		return nil, fmt.Errorf("the schema of subject %.200q is invalid: %w", subject, err)
	}
	return s, nil
}

func (r *resolution) fetch(ctx context.Context, at subjectVersion) (*schema.Schema, error) {
	if s, met := r.parsed[at]; met {
		if s == nil {
			return nil, fmt.Errorf("the references of version %d of subject %.200q form a cycle", at.version, at.subject)
		}
		return s, nil
	}
	if len(r.parsed) >= schema.MaxReferences || r.bytes > schema.MaxTotalBytes {
		return nil, fmt.Errorf("%w: the schema refers to more than %d schemas, or the referenced schemas exceed %d bytes "+
			"in total", schema.ErrTooLarge, schema.MaxReferences, schema.MaxTotalBytes)
	}
	r.parsed[at] = nil
	v, err := r.client.Version(sr.WithParams(ctx, sr.ShowDeleted), at.subject, at.version)
	if err != nil {
		return nil, fmt.Errorf("resolving the reference to version %d of %.200q: %w", at.version, at.subject, err)
	}
	r.bytes += len(v.Text)
	for _, ref := range v.References {
		r.bytes += len(ref.Name) + len(ref.Subject) + 1
	}
	s, err := r.parse(ctx, at.subject, v.Definition, schema.ParseStored)
	r.parsed[at] = s
	return s, err
}
