// Package kafkaclient creates Kafka clients for the command-line tools and for cluster links, from the properties of
// the Java client.
package kafkaclient

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	franzsasl "github.com/twmb/franz-go/pkg/sasl"

	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/base/systemroots"
	"github.com/kbroker/kbroker/internal/base/tlshint"
	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// DefaultConnectTimeout is how long a tool waits for a broker that is not up yet. Scripts often run a tool while the
	// broker is still starting. Kafka's tools have the same timeout.
	DefaultConnectTimeout = time.Minute
	dialBackoff           = 100 * time.Millisecond
	defaultDialTimeout    = 10 * time.Second
	// noticeDelay is how long a tool waits before it prints that it is waiting for a broker.
	noticeDelay = 2 * time.Second
	clientID    = "kbroker-tools"
)

// Settings describe how to connect to a cluster.
type Settings struct {
	// Brokers are the bootstrap addresses, as HOST:PORT.
	Brokers []string
	// MultiBroker reports that the cluster is known to have several brokers, even if only one of them is up.
	MultiBroker bool
	// Properties holds Java client properties: security.protocol, sasl.*, ssl.*. Others are ignored.
	Properties map[string]string
	// TLS, if not nil, returns the TLS configuration for a host and overrides Properties.
	TLS func(host string) *tls.Config
	// SkipVerification makes the TLS of Properties accept any certificate.
	SkipVerification bool
	// Hints are added to the errors about TLS. The default is PropertyHints.
	Hints tlshint.Hints
	// Credentials, if not nil, overrides the credentials in Properties.
	Credentials *sasl.Password
	// Cache, if not nil, lets connections share OAuth tokens and AWS credentials with those of other Settings.
	Cache *CredentialCache
	// ConnectTimeout is how long to wait for the first response; 0 for DefaultConnectTimeout.
	ConnectTimeout time.Duration
	// DialTimeout limits each attempt to open a TCP connection; 0 for defaultDialTimeout.
	DialTimeout time.Duration
	// HandshakeTimeout extends the wait for the first response if a broker has accepted the connection. It has no effect
	// unless it is longer than ConnectTimeout.
	HandshakeTimeout time.Duration
	// Waiting, if not nil, is called once with the connection error if no broker has been reached after noticeDelay.
	Waiting func(error)
	// Wrap, if not nil, wraps each connection of a client from New, above TLS.
	Wrap func(net.Conn) net.Conn
}

// Addresses splits a list such as host1:9092,host2:9092. The port defaults to 9092.
func Addresses(list string) (addresses []string, err error) {
	for a := range strings.SplitSeq(list, ",") {
		a = strings.TrimSpace(a)
		if _, rest, named := strings.Cut(a, "://"); named { // users often paste NAME://HOST:PORT from the listeners setting
			a = rest
		}
		if a == "" {
			continue
		}
		if _, _, err := net.SplitHostPort(a); err != nil {
			if strings.Contains(a, "]") || !strings.Contains(a, ":") {
				a = net.JoinHostPort(strings.Trim(a, "[]"), "9092")
			} else {
				return nil, fmt.Errorf("%q is not HOST:PORT", a)
			}
		}
		addresses = append(addresses, a)
	}
	if len(addresses) == 0 {
		return nil, errors.New("no broker address was given. Pass one as HOST:PORT")
	}
	return addresses, nil
}

// dialerAndMechanisms returns the dialer and the SASL mechanisms.
func (s Settings) dialerAndMechanisms() (d *dialer, mechanisms []franzsasl.Mechanism, err error) {
	d = &dialer{bootstrap: s.Brokers, tls: s.TLS, hints: cmp.Or(s.Hints, PropertyHints),
		timeout: cmp.Or(s.DialTimeout, defaultDialTimeout)}
	protocol := strings.ToUpper(s.Property("security.protocol"))
	switch protocol {
	case "", "PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL":
	default:
		return nil, nil, fmt.Errorf("security.protocol is %q; it must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL",
			protocol)
	}
	if s.EnablesTLS() && d.tls == nil {
		cfg, err := s.TLSOfProperties()
		if err != nil {
			return nil, nil, err
		}
		d.tls = func(string) *tls.Config { return cfg }
	}
	if strings.HasPrefix(protocol, "SASL") || s.Credentials != nil {
		mechanisms, err = s.mechanisms()
	}
	return d, mechanisms, err
}

// EnablesTLS reports whether the security.protocol of the properties is SSL or SASL_SSL.
func (s Settings) EnablesTLS() bool {
	return strings.HasSuffix(strings.ToUpper(s.Property("security.protocol")), "SSL")
}

// TLSOfProperties returns the TLS configuration of the ssl.* properties.
func (s Settings) TLSOfProperties() (*tls.Config, error) {
	cfg, err := tlskeys.Client(s.Property)
	if err == nil && s.SkipVerification {
		cfg.InsecureSkipVerify = true
		cfg.VerifyConnection = nil
	}
	return cfg, err
}

