package native

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	jsonrecord "github.com/kbroker/kbroker/internal/control/record"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

// recordEncoder applies the flags of produce to the keys and values of the input.
type recordEncoder struct {
	key, value partFlags
	proto      protoFlags
	registry   lazyRegistry
	encoder    *jsonrecord.Encoder
}

// partFlags selects the encoding of either keys or values.
type partFlags struct {
	part serde.Part
	// subject and message are the values of the flags.
	subject, message string
	choice           jsonrecord.Choice
}

func (s *Session) newEncoder() *recordEncoder {
	e := &recordEncoder{key: partFlags{part: serde.Key}, value: partFlags{part: serde.Value},
		registry: lazyRegistry{session: s}}
	e.encoder = jsonrecord.NewEncoder(&e.registry, jsonrecord.Frontend{SchemaOption: schemaFlag,
		MessageOption: messageFlag, FileOption: "pass --proto-file here too", Unchecked: e.whyUnchecked,
		Warn: func(text string) { s.notice("%s.", strings.TrimSuffix(text, ".")) }})
	return e
}

// schemaFlag returns the flag that names the subject of a part.
func schemaFlag(part serde.Part) string {
	if part == serde.Key {
		return "--key-schema"
	}
	return "--schema"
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
	e.key.choice.File, e.value.choice.File, err = e.proto.messages(keyInFiles, e.value.message)
	return err
}

// prepare fetches the schemas. The caller must call close, even after an error.
func (e *recordEncoder) prepare(ctx context.Context, s *Session) error {
	// Even where the registry is optional, a --registry-url must be valid.
	if !e.hasSubject() && s.flags.RegistryURL == "" {
		return nil
	}
	registry, err := e.registry.connect(ctx)
	if err != nil {
		return err
	}
	for _, p := range []*partFlags{&e.value, &e.key} {
		if p.subject == "" {
			continue
		}
		p.choice.Target = serde.Target{Subject: p.subject, Message: p.message}
		if _, err := e.encoder.Find(ctx, p.choice.Target); err != nil {
			return explainSubject(ctx, registry, p.subject, err)
		}
	}
	return nil
}

func (e *recordEncoder) close() { e.registry.close() }

// encode sets a record's key and value.
func (e *recordEncoder) encode(ctx context.Context, r *kgo.Record, key, value jsonrecord.Part) (err error) {
	if r.Key, err = e.bytesOf(ctx, r, &e.key, &key); err != nil {
		return err
	}
	r.Value, err = e.bytesOf(ctx, r, &e.value, &value)
	return err
}

// bytesOf returns the bytes of a record's key or value, and updates the record's headers.
func (e *recordEncoder) bytesOf(ctx context.Context, r *kgo.Record, p *partFlags, given *jsonrecord.Part) ([]byte,
	error) {
	switch {
	case given.Subject != "" && given.Subject != p.subject, given.Message != "" && given.Message != p.message:
		return nil, errors.New("the record selects a schema. Pass the same one with --schema and --message, or " +
			"--key-schema and --key-message")
	case !p.encodes() && !given.IsDecoded():
		return given.Data, nil // most records need no copy of their headers
	}

	headers := make([]jsonrecord.Header, len(r.Headers))
	for i, h := range r.Headers {
		headers[i] = jsonrecord.Header{Key: h.Key, Value: h.Value}
	}
	encoded, err := e.encoder.Encode(ctx, jsonrecord.Request{Topic: r.Topic, Part: p.part, Given: *given,
		Headers: headers, Choice: p.choice})
	if err != nil {
		return nil, fmt.Errorf("the %s %w", p.part, err)
	}
	r.Headers = nil
	for _, h := range encoded.Headers(headers) {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h.Key, Value: h.Value})
	}
	return encoded.Data, nil
}

// encodes reports whether the part's input is JSON to encode.
func (p *partFlags) encodes() bool { return p.subject != "" || p.choice.File != nil }

// whyUnchecked lets exported bytes pass without a comparison with their JSON, whatever the cause.
func (e *recordEncoder) whyUnchecked(cause error) (reason string, rejection error) {
	return cmp.Or(e.registry.unavailable, cause).Error(), nil
}
