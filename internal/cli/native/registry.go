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

// lazyRegistry is a serde.Source for reading. It connects to the session's registry at the first lookup.
type lazyRegistry struct {
	session *Session
	found   *client.Client // nil until it is needed
	// unavailable is why no registry was found, or nil.
	unavailable error
}

// connect returns the registry. It tries to find one only once.
func (l *lazyRegistry) connect(ctx context.Context) (*client.Client, error) {
	if l.found == nil && l.unavailable == nil {
		l.found, l.unavailable = l.session.registry(ctx)
	}
	return l.found, l.unavailable
}

func (l *lazyRegistry) SchemaByID(ctx context.Context, id int, subject string) (serde.Registered, error) {
	source, err := l.connect(ctx)
	if err != nil {
		return serde.Registered{}, err
	}
	return source.SchemaByID(ctx, id, subject)
}

func (l *lazyRegistry) SchemaByGUID(ctx context.Context, guid string) (serde.Registered, error) {
	source, err := l.connect(ctx)
	if err != nil {
		return serde.Registered{}, err
	}
	return source.SchemaByGUID(ctx, guid)
}

func (l *lazyRegistry) LatestSchema(context.Context, string) (serde.Registered, error) {
	return serde.Registered{}, errors.ErrUnsupported // only encoding needs it
}

func (l *lazyRegistry) close() {
	if l.found != nil {
		l.found.Close()
	}
}

// headersOf converts a record's headers.
func headersOf(r *kgo.Record) []serde.Header {
	headers := make([]serde.Header, len(r.Headers))
	for i, h := range r.Headers {
		headers[i] = serde.Header(h)
	}
	return headers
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
