package native

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/cli/connection"
	"github.com/kbroker/kbroker/internal/registry/client"
	"github.com/kbroker/kbroker/internal/registry/serde"
)

// addRegistryFlags adds the flags that select a schema registry.
func (s *Session) addRegistryFlags(f *pflag.FlagSet) {
	f.StringVar(&s.flags.RegistryURL, "registry-url", "", "Schema registry `URL`: "+
		"http[s]://[USER:PASSWORD@]HOST:PORT[/PATH]. The default is $"+connection.RegistryVariable+", the registry in "+
		"--client-config, or that of the local broker.")
	f.StringVar(&s.flags.HTTP, "http", "", "Use the registry of the broker whose HTTP listener is at `HOST:PORT`.")
	f.BoolFunc("http-tls", "Connect to the broker's HTTP listener with TLS.", func(value string) error {
		enabled, err := strconv.ParseBool(value)
		s.flags.HTTPTLS = &enabled
		return err
	})
}

// registry returns a registry client, which must be closed. A command that uses brokers must connect to them first.
func (s *Session) registry(ctx context.Context) (*client.Client, error) {
	return s.flags.Registry(ctx, s.client)
}

// lazyRegistry is a serde.Source that connects to the session's registry at the first lookup.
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

func (l *lazyRegistry) LatestSchema(ctx context.Context, subject string) (serde.Registered, error) {
	source, err := l.connect(ctx)
	if err != nil {
		return serde.Registered{}, err
	}
	return source.LatestSchema(ctx, subject)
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
