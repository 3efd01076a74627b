// Package kafkaclient makes clients of any Kafka for the command-line tools, with the settings that Java's clients
// have.
package kafkaclient

import (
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
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// DefaultPatience is how long a tool waits for a broker that doesn't answer yet. Scripts often call a tool while the
	// broker is still starting. Kafka's own tools wait as long.
	DefaultPatience = time.Minute
	// dialPause is the time between two attempts to connect.
	dialPause = 100 * time.Millisecond
	// quietWait is how long people wait without a word.
	quietWait = 2 * time.Second
	dialTime  = 10 * time.Second
	// clientID is what brokers show of the tools.
	clientID = "kbroker-tools"
)

// Settings say how to reach the brokers.
type Settings struct {
	// Brokers are the addresses to begin with, as HOST:PORT.
	Brokers []string
	// Properties are those of Java's clients: security.protocol, sasl.*, ssl.*. Others are ignored.
	Properties map[string]string
	// TLS returns how the connection to an address is encrypted, whatever Properties say. It may be nil.
	TLS func(host string) *tls.Config
	// Login is used in place of a login in Properties. It may be nil.
	Login *sasl.Password
	// Patience is how long to wait for the first answer; 0 for DefaultPatience.
	Patience time.Duration
	// Waiting is called once if the first answer takes long, with the reason. It may be nil.
	Waiting func(error)
}

// Addresses splits a list such as host1:9092,host2:9092. A missing port is 9092.
func Addresses(list string) (addresses []string, err error) {
	for a := range strings.SplitSeq(list, ",") {
		a = strings.TrimSpace(a)
		if _, rest, named := strings.Cut(a, "://"); named { // people copy it from listeners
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
		return nil, errors.New("no broker is named (allowed: HOST:PORT)")
	}
	return addresses, nil
}

// access returns how to reach the brokers, and how to log in there.
func (s Settings) access() (d *dialer, logins []franzsasl.Mechanism, err error) {
	d = &dialer{first: s.Brokers, tls: s.TLS}
	protocol := strings.ToUpper(s.Property("security.protocol"))
	switch protocol {
	case "", "PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL":
	default:
		return nil, nil, fmt.Errorf("security.protocol: %q isn't known (allowed: PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL)",
			protocol)
	}
	if strings.HasSuffix(protocol, "SSL") && d.tls == nil {
		cfg, err := tlskeys.Client(s.Property)
		if err != nil {
			return nil, nil, err
		}
		d.tls = func(string) *tls.Config { return cfg }
	}
	if strings.HasPrefix(protocol, "SASL") || s.Login != nil {
		logins, err = s.logins()
	}
	return d, logins, err
}

// New connects, and returns once a broker has answered.
func New(ctx context.Context, s Settings, opts ...kgo.Opt) (*kgo.Client, error) {
	d, logins, err := s.access()
	if err != nil {
		return nil, err
	}
	all := []kgo.Opt{kgo.SeedBrokers(s.Brokers...), kgo.ClientID(clientID), kgo.Dialer(d.dial)}
	if len(logins) > 0 {
		all = append(all, kgo.SASL(logins...))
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

func (s Settings) patience() time.Duration {
	if s.Patience > 0 {
		return s.Patience
	}
	return DefaultPatience
}

// Property returns a property, or the default that it has in Java's clients.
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

// Password returns who logs in, and how.
func (s Settings) Password() (p sasl.Password, err error) {
	if s.Login != nil {
		return *s.Login, nil
	}
	const jaas = "sasl.jaas.config"
	entries, err := sasl.ParseJAAS(s.Properties[jaas])
	if err == nil {
		p, err = sasl.ClientPassword(entries[0], s.Property("sasl.mechanism"))
	}
	if err != nil {
		return p, fmt.Errorf("%s: %w", jaas, err)
	}
	return p, nil
}

// logins returns the mechanisms to log in with.
func (s Settings) logins() ([]franzsasl.Mechanism, error) {
	p, err := s.Password()
	if err != nil {
		return nil, err
	}
	var all []franzsasl.Mechanism
	for _, m := range p.Mechanisms {
		switch m {
		case sasl.PLAIN:
			all = append(all, plain.Auth{User: p.User, Pass: p.Password}.AsMechanism())
		case sasl.ScramSHA256:
			all = append(all, scram.Auth{User: p.User, Pass: p.Password}.AsSha256Mechanism())
		case sasl.ScramSHA512:
			all = append(all, scram.Auth{User: p.User, Pass: p.Password}.AsSha512Mechanism())
		}
	}
	return all, nil
}

// dialer connects to brokers. A cluster with one broker is always reached at the address that the user gave: what it
// advertises may be good for others only, for example outside the container that the tool runs in.
type dialer struct {
	first []string
	tls   func(host string) *tls.Config // nil for none
	alone atomic.Bool
}

func (d *dialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if d.alone.Load() && !slices.Contains(d.first, address) {
		address = d.first[0]
	}
	conn, err := (&net.Dialer{Timeout: dialTime}).DialContext(ctx, network, address)
	if err != nil || d.tls == nil {
		return conn, err
	}
	host, _, _ := net.SplitHostPort(address)
	cfg := d.tls(host).Clone()
	cfg.ServerName = host
	encrypted := tls.Client(conn, cfg)
	if err := encrypted.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("%s: %w", address, err)
	}
	return encrypted, nil
}

// await waits until a broker answers. Only a refused connection is tried again: all else won't change by itself.
func (d *dialer) await(ctx context.Context, client *kgo.Client, s Settings) error {
	ctx, cancel := context.WithTimeout(ctx, s.patience())
	defer cancel()
	began, told := time.Now(), s.Waiting == nil
	for {
		request := kmsg.NewPtrMetadataRequest()
		request.Topics = []kmsg.MetadataRequestTopic{}
		response, err := request.RequestWith(ctx, client)
		if err == nil {
			d.alone.Store(len(response.Brokers) == 1)
			return nil
		}
		if refused := (*net.OpError)(nil); !errors.As(err, &refused) || refused.Op != "dial" {
			return fmt.Errorf("%s: %w", strings.Join(d.first, ","), err)
		}
		if !told && time.Since(began) >= quietWait {
			s.Waiting(err)
			told = true
		}
		if !wake.Sleep(ctx, dialPause) {
			return fmt.Errorf("nothing listens at %s: %w", strings.Join(d.first, ","), err)
		}
	}
}

// Merge returns properties with others over them.
func Merge(properties, over map[string]string) map[string]string {
	all := maps.Clone(properties)
	if all == nil {
		all = map[string]string{}
	}
	maps.Copy(all, over)
	return all
}
