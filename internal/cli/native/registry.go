package native

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/cli/lookup"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/kafkaclient"
	"github.com/kbroker/kbroker/internal/registry/client"
	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

// registryVariable is the environment variable for --registry-url.
const registryVariable = "KBROKER_REGISTRY_URL"

func (a *connectionFlags) addRegistryFlag(f *pflag.FlagSet) {
	f.StringVar(&a.registryURL, "registry-url", "", "Schema registry `URL`: http[s]://[USER:PASSWORD@]HOST:PORT[/PATH]. "+
		"The default is $"+registryVariable+", or the registry of the local broker.")
}

// registry returns a registry client, which must be closed. Without a URL, it uses the local broker's registry. If the
// session is connected to brokers, that registry must belong to the same cluster.
func (s *Session) registry(ctx context.Context) (*client.Client, error) {
	settings, err := s.connectionFlags.settings()
	if err != nil {
		return nil, err
	}
	o, err := kafkaclient.RegistryOptions(settings.Properties)
	if err != nil {
		return nil, fmt.Errorf("client-config: %w", err)
	}
	url := cmp.Or(s.registryURL, os.Getenv(registryVariable), settings.Properties["schema.registry.url"])
	// Use the SASL credentials for the registry only if it is the local broker's registry, or if the command talks to no
	// broker, so that the credentials can only be meant for the registry. Any other registry must not see the password for
	// the brokers.
	if credentials, err := settings.Password(); err == nil && o.User == "" && (url == "" || s.admin == nil) {
		o.User, o.Password = credentials.User, credentials.Password
	}
	if s.caFile != "" {
		o.TLS = settings.TLS("")
	}
	if s.encrypted || s.caFile != "" {
		o.CheckImpliedHTTP = config.CheckPasswordOverHTTP
	}
	if url != "" {
		return client.New(url, o)
	}
	if s.admin != nil {
		local, err := lookup.LocalRegistry(ctx, s.admin, o)
		if err != nil {
			return nil, fmt.Errorf("%w. Pass --registry-url to use another registry", err)
		}
		return local, nil
	}
	if url, err = lookup.LocalRegistryURL(&o); err != nil {
		return nil, err
	}
	return client.New(url, o)
}

// recordDecoder decodes records by their schema IDs. It connects to the registry when it sees the first schema ID.
type recordDecoder struct {
	session *Session
	codec   *serde.Codec   // nil if records are not decoded
	found   *client.Client // nil until it is needed
}

// errNoRegistry means that no registry was found.
var errNoRegistry = errors.New("no schema registry is available")

func (s *Session) newDecoder() *recordDecoder {
	d := &recordDecoder{session: s}
	d.codec = serde.New(d, schema.Readable)
	return d
}

// source returns the registry. If no registry is available, source prints a notice once, and records are shown
// undecoded from then on.
func (d *recordDecoder) source(ctx context.Context) (_ *client.Client, err error) {
	if d.found == nil {
		if d.found, err = d.session.registry(ctx); err != nil {
			d.session.notice("Showing records without decoding their schemas: %v", err)
			d.codec = nil
			return nil, errNoRegistry
		}
	}
	return d.found, nil
}

func (d *recordDecoder) SchemaByID(ctx context.Context, id int, subject string) (serde.Registered, error) {
	source, err := d.source(ctx)
	if err != nil {
		return serde.Registered{}, err
	}
	return source.SchemaByID(ctx, id, subject)
}

func (d *recordDecoder) SchemaByGUID(ctx context.Context, guid string) (serde.Registered, error) {
	source, err := d.source(ctx)
	if err != nil {
		return serde.Registered{}, err
	}
	return source.SchemaByGUID(ctx, guid)
}

func (d *recordDecoder) LatestSchema(context.Context, string) (serde.Registered, error) {
	// This method is only needed for encoding, which recordDecoder never does.
	return serde.Registered{}, errors.ErrUnsupported
}

func (d *recordDecoder) close() {
	if d.found != nil {
		d.found.Close()
	}
}

// decode decodes a key or value. It returns nil if there is no schema ID.
func (d *recordDecoder) decode(ctx context.Context, r *kgo.Record, part serde.Part, data []byte) *decoded {
	if d.codec == nil {
		return nil
	}
	headers := make([]serde.Header, len(r.Headers))
	for i, h := range r.Headers {
		headers[i] = serde.Header(h)
	}
	found, err := d.codec.Decode(ctx, r.Topic, part, data, headers)
	if errors.Is(err, serde.ErrNoSchema) || errors.Is(err, errNoRegistry) {
		return nil
	}
	shown := &decoded{SchemaID: found.ID, Type: found.Type, Name: found.Name, JSON: found.JSON}
	if err != nil {
		shown.Error = err.Error()
	}
	return shown
}

// recordEncoder holds the subjects whose latest schemas encode records.
type recordEncoder struct {
	valueSubject, keySubject, message string
	value, key                        *serde.Encoder // nil without a subject
}

// prepare fetches the schemas.
func (e *recordEncoder) prepare(ctx context.Context, s *Session) error {
	if e.valueSubject == "" && e.keySubject == "" {
		return nil
	}
	registry, err := s.registry(ctx)
	if err != nil {
		return err
	}
	defer registry.Close()
	codec := serde.New(registry, schema.Readable)
	find := func(subject, message string) (*serde.Encoder, error) {
		if subject == "" {
			return nil, nil
		}
		encoder, err := codec.Encoder(ctx, serde.Target{Subject: subject, Message: message})
		return encoder, explainSubject(ctx, registry, subject, err)
	}
	if e.value, err = find(e.valueSubject, e.message); err == nil {
		e.key, err = find(e.keySubject, "")
	}
	return err
}

// encode replaces the JSON key and value of a record with their schema encodings. A null key or value stays null.
func (e *recordEncoder) encode(r *kgo.Record) (err error) {
	for _, p := range []struct {
		part    serde.Part
		subject string
		encoder *serde.Encoder
		data    *[]byte
	}{{serde.Key, e.keySubject, e.key, &r.Key}, {serde.Value, e.valueSubject, e.value, &r.Value}} {
		if p.encoder == nil || *p.data == nil {
			continue
		}
		if *p.data, err = p.encoder.Encode(*p.data); err != nil {
			return fmt.Errorf("the %s cannot be encoded for subject %s: %w", p.part, p.subject, err)
		}
		// Drop any schema ID header from the input, because it identifies the schema with which the record was encoded
		// before.
		r.Headers = slices.DeleteFunc(slices.Clone(r.Headers), func(h kgo.RecordHeader) bool {
			return h.Key == p.part.HeaderKey()
		})
	}
	return nil
}

// explainSubject adds a suggestion to the error for an unknown subject.
func explainSubject(ctx context.Context, registry *client.Client, subject string, err error) error {
	if rejection, ok := errors.AsType[*client.Error](err); !ok || rejection.Code != client.CodeSubjectNotFound {
		return err
	}
	// The error is ignored, because the list is only used to suggest a similar name.
	there, _ := registry.Subjects(ctx)
	if ofTopic := serde.Value.Subject(subject); slices.Contains(there, ofTopic) {
		return fmt.Errorf("subject %s does not exist; did you mean %s?", subject, ofTopic)
	}
	return missing("subject", subject, there, "schema")
}
