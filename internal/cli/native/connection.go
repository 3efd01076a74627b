package native

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/base/errno"
	"github.com/kbroker/kbroker/internal/base/tlshint"
	"github.com/kbroker/kbroker/internal/cli/connection"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// requestTimeout is how long a command waits for an unresponsive broker.
const requestTimeout = 5 * time.Second

// addConnectionFlags adds the flags of the commands that connect to brokers.
func (s *Session) addConnectionFlags(f *pflag.FlagSet) {
	f.StringVarP(&s.flags.Brokers, "broker", "b", "", "Bootstrap servers, as `HOST:PORT`, separated by commas. The "+
		"default is $"+connection.BrokersVariable+", the address in --client-config, or "+connection.DefaultBroker+".")
	f.StringVar(&s.flags.Mechanism, "mechanism", "", "SASL `MECHANISM` for --user: SCRAM-SHA-256, SCRAM-SHA-512 or "+
		"PLAIN. The default is the first SCRAM mechanism that the broker supports.")
	f.BoolVar(&s.flags.TLS, "tls", false, "Connect with TLS. The broker's certificate is verified against the system's "+
		"CAs. Verification is skipped for loopback addresses.")
	s.addAuthFlags(f, "Properties `FILE` of a Java client, librdkafka or kcat, with bootstrap.servers, "+
		"security.protocol, sasl.* and ssl.* settings.")
}

// addAuthFlags adds the flags that also apply to a schema registry.
func (s *Session) addAuthFlags(f *pflag.FlagSet, clientConfigUsage string) {
	f.StringVar(&s.flags.ClientConfig, "client-config", "", clientConfigUsage+" "+connection.SavedUsage)
	f.StringVar(&s.flags.User, "user", "", "Authenticate as `NAME:PASSWORD`.")
	f.StringVar(&s.flags.UserFile, "user-file", "",
		"Authenticate as the first user in this `FILE`, which has one NAME:PASSWORD per line.")
	f.StringVar(&s.flags.CAFile, "tls-ca", "", connection.CAUsage)
}

// dial creates a client, which the caller must close.
func (s *Session) dial(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
	settings, err := s.flags.Kafka()
	if err != nil {
		return nil, err
	}
	settings.ConnectTimeout, settings.Wrap = requestTimeout, s.wrap
	client, err := kafkaclient.New(ctx, settings, opts...)
	if failed, ok := errors.AsType[*kafkaclient.ConnectError](err); ok && errno.Is(err, syscall.ECONNREFUSED) {
		return nil, fmt.Errorf("cannot connect to %s: nothing listens there (connection refused). Start a broker with "+
			"'%s', or name another one with --broker HOST:PORT", failed.Brokers, startCommand(failed.Brokers))
	}
	usesSASL := settings.Credentials != nil || strings.Contains(strings.ToUpper(settings.Property("security.protocol")),
		"SASL")
	_, isClosed := errors.AsType[*kgo.ErrFirstReadEOF](err)
	_, isExplained := errors.AsType[*tlshint.Error](err)
	if isClosed && !isExplained && !usesSASL {
		return nil, fmt.Errorf("%w (to log in, pass --user NAME:PASSWORD, or client properties whose "+
			"security.protocol is SASL_SSL or SASL_PLAINTEXT)", err)
	}
	if errors.Is(err, kerr.UnsupportedSaslMechanism) && settings.Credentials != nil {
		return nil, fmt.Errorf("%w. Try another --mechanism, such as PLAIN", err)
	}
	return client, err
}

// startCommand returns the command that starts a broker at the first of some addresses.
func startCommand(brokers string) string {
	if first, _, _ := strings.Cut(brokers, ","); first != connection.DefaultBroker {
		return "kbroker --listen " + first
	}
	return "kbroker"
}

// connect creates the session's client, which the caller must close.
func (s *Session) connect(ctx context.Context, opts ...kgo.Opt) (err error) {
	if s.client, err = s.dial(ctx, opts...); err == nil {
		s.admin = kadm.NewClient(s.client)
	}
	return err
}
