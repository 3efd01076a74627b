package client

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

// Latest stands for a subject's newest version.
const Latest = -1

// Reference names a schema that another one uses.
type Reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

// Definition is a schema as it is sent to a registry.
type Definition struct {
	// Type is never empty in what a Client returns; in what it is given, empty means Avro.
	Type       schema.Type `json:"schemaType,omitempty"`
	Text       string      `json:"schema"`
	References []Reference `json:"references,omitempty"`
}

// Version is a schema in a registry. What the registry doesn't tell is zero.
type Version struct {
	Subject string `json:"subject,omitempty"`
	Version int    `json:"version,omitempty"`
	ID      int    `json:"id,omitempty"`
	GUID    string `json:"guid,omitempty"`
	Definition
}

var errNoSubject = errors.New("a subject's name can't be empty")

// segment escapes a part of a path. Dots alone would be taken for the way up.
func segment(name string) string {
	if strings.Trim(name, ".") == "" {
		return strings.ReplaceAll(name, ".", "%2E")
	}
	return url.PathEscape(name)
}

// callSubject calls the path that has the subject's name between before and after.
func (c *Client) callSubject(ctx context.Context, before, subject, after string, request, answer any) error {
	if subject == "" {
		return errNoSubject
	}
	method := http.MethodGet
	if request != nil {
		method = http.MethodPost
	}
	return c.call(ctx, method, before+segment(subject)+after, request, answer)
}

func versionSegment(version int) string {
	if version == Latest {
		return "latest"
	}
	return strconv.Itoa(version)
}

// Subjects returns the names of all subjects that aren't deleted.
func (c *Client) Subjects(ctx context.Context) (names []string, err error) {
	err = c.call(ctx, http.MethodGet, "/subjects", nil, &names)
	return names, err
}

// Versions returns the numbers of a subject's versions.
func (c *Client) Versions(ctx context.Context, subject string) (numbers []int, err error) {
	err = c.callSubject(ctx, "/subjects/", subject, "/versions", nil, &numbers)
	return numbers, err
}

// Version returns a version of a subject, which may be Latest.
func (c *Client) Version(ctx context.Context, subject string, version int) (Version, error) {
	return c.version(ctx, subject, "/versions/"+versionSegment(version), nil)
}

func (c *Client) version(ctx context.Context, subject, after string, request any) (v Version, err error) {
	err = c.callSubject(ctx, "/subjects/", subject, after, request, &v)
	v.Type = cmp.Or(v.Type, schema.Avro)
	return v, err
}

// ByID returns the schema with an id. subject, which may be empty, says in which context to look.
func (c *Client) ByID(ctx context.Context, id int, subject string) (v Version, err error) {
	path := "/schemas/ids/" + strconv.Itoa(id)
	if subject != "" {
		err = c.call(ctx, http.MethodGet, path+"?subject="+url.QueryEscape(subject), nil, &v)
	}
	// Some registries find an id only under a subject that has it, and a topic's records may be of any.
	if subject == "" || errors.Is(err, serde.ErrNotFound) && contextOf(subject) == "" {
		err = c.call(ctx, http.MethodGet, path, nil, &v)
	}
	v.ID, v.Type = id, cmp.Or(v.Type, schema.Avro)
	return v, err
}

// Level returns the compatibility level that holds for a subject, such as BACKWARD; for "", the global one.
func (c *Client) Level(ctx context.Context, subject string) (string, error) {
	var config struct {
		Level string `json:"compatibilityLevel"`
	}
	if subject != "" {
		err := c.callSubject(ctx, "/config/", subject, "?defaultToGlobal=true", nil, &config)
		if refusal, ok := errors.AsType[*Error](err); err != nil && (!ok || refusal.Status != http.StatusNotFound) {
			return "", err
		}
	}
	if config.Level != "" {
		return config.Level, nil
	}
	err := c.call(ctx, http.MethodGet, "/config", nil, &config)
	return config.Level, err
}

// forRegistry leaves out the type if it is Avro, since old registries know no other and refuse the field.
func (d Definition) forRegistry() Definition {
	if d.Type == schema.Avro {
		d.Type = ""
	}
	return d
}

// Lookup returns the version of a subject that has this schema, or an error that is serde.ErrNotFound.
func (c *Client) Lookup(ctx context.Context, subject string, d Definition) (Version, error) {
	return c.version(ctx, subject, "", d.forRegistry())
}

// Register adds a schema to a subject, unless it is there already, and returns its version.
func (c *Client) Register(ctx context.Context, subject string, d Definition) (Version, error) {
	return c.register(ctx, subject, "", d)
}

// RegisterNormalized is Register for the schema's normalized form.
func (c *Client) RegisterNormalized(ctx context.Context, subject string, d Definition) (Version, error) {
	return c.register(ctx, subject, "?normalize=true", d)
}

func (c *Client) register(ctx context.Context, subject, query string, d Definition) (Version, error) {
	v, err := c.version(ctx, subject, "/versions"+query, d.forRegistry())
	if err != nil {
		return Version{}, err
	}
	if v.Version == 0 { // many registries answer with the id alone
		if found, err := c.version(ctx, subject, query, d.forRegistry()); err == nil {
			return found, nil
		}
	}
	if v.Subject = subject; v.Text == "" {
		v.Definition, v.Type = d, cmp.Or(d.Type, schema.Avro)
	}
	return v, nil
}

// Verdict is a registry's answer to whether it would take a schema.
type Verdict struct {
	Compatible bool `json:"is_compatible"`
	// Reasons have no control characters. Confluent's registry adds the old schema and the level to them.
	Reasons []string `json:"messages"`
}

// Check asks whether a subject would take the schema as its next version, by its compatibility level. It changes
// nothing. A subject that doesn't exist takes any valid schema.
func (c *Client) Check(ctx context.Context, subject string, d Definition) (Verdict, error) {
	v, err := c.check(ctx, subject, "/versions", d)
	if refusal, ok := errors.AsType[*Error](err); ok &&
		(refusal.Status == http.StatusNotFound || refusal.Status == http.StatusMethodNotAllowed) {
		v, err = c.checkAgainst(ctx, subject, Latest, d) // older registries have only this
	}
	if errors.Is(err, serde.ErrNotFound) {
		if _, err = c.Parse(ctx, subject, d); err == nil {
			return Verdict{Compatible: true}, nil
		}
	}
	return v, err
}

// checkAgainst asks whether the schema is compatible with one version, which may be Latest.
func (c *Client) checkAgainst(ctx context.Context, subject string, version int, d Definition) (Verdict, error) {
	return c.check(ctx, subject, "/versions/"+versionSegment(version), d)
}

func (c *Client) check(ctx context.Context, subject, after string, d Definition) (v Verdict, err error) {
	err = c.callSubject(ctx, "/compatibility/subjects/", subject, after+"?verbose=true", d.forRegistry(), &v)
	for i, reason := range v.Reasons {
		v.Reasons[i] = printable(reason)
	}
	return v, err
}
