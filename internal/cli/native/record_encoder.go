package native

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/reflect/protoreflect"

	jsonrecord "github.com/kbroker/kbroker/internal/control/record"
	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/registry/schema/protobuf"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

// recordEncoder turns the keys and values of the input into the bytes to produce.
type recordEncoder struct {
	key, value partEncoder
	proto      protoFlags
	// ids checks the parts that aren't encoded.
	ids *idCheck
}

// partEncoder encodes either keys or values.
type partEncoder struct {
	part serde.Part
	// subject and message are the values of the flags.
	subject, message string
	encoder          *serde.Encoder // nil without a subject
	// ofFile is the message of --proto-file that encodes the part, or nil.
	ofFile *protobuf.Message
}

func (s *Session) newEncoder() *recordEncoder {
	return &recordEncoder{key: partEncoder{part: serde.Key}, value: partEncoder{part: serde.Value}, ids: s.newIDCheck()}
}

// messageFlag returns the flag that names the Protobuf message of a part.
func messageFlag(part serde.Part) string {
	if part == serde.Key {
		return "--key-message"
	}
	return "--message"
}

func (e *recordEncoder) addFlags(f *pflag.FlagSet) {
	f.StringVar(&e.value.subject, "schema", "",
		"Parse values as JSON and encode them with the latest schema of this `SUBJECT`.")
	f.StringVar(&e.key.subject, "key-schema", "",
		"Parse keys as JSON and encode them with the latest schema of this `SUBJECT`.")
	f.StringVar(&e.value.message, "message", "", "`NAME` of the Protobuf message type of the values. With "+
		"--schema, the default is the one that an exported record names, or else the schema's first message.")
	f.StringVar(&e.key.message, "key-message", "", "`NAME` of the Protobuf message type of the keys.")
	e.proto.addFlags(f)
}

func (e *recordEncoder) hasSubject() bool { return e.value.subject != "" || e.key.subject != "" }

// applyFlags validates the flags, and reads the files that they name.
func (e *recordEncoder) applyFlags() (err error) {
	hasFiles := len(e.proto.files) > 0
	switch {
	case hasFiles && e.value.subject != "":
		return errors.New("--proto-file cannot be used with --schema. Use --schema to write schema IDs, and --proto-file " +
			"to write none")
	case e.value.message != "" && e.value.subject == "" && !hasFiles:
		return errors.New("--message requires --schema or --proto-file")
	case e.key.message != "" && e.key.subject == "" && !hasFiles:
		return errors.New("--key-message requires --key-schema or --proto-file")
	}
	keyInFiles := e.key.message
	if e.key.subject != "" {
		keyInFiles = ""
	}
	e.key.ofFile, e.value.ofFile, err = e.proto.messages(keyInFiles, e.value.message)
	return err
}

// prepare fetches the schemas. The caller must call close, even after an error.
func (e *recordEncoder) prepare(ctx context.Context, s *Session) error {
	// Even where the registry is optional, a --registry-url must be valid.
	if !e.hasSubject() && s.flags.RegistryURL == "" {
		return nil
	}
	registry, err := e.ids.registry.connect(ctx)
	if err != nil {
		return err
	}
	codec := serde.New(registry, schema.Readable)
	for _, p := range []*partEncoder{&e.value, &e.key} {
		if p.subject == "" {
			continue
		}
		if p.encoder, err = codec.Encoder(ctx, serde.Target{Subject: p.subject, Message: p.message}); err != nil {
			return explainSubject(ctx, registry, p.subject, err)
		}
	}
	return nil
}

func (e *recordEncoder) close() { e.ids.registry.close() }

// encode sets a record's key and value.
func (e *recordEncoder) encode(ctx context.Context, r *kgo.Record, key, value jsonrecord.Part) (err error) {
	if r.Key, err = e.bytesOf(ctx, r, &e.key, key); err != nil {
		return err
	}
	r.Value, err = e.bytesOf(ctx, r, &e.value, value)
	return err
}

// bytesOf returns the bytes of a record's key or value. Null stays null.
func (e *recordEncoder) bytesOf(ctx context.Context, r *kgo.Record, p *partEncoder, given jsonrecord.Part) ([]byte,
	error) {
	isUndecodable := given.Decoded == nil && given.Origin != (jsonrecord.Origin{})
	switch {
	case given.Subject != "" && given.Subject != p.subject, given.Message != "" && given.Message != p.message:
		return nil, errors.New("the record selects a schema. Pass the same one with --schema and --message, or " +
			"--key-schema and --key-message")
	case given.Data == nil && given.Decoded == nil:
		return nil, nil
	case !p.encodes(), p.ofFile != nil && isUndecodable:
		return given.Data, e.ids.check(ctx, r, p.part, given)
	}

	// A header with a schema ID identifies the schema with which the input was encoded.
	r.Headers = slices.DeleteFunc(slices.Clone(r.Headers), func(h kgo.RecordHeader) bool {
		return h.Key == p.part.HeaderKey()
	})
	if p.ofFile == nil {
		return p.withSubject(given)
	}
	return p.withFile(given)
}

// encodes reports whether the part's input is JSON to encode.
func (p *partEncoder) encodes() bool { return p.encoder != nil || p.ofFile != nil }

func (p *partEncoder) withSubject(given jsonrecord.Part) ([]byte, error) {
	const failure = "the %s cannot be encoded for subject %s: %w"
	encoder, err := p.encoder.ForCopyOf(given.Origin.Message())
	if err != nil {
		return nil, fmt.Errorf(failure+". Choose a message with %s", p.part, p.subject, err, messageFlag(p.part))
	}
	data, err := encoder.Encode(jsonOf(given))
	if err != nil {
		return nil, fmt.Errorf(failure, p.part, p.subject, err)
	}
	return data, nil
}

// withFile encodes a part without a schema ID. An export can have other messages than the one that was passed to
// consume, because a schema ID takes precedence there, and nothing would tell them apart afterwards.
func (p *partEncoder) withFile(given jsonrecord.Part) ([]byte, error) {
	exported, wanted := protoreflect.FullName(given.Origin.Message()), protoreflect.FullName(p.ofFile.Name())
	if exported != "" && exported.Name() != wanted.Name() {
		return nil, fmt.Errorf("the %s is %.200q, but %s is %s. To copy the record unchanged, omit --proto-file. To "+
			`convert it, remove "name" from its decoded %[1]s`, p.part, exported, messageFlag(p.part), wanted)
	}
	data, err := encodeMessage(p.ofFile, given)
	if err != nil {
		return nil, fmt.Errorf("the %s cannot be encoded as %s: %w", p.part, wanted, err)
	}
	return data, nil
}

// jsonOf returns the JSON to encode for a key or value.
func jsonOf(given jsonrecord.Part) []byte {
	if given.Decoded != nil {
		return given.Decoded
	}
	return given.Data
}