// TLSForHost returns a copy of a configuration that verifies the certificate of one broker.
func TLSForHost(cfg *tls.Config, host string) *tls.Config {
	cfg = systemroots.Apply(cfg).Clone()
	cfg.ServerName = host
	acceptCommonName(cfg)
	return cfg
}

// New creates a client, and returns once a broker has responded.
func New(ctx context.Context, s Settings, opts ...kgo.Opt) (*kgo.Client, error) {
	d, mechanisms, err := s.dialerAndMechanisms()
	if err != nil {
		return nil, err
	}
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := d.dial(ctx, network, address)
		if err == nil && s.Wrap != nil {
			conn = s.Wrap(conn)
		}
		return conn, err
	}
	all := []kgo.Opt{kgo.SeedBrokers(s.Brokers...), kgo.ClientID(clientID), kgo.Dialer(dial)}
	if len(mechanisms) > 0 {
		all = append(all, kgo.SASL(mechanisms...))
	}
	client, err := kgo.NewClient(append(all, opts...)...)
	if err != nil {
		return nil, err
	}
	if err := d.await(ctx, client, s); err != nil {
		client.Close()
		return nil, err
	}
	return client, nil
}

// Property returns a property, or its default in the Java client.
func (s Settings) Property(name string) string {
	if v, set := s.Properties[name]; set {
		return strings.TrimSpace(v)
	}
	switch name {
	case "security.protocol":
		return "PLAINTEXT"
	case tlskeys.EndpointIdentification:
		return "https"
	case "ssl.keystore.type", "ssl.truststore.type":
		return "JKS"
	}
	return ""
}

// dialer connects to brokers. A single-broker cluster is always reached at the bootstrap address: the address that the
// broker advertises may be reachable only from elsewhere, for example from outside the container that the tool runs in.
type dialer struct {
	bootstrap []string
	tls       func(host string) *tls.Config // nil for plaintext
	hints     tlshint.Hints
	timeout   time.Duration
	// reached is the bootstrap address that was last connected to. While the cluster has a single broker (dialer.single),
	// this address is used for all connections.
	reached atomic.Pointer[string]
	single  atomic.Bool
}

func (d *dialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	isBootstrap := slices.Contains(d.bootstrap, address)
	if reached := d.reached.Load(); d.single.Load() && !isBootstrap && reached != nil {
		address = *reached
	}
	conn, err := (&net.Dialer{Timeout: d.timeout}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	if isBootstrap {
		d.reached.Store(&address)
	}
	conn = newRenewingConn(conn) // below TLS, which can't continue a write after a timeout
	if d.tls == nil {
		return conn, nil
	}
	host, _, _ := net.SplitHostPort(address)
	encrypted := tls.Client(conn, TLSForHost(d.tls(host), host))
	if err := encrypted.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, cmp.Or(d.hints.Handshake(address, err), fmt.Errorf("%s: %w", address, err))
	}
	return encrypted, nil
}

// ConnectError means that no bootstrap server has accepted a connection within the timeout.
type ConnectError struct {
	Brokers string
	Last    error // the error of the last attempt
}

func (e *ConnectError) Error() string {
	return fmt.Sprintf("cannot connect to %s: %v", e.Brokers, e.Last)
}
func (e *ConnectError) Unwrap() error { return e.Last }

// await waits until a broker responds. Only a failed connection attempt is retried: other errors are permanent.
func (d *dialer) await(parent context.Context, client *kgo.Client, s Settings) error {
	timeout := cmp.Or(s.ConnectTimeout, DefaultConnectTimeout)
	ctx, cancel := context.WithTimeout(parent, max(timeout, s.HandshakeTimeout))
	defer cancel()
	start, notified := time.Now(), s.Waiting == nil
	var unreachable *ConnectError
	for {
		request := kmsg.NewPtrMetadataRequest()
		request.Topics = []kmsg.MetadataRequestTopic{}
		response, err := request.RequestWith(ctx, client)
		if err == nil {
			d.single.Store(len(response.Brokers) == 1 && !s.MultiBroker)
			return nil
		}
		if unreachable != nil && ctx.Err() != nil && d.reached.Load() == nil {
			return unreachable // the timeout has interrupted this attempt, and the previous one knows the cause
		}
		if failed := (*net.OpError)(nil); !errors.As(err, &failed) || failed.Op != "dial" {
			return d.explain(parent, err)
		}
		unreachable = &ConnectError{Brokers: strings.Join(d.bootstrap, ","), Last: err}
		if !notified && time.Since(start) >= noticeDelay {
			s.Waiting(err)
			notified = true
		}
		if time.Since(start) >= timeout || !wake.Sleep(ctx, dialBackoff) {
			return unreachable
		}
	}
}

// Merge returns the entries of both maps. If both have a key, the value in the second map wins.
func Merge(properties, over map[string]string) map[string]string {
	all := maps.Clone(properties)
	if all == nil {
		all = map[string]string{}
	}
	maps.Copy(all, over)
	return all
}
