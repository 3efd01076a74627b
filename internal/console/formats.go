package console

import (
	"context"
	"strings"

	"github.com/kbroker/kbroker/internal/registry/catalog"
	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/registry/schema/protobuf"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

// format is the user's choice of how a topic's keys or values are shown and searched. It doesn't affect how they are
// downloaded. It is written as a number format such as "long", or as "schema:VERSION:MESSAGE:SUBJECT", where VERSION
// may be "latest" and MESSAGE may be empty.
type format struct {
	number string
	// schema decodes data without a schema ID. message is set too if it is a Protobuf schema.
	schema  *schema.Schema
	message *protobuf.Message
	ref     schemaRef
}

// isAutomatic reports whether the user has made no choice.
func (f *format) isAutomatic() bool { return f.number == "" && f.schema == nil }

// format returns the choice that a parameter makes.
func (c *call) format(param string) (format, error) {
	text := c.query.Get(param)
	parts := strings.SplitN(text, ":", 4)
	if len(parts) < 4 || parts[0] != asSchema {
		return format{number: text}, checkNumberFormat(text)
	}
	version, message, subject := parts[1], parts[2], parts[3]
	found, err := c.subjectVersion(subject, version)
	if err != nil {
		return format{}, err
	}
	err = c.cfg.Registry.Query(c.ctx, func(known *catalog.Catalog) error {
		highest := max(known.HighestIDOfAll(), known.HighestID(catalog.DefaultContext))
		c.codec = serde.New(assignedIDs{c.cfg.Registry, int(highest)}, schema.Readable)
		return nil
	})
	if err != nil {
		return format{}, err
	}

	f := format{schema: found.Schema, ref: schemaRef{ID: found.ID, Chosen: true, Placement: serde.Nowhere}}
	indexes, err := f.schema.Indexes(message)
	if err != nil {
		return format{}, invalid("%v", err)
	}
	f.ref.Type, f.ref.Name = string(f.schema.Type()), f.schema.Name(indexes)
	if file := f.schema.Protobuf(); file != nil {
		m, err := file.Message(indexes)
		if err != nil {
			return format{}, invalid("%v", err)
		}
		f.message = &m
	}
	return f, nil
}

func (f *format) decode(raw []byte) (document []byte, unknown protobuf.UnknownField, err error) {
	if f.message != nil {
		return f.message.ToJSON(raw, protobuf.Written)
	}
	document, err = f.schema.ToJSON(raw, nil, schema.Readable)
	return document, unknown, err
}

// as applies a format. Data keeps its own schema if the registry knows its ID, unless only the chosen one decodes it.
func (c content) as(f format) content {
	hasOwnSchema := c.schema != nil && c.schema.Type != ""
	// Plain data can start like a schema ID, but a header is no coincidence.
	isCertain := hasOwnSchema && (c.decoded != nil || c.schema.Placement == serde.InHeader)
	if f.schema == nil || c.raw == nil || isCertain {
		return c.withNumber(f.number)
	}
	document, unknown, err := f.decode(c.raw)
	if hasOwnSchema && err != nil {
		return c
	}
	c.chosen = new(decodedContent(c.raw, document, f.ref, err))
	c.chosen.unknownField = unknown
	return c
}

// assignedIDs is a registry that isn't asked for IDs above its highest one. Avro data without an ID often starts with a
// zero byte, and each such record would cost a round trip to the registry's topic.
type assignedIDs struct {
	serde.Source
	highest int
}

func (a assignedIDs) SchemaByID(ctx context.Context, id int, subject string) (serde.Registered, error) {
	if id > a.highest {
		return serde.Registered{}, serde.ErrNotFound
	}
	return a.Source.SchemaByID(ctx, id, subject)
}
