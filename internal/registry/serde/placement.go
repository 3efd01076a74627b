package serde

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/kbroker/kbroker/internal/registry/schema"
)

// Placement is where a record has the schema ID of its key or value.
type Placement string

// The placements of a schema ID.
const (
	BeforePayload Placement = "payload"
	InHeader      Placement = "header"
	Nowhere       Placement = "none"
)

const (
	// idBytes is the size of the magic byte and a schema ID.
	idBytes = 5
	// guidMagic precedes a GUID, which has guidBytes.
	guidMagic, guidBytes = 1, 16
)

// Placement returns where the schema ID was found.
func (e Envelope) Placement() Placement {
	if e.payload != nil {
		return InHeader
	}
	return BeforePayload
}

// EncoderOf returns the Encoder for the schema and the message that a key or value identifies, and its payload.
func (c *Codec) EncoderOf(ctx context.Context, topic string, part Part, e Envelope) (*Encoder, []byte, error) {
	found, err := c.find(ctx, e.lookupIn(topic, part))
	if err != nil {
		return nil, nil, err
	}
	found.ID = cmp.Or(e.id, found.ID)
	found.GUID = e.guid // a header that has an ID keeps it

	indexes, payload, err := e.content(found.Schema)
	if err != nil {
		indexes, payload = []int{-1}, nil // no message has this index, so the Encoder has no name, and decodes nothing
	} else if len(indexes) == 0 && found.Schema.Type() == schema.Protobuf {
		indexes = []int{0}
	}
	return &Encoder{Registered: found, indexes: indexes, style: c.style}, payload, nil
}

// Indexes returns the message indexes of the Protobuf message, or nil for another type of schema.
func (e *Encoder) Indexes() []int { return e.indexes }

// Frame adds the schema's ID to a payload. It returns the key or value and, for InHeader, the value of the header.
func (e *Encoder) Frame(payload []byte, at Placement) (data, header []byte, err error) {
	if at == Nowhere {
		return payload, nil, nil
	}
	prefix, err := new(sr.ConfluentHeader).AppendEncode(nil, e.ID, e.indexes)
	switch {
	case err != nil:
		return nil, nil, err
	case at == BeforePayload:
		return append(prefix, payload...), nil, nil
	case e.GUID == "":
		return payload, prefix, nil
	}

	guid, err := hex.DecodeString(strings.ReplaceAll(e.GUID, "-", ""))
	if err != nil || len(guid) != guidBytes {
		return nil, nil, fmt.Errorf("the registry has the invalid GUID %.100q for schema %d", e.GUID, e.ID)
	}
	return payload, append(append([]byte{guidMagic}, guid...), prefix[idBytes:]...), nil
}
