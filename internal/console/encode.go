package console

import (
	"errors"
	"fmt"
	"slices"

	jsonrecord "github.com/kbroker/kbroker/internal/control/record"
	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

// resent is the key or value of the record that is being resent, as the user has seen it. It is zero for a new record.
type resent struct {
	content
	topic   string
	headers []jsonrecord.Header
}

// encode is like typedInput.bytes, and also supports the "schema" format.
func (c *call) encode(part serde.Part, in typedInput, before resent) (jsonrecord.Encoded, error) {
	if in.Form != asSchema {
		data, err := in.bytes(before.raw)
		if before.losesSchemaID(part, in.Form) {
			return jsonrecord.WithoutSchemaID(part, data), err
		}
		return jsonrecord.Encoded{Data: data}, err
	}
	if c.cfg.Registry == nil {
		return jsonrecord.Encoded{}, fmt.Errorf("cannot be encoded with a schema: %w", errNoRegistry)
	}
	choice, err := c.choiceOf(in)
	if err != nil {
		return jsonrecord.Encoded{}, err
	}

	encoder := jsonrecord.NewEncoder(c.cfg.Registry, jsonrecord.Frontend{IsForm: true,
		MessageOption: func(serde.Part) string { return "the field Protobuf message" }})
	return encoder.Encode(c.ctx, jsonrecord.Request{Topic: before.topic, Part: part, Given: before.editedTo(in),
		Headers: before.headers, HasNoID: before.chosen != nil, Choice: choice})
}

// losesSchemaID reports whether a header with the part's schema ID would be wrong for a format without a schema.
// Hex and Base64 may be an edit of the payload, and so may an edit that keeps the format.
func (r resent) losesSchemaID(part serde.Part, form string) bool {
	hasHeader := slices.ContainsFunc(r.headers, func(h jsonrecord.Header) bool { return h.Key == part.HeaderKey() })
	isPlain := form == asText || form == asJSON || numberBytes(form) > 0
	return hasHeader && isPlain && form != r.render().datum.Form
}

// choiceOf returns the schema that a form selects, which is never the zero Choice.
func (c *call) choiceOf(in typedInput) (jsonrecord.Choice, error) {
	choice := jsonrecord.Choice{Own: in.Own, Placement: in.Placement}
	switch in.Placement {
	case "", serde.BeforePayload, serde.InHeader, serde.Nowhere:
	default:
		return choice, fmt.Errorf("has the unknown placement %q of its schema ID: it must be payload, header or none",
			in.Placement)
	}
	if in.Own {
		return choice, nil
	}
	if in.Subject == "" {
		return choice, errors.New("has no schema to encode it with: enter a subject")
	}

	found, err := c.subjectVersion(in.Subject, in.Version)
	if err != nil {
		return choice, fmt.Errorf("has no schema to encode it with: %w", err)
	}
	choice.Target = serde.Target{Subject: in.Subject, ID: found.ID, Message: in.Message}
	return choice, nil
}

// editedTo returns the key or value with the JSON that the user has entered.
func (r resent) editedTo(in typedInput) jsonrecord.Part {
	shown := r.content
	if r.chosen != nil {
		shown = *r.chosen
	}
	document := append(jsonrecord.Data{}, in.Text...) // even an empty text isn't null
	switch isUnreadable := shown.readable() == nil; {
	case isUnreadable && in.Own: // the original bytes still have the schema ID
		return jsonrecord.Part{Data: r.raw, Decoded: document}
	case isUnreadable:
		return jsonrecord.Part{Data: document}
	}

	edited := jsonrecord.Part{Data: r.raw, Decoded: document,
		Origin: jsonrecord.Origin{Type: schema.Type(shown.schema.Type), Name: shown.schema.Name}}
	if shown.decoded == nil {
		edited.Decoded, edited.Partial = nil, document
	}
	return edited
}
