package native

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/registry/schema/protobuf"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

// recordDecoder decodes keys and values by their schema IDs, and those without one as messages of --proto-file.
type recordDecoder struct {
	lazyRegistry
	codec *serde.Codec

	// The following fields are the values of the flags.
	asBytes            bool
	proto              protoFlags
	keyName, valueName string

	// keyMessage and valueMessage may be nil.
	keyMessage, valueMessage *protobuf.Message
	// Each notice is printed once.
	hasReportedRegistry, hasReportedField bool
}

func (s *Session) newDecoder() *recordDecoder {
	d := &recordDecoder{lazyRegistry: lazyRegistry{session: s}}
	d.codec = serde.New(&d.lazyRegistry, schema.Readable)
	return d
}

func (d *recordDecoder) addFlags(f *pflag.FlagSet) {
	f.BoolVar(&d.asBytes, "bytes", false, "Print keys and values as stored, without decoding them with their schemas.")
	f.StringVar(&d.valueName, "message", "", "With --proto-file, the `NAME` of the Protobuf message type of the values.")
	f.StringVar(&d.keyName, "key-message", "", "With --proto-file, the `NAME` of the Protobuf message type of the keys.")
	d.proto.addFlags(f)
}

// applyFlags validates the flags, and reads the files that they name.
func (d *recordDecoder) applyFlags() (err error) {
	switch hasFiles := len(d.proto.files) > 0; {
	case hasFiles && d.asBytes:
		return errors.New("--proto-file cannot be used with --bytes, which turns decoding off")
	case !hasFiles && d.keyName+d.valueName != "":
		return errors.New("--message and --key-message require --proto-file. A record with a schema ID needs neither")
	}
	d.keyMessage, d.valueMessage, err = d.proto.messages(d.keyName, d.valueName)
	return err
}

// decode decodes a record's key and value. The result is nil for one that has no schema, or whose schema is in a
// registry that isn't available.
func (d *recordDecoder) decode(ctx context.Context, r *kgo.Record) (key, value *decoded) {
	if d.asBytes {
		return nil, nil
	}
	return d.decodePart(ctx, r, serde.Key, r.Key, d.keyMessage), d.decodePart(ctx, r, serde.Value, r.Value, d.valueMessage)
}

func (d *recordDecoder) decodePart(ctx context.Context, r *kgo.Record, part serde.Part, data []byte,
	withoutID *protobuf.Message) *decoded {
	found, err := d.codec.Decode(ctx, r.Topic, part, data, headersOf(r))
	if errors.Is(err, serde.ErrNoSchema) {
		return d.decodeMessage(withoutID, data)
	}
	if d.unavailable != nil {
		if !d.hasReportedRegistry {
			d.hasReportedRegistry = true
			d.session.notice("Showing records without decoding their schemas: %v", d.unavailable)
		}
		return nil
	}
	shown := &decoded{SchemaID: found.ID, Type: found.Type, Name: found.Name, JSON: found.JSON}
	if err != nil {
		shown.Error = err.Error()
	}
	return shown
}

// decodeMessage decodes data without a schema ID. Empty data is a message whose fields have their default values.
func (d *recordDecoder) decodeMessage(m *protobuf.Message, data []byte) *decoded {
	if m == nil || data == nil {
		return nil
	}
	text, unknown, err := m.ToJSON(data, protobuf.Written)
	shown := &decoded{Type: schema.Protobuf, Name: m.Name(), JSON: text}
	if err != nil {
		shown.Error = fmt.Sprintf("the data does not match %s: %v", m.Name(), err)
	} else if unknown.Number != 0 && !d.hasReportedField {
		d.hasReportedField = true
		d.session.notice("Some records have unknown fields, which aren't shown, such as field %d of %s. Check the "+
			"message's name, and whether --proto-file is up to date.", unknown.Number, unknown.Message)
	}
	return shown
}
