package native

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

// recordDecoder decodes records by their schema IDs.
type recordDecoder struct {
	lazyRegistry
	codec *serde.Codec // nil if records are not decoded
}

func (s *Session) newDecoder() *recordDecoder {
	d := &recordDecoder{lazyRegistry: lazyRegistry{session: s}}
	d.codec = serde.New(&d.lazyRegistry, schema.Readable)
	return d
}

// decode decodes a key or value. It returns nil if there is no schema ID. If no registry is available, it prints a
// notice once, and decodes nothing from then on.
func (d *recordDecoder) decode(ctx context.Context, r *kgo.Record, part serde.Part, data []byte) *decoded {
	if d.codec == nil {
		return nil
	}
	found, err := d.codec.Decode(ctx, r.Topic, part, data, headersOf(r))
	if errors.Is(err, serde.ErrNoSchema) {
		return nil
	}
	if d.unavailable != nil {
		d.session.notice("Showing records without decoding their schemas: %v", d.unavailable)
		d.codec = nil
		return nil
	}
	shown := &decoded{SchemaID: found.ID, Type: found.Type, Name: found.Name, JSON: found.JSON}
	if err != nil {
		shown.Error = err.Error()
	}
	return shown
}
