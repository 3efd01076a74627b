package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/kbroker/kbroker/internal/registry/catalog"
	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

// Latest selects a subject's latest version.
const Latest = -1

// Reference identifies a schema that another schema uses.
type Reference = sr.SchemaReference

// Definition is a schema as it is sent to a registry.
type Definition struct {
	// Type is always set in results. In requests, empty means Avro.
	Type       schema.Type        `json:"schemaType,omitempty"`
	Text       string             `json:"schema"`
	References []Reference        `json:"references,omitempty"`
	Metadata   *sr.SchemaMetadata `json:"metadata,omitempty"`
	RuleSet    *sr.SchemaRuleSet  `json:"ruleSet,omitempty"`
}

// Version is a schema in a registry. Fields that the registry omits are zero.
type Version struct {
	Subject string `json:"subject,omitempty"`
	Version int    `json:"version,omitempty"`
	ID      int    `json:"id,omitempty"`
	GUID    string `json:"guid,omitempty"`
	Definition
}

func (d Definition) request() sr.Schema {
	types := map[schema.Type]sr.SchemaType{schema.Protobuf: sr.TypeProtobuf, schema.JSON: sr.TypeJSON}
	return sr.Schema{Type: types[d.Type], Schema: d.Text, References: d.References, SchemaMetadata: d.Metadata,
		SchemaRuleSet: d.RuleSet}
}

func (c *Client) callForVersion(ctx context.Context,
	request func(context.Context, *sr.Client) (sr.SubjectSchema, error)) (Version, error) {
	s, err := call(ctx, c, request)
	return Version{s.Subject, s.Version, s.ID, s.GUID, Definition{schema.Type(s.Type.String()), s.Schema.Schema,
		s.References, s.SchemaMetadata, s.SchemaRuleSet}}, err
}

// Subjects returns the names of all subjects that are not deleted.
func (c *Client) Subjects(ctx context.Context) ([]string, error) {
	return call(ctx, c, func(ctx context.Context, cl *sr.Client) ([]string, error) { return cl.Subjects(ctx) })
}

// Versions returns a subject's version numbers.
func (c *Client) Versions(ctx context.Context, subject string) ([]int, error) {
	return call(ctx, c, func(ctx context.Context, cl *sr.Client) ([]int, error) {
		return cl.SubjectVersions(ctx, subject)
	})
}

// Version returns a version of a subject. version may be Latest.
func (c *Client) Version(ctx context.Context, subject string, version int) (Version, error) {
	return c.callForVersion(ctx, func(ctx context.Context, cl *sr.Client) (sr.SubjectSchema, error) {
		return cl.SchemaByVersion(ctx, subject, version)
	})
}

// ByID returns the schema with the given ID. subject, which may be empty, selects the context.
func (c *Client) ByID(ctx context.Context, id int, subject string) (Version, error) {
	// sr.Client.SchemaByID can't be used, because it discards the subject, whose context is needed to resolve references.
	get := func(ctx context.Context, cl *sr.Client) (s sr.SubjectSchema, err error) {
		err = cl.Do(ctx, http.MethodGet, "/schemas/ids/"+strconv.Itoa(id), nil, &s)
		return s, err
	}
	v, err := c.callForVersion(sr.WithParams(ctx, sr.Subject(subject)), get)
	// Retry without the subject. Some registries find an ID only if it is registered under the given subject, but a
	// topic's records may use any ID.
	if subject != "" && errors.Is(err, serde.ErrNotFound) && contextOf(subject) == "" {
		v, err = c.callForVersion(ctx, get)
	}
	v.ID = id
	return v, err
}

// Level returns the compatibility level in effect for a subject, such as BACKWARD, or the global level if subject is
// "".
func (c *Client) Level(ctx context.Context, subject string) (string, error) {
	level, err := call(ctx, c, func(ctx context.Context, cl *sr.Client) (sr.CompatibilityLevel, error) {
		if subject != "" {
			ctx = sr.WithParams(ctx, sr.DefaultToGlobal)
		}
		result := cl.Compatibility(ctx, subject)[0]
		return result.Level, result.Err
	})
	unset := hasStatus(err, http.StatusNotFound) || (err == nil && level == 0)
	if subject != "" && unset {
		return c.Level(ctx, "")
	}
	return level.String(), err
}

func hasStatus(err error, status int) bool {
	rejected, ok := errors.AsType[*Error](err)
	return ok && rejected.Status == status
}

