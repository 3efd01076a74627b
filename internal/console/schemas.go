package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/registry/catalog"
	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

// registryTimeout is how long the list of subjects waits for the registry to catch up with its topic.
const registryTimeout = 4 * time.Second

var errNoRegistry = errors.New("the schema registry is off; start the broker with --registry=on")

func (c *Console) newCodec() *serde.Codec {
	if c.cfg.Registry == nil {
		return nil
	}
	return serde.New(c.cfg.Registry, schema.Readable)
}

func (c *call) decodeKey(r *record) content   { return c.decode(r, serde.Key, r.key) }
func (c *call) decodeValue(r *record) content { return c.decode(r, serde.Value, r.value) }

// schemaHeaders returns the header that has the schema ID of the key or value, if there is one.
func (r *record) schemaHeaders(part serde.Part) (headers []serde.Header) {
	for name, value := range r.headers.All() {
		if string(name) == part.HeaderKey() {
			// If the header is repeated, use its last value.
			headers = append(headers[:0], serde.Header{Key: part.HeaderKey(), Value: value})
		}
	}
	return headers
}

// mayHaveSchemaID is a quick test that is true for all data that the codec decodes.
func mayHaveSchemaID(raw []byte, schemaHeaders []serde.Header) bool {
	const magicByte = 0
	return len(schemaHeaders) > 0 || (len(raw) > 0 && raw[0] == magicByte)
}

func (c *call) decode(r *record, part serde.Part, raw []byte) content {
	headers := r.schemaHeaders(part)
	if !mayHaveSchemaID(raw, headers) || c.codec == nil || c.internal(r.Topic) {
		return content{raw: raw}
	}
	d, err := c.codec.Decode(c.ctx, r.Topic, part, raw, headers)
	switch {
	case err == nil:
	case errors.Is(err, serde.ErrNoSchema), d.ID == 0 && headers == nil:
		// Treat schema ID 0 as data without a schema, because a small big-endian number looks like a magic byte followed by
		// schema ID 0.
		return content{raw: raw}
	case errors.Is(err, serde.ErrNotFound):
		return content{raw: raw, note: "The data appears to start with a schema ID, but cannot be decoded: " +
			err.Error()}
	}
	own := schemaRef{ID: d.ID, Type: string(d.Type), Name: d.Name, Placement: d.Placement}
	return decodedContent(raw, d.JSON, own, err)
}

// decodedContent returns the result of decoding raw with a schema. With an error, document has what could be read.
func decodedContent(raw, document []byte, with schemaRef, err error) content {
	if err == nil {
		return content{raw: raw, decoded: document, schema: &with}
	}
	problem := "Cannot be decoded: "
	if document != nil {
		problem = "Partially decoded: "
	}
	return content{raw: raw, partial: document, schema: &with, problem: problem + err.Error()}
}

// subjectVersion returns the schema of a version, which is a number, or "latest" or empty for the latest.
func (c *call) subjectVersion(subject, version string) (serde.Registered, error) {
	if c.cfg.Registry == nil {
		return serde.Registered{}, statusErrorf(http.StatusNotFound, "%v", errNoRegistry)
	}
	number := int64(catalog.Latest)
	if version = cmp.Or(version, "latest"); version != "latest" {
		var err error
		if number, err = strconv.ParseInt(version, 10, 32); err != nil || number < 1 {
			return serde.Registered{}, invalid("the version must be a positive integer or latest, not %q", version)
		}
	}
	found, err := c.cfg.Registry.SchemaByVersion(c.ctx, subject, int32(number))
	if errors.Is(err, serde.ErrNotFound) {
		err = statusErrorf(http.StatusNotFound, "the subject %q (version: %s) is not in the registry; choose another schema",
			subject, version)
	}
	return found, err
}

// showSkeleton returns a skeleton of the schema of the "subject" and "version" parameters, for the "schema" format. As
// in the registry's own API, reading a schema needs no permission.
func (c *call) showSkeleton() (any, error) {
	found, err := c.subjectVersion(c.query.Get("subject"), c.query.Get("version"))
	if err != nil {
		return nil, err
	}
	skeleton, err := found.Schema.Skeleton(c.query.Get("message"))
	if err != nil {
		return nil, invalid("%v", err)
	}
	return map[string]string{"text": string(skeleton)}, nil
}

type subjectRow struct {
	Subject string      `json:"subject"`
	Version int32       `json:"version"`
	ID      int32       `json:"id"`
	Type    schema.Type `json:"schemaType,omitempty"`
	// Topic is the topic that the subject is named after, if there is one.
	Topic string `json:"topic,omitempty"`
}

// listSubjects lists subjects with their latest versions. Every authenticated caller may see this list. The page
// requests all other schema information directly from the registry.
func (c *call) listSubjects() (any, error) {
	if c.cfg.Registry == nil {
		return nil, statusErrorf(http.StatusNotFound, "%v", errNoRegistry)
	}
	var page list[subjectRow]
	ctx, cancel := context.WithTimeout(c.ctx, registryTimeout)
	defer cancel()
	err := c.cfg.Registry.Query(ctx, func(subjects *catalog.Catalog) error {
		var rows []subjectRow
		words := c.search()
		for _, name := range subjects.Subjects(allContexts, catalog.Live) {
			if words.matches(name) {
				rows = append(rows, subjectRow{Subject: name})
			}
		}
		// A subject that is searched for by its name comes first, however many others contain that name.
		if at := slices.Index(rows, subjectRow{Subject: c.query.Get("q")}); at > 0 {
			rows = slices.Concat(rows[at:at+1], rows[:at], rows[at+1:])
		}
		page = pageOf(c, rows)
		for i, row := range page.Rows {
			v, err := subjects.Version(row.Subject, catalog.Latest, catalog.Live)
			if err != nil {
				return err
			}
			page.Rows[i] = subjectRow{row.Subject, v.Version, v.ID, v.Type, c.topicOf(row.Subject)}
		}
		return nil
	})
	if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("the schemas could not be loaded within %v, because the topic %s is unavailable or still being "+
			"read. The Brokers view shows the cluster's problems", registryTimeout, c.cfg.SchemaTopic)
	}
	return page, err
}

// allContexts is the subject prefix that matches the subjects of all schema contexts.
const allContexts = ":*:"

func (c *call) topicOf(subject string) string {
	for _, suffix := range []string{"-key", "-value"} {
		if topic, ok := strings.CutSuffix(subject, suffix); ok && c.Image().Topic(topic) != nil && c.canDescribeTopic(topic) {
			return topic
		}
	}
	return ""
}