// Lookup returns the version of a subject that has this schema, or an error that matches serde.ErrNotFound.
func (c *Client) Lookup(ctx context.Context, subject string, d Definition) (Version, error) {
	return c.callForVersion(ctx, func(ctx context.Context, cl *sr.Client) (sr.SubjectSchema, error) {
		return cl.LookupSchema(ctx, subject, d.request())
	})
}

// RegisterNormalized is like Register, but normalizes the schema.
func (c *Client) RegisterNormalized(ctx context.Context, subject string, d Definition) (Version, error) {
	return c.Register(sr.WithParams(ctx, sr.Normalize), subject, d)
}

// Register adds a schema to a subject, unless it is already there, and returns its version.
func (c *Client) Register(ctx context.Context, subject string, d Definition) (Version, error) {
	if subject == "" || subject == "." || subject == ".." {
		return Version{}, fmt.Errorf("%q is not a valid subject name", subject)
	}
	// Neither method of sr.Client fits: RegisterSchema discards the version, and CreateSchema fetches the schema once for
	// each subject that has it.
	v, err := c.callForVersion(ctx, func(ctx context.Context, cl *sr.Client) (s sr.SubjectSchema, err error) {
		err = cl.Do(ctx, http.MethodPost, "/subjects/"+url.PathEscape(subject)+"/versions", d.request(), &s)
		return s, err
	})
	if err != nil {
		return Version{}, err
	}
	if v.Version == 0 { // many registries return only the ID
		if found, err := c.Lookup(ctx, subject, d); err == nil {
			return found, nil
		}
	}
	v.Subject = subject
	if v.Text == "" {
		v.Definition = d
		v.Type = cmp.Or(d.Type, schema.Avro)
	}
	return v, nil
}

// CompatibilityResult is the result of a compatibility check.
type CompatibilityResult struct {
	Compatible bool
	// Reasons explain why the schema is incompatible. Control characters are removed from them. Confluent's registry also
	// includes the old schema and the compatibility level in this list.
	Reasons []string
}

// allVersions is the version argument that makes package sr check against all versions that the subject's compatibility
// level covers.
const allVersions = -2

// Check reports whether a subject would accept the schema as its next version. It changes nothing. A subject that does
// not exist accepts any valid schema.
func (c *Client) Check(ctx context.Context, subject string, d Definition) (CompatibilityResult, error) {
	v, err := c.check(ctx, subject, allVersions, d)
	if hasStatus(err, http.StatusNotFound) || hasStatus(err, http.StatusMethodNotAllowed) {
		v, err = c.check(ctx, subject, Latest, d) // older registries can check only against a single version
	}
	if errors.Is(err, serde.ErrNotFound) {
		_, err = c.Parse(ctx, subject, d)
		return CompatibilityResult{Compatible: err == nil}, err
	}
	return v, err
}

// CheckParsed is like Check, for a schema that the registry can't check because its references aren't registered. It
// compares the schema with the subject's versions by the subject's compatibility level.
func (c *Client) CheckParsed(ctx context.Context, subject string, s *schema.Schema) (CompatibilityResult, error) {
	numbers, err := c.Versions(ctx, subject)
	if errors.Is(err, serde.ErrNotFound) {
		return CompatibilityResult{Compatible: true}, nil
	}
	if err != nil {
		return CompatibilityResult{}, err
	}
	name, err := c.Level(ctx, subject)
	if err != nil {
		return CompatibilityResult{}, err
	}

	level := catalog.Level(name)
	for _, number := range slices.Backward(slices.Sorted(slices.Values(numbers))) {
		v, err := c.Version(ctx, subject, number)
		if err != nil {
			return CompatibilityResult{}, err
		}
		old, err := c.resolve(ctx, v)
		if err != nil {
			return CompatibilityResult{}, err
		}
		if reasons := level.Incompatibilities(s, old.Schema, schema.Strict); len(reasons) > 0 {
			return CompatibilityResult{Reasons: reasons}, nil
		}
		if !level.Transitive() {
			break
		}
	}
	return CompatibilityResult{Compatible: true}, nil
}

func (c *Client) check(ctx context.Context, subject string, version int, d Definition) (CompatibilityResult, error) {
	result, err := call(ctx, c, func(ctx context.Context, cl *sr.Client) (sr.CheckCompatibilityResult, error) {
		return cl.CheckCompatibility(sr.WithParams(ctx, sr.Verbose), subject, version, d.request())
	})
	v := CompatibilityResult{Compatible: result.Is}
	for _, reason := range result.Messages {
		v.Reasons = append(v.Reasons, printable(reason))
	}
	return v, err
}
