package native

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// defaultBroker is the address of a broker on this machine.
const defaultBroker = "localhost:9092"

// brokersVariable is the environment variable for --broker.
const brokersVariable = "KBROKER_BROKER"

// patience is how long a person waits for a broker that doesn't answer.
const patience = 5 * time.Second

// maxAccessFile is the size of the largest file with users or certificates.
const maxAccessFile = 1 << 20

// access has the flags that say how the brokers are reached.
type access struct {
	brokers, clientConfig     string
	user, userFile, mechanism string
	encrypted                 bool
	authority                 string // a file
	registryURL               string
}

// addFlags adds the flags of the commands that connect to brokers.
func (a *access) addFlags(f *pflag.FlagSet) {
	f.StringVarP(&a.brokers, "broker", "b", "", "The brokers, as HOST:PORT,... (default "+defaultBroker+", or $"+
		brokersVariable+").")
	f.StringVar(&a.mechanism, "mechanism", "", "How --user logs in: SCRAM-SHA-256, SCRAM-SHA-512 or PLAIN "+
		"(default: the first SCRAM that the broker has).")
	f.BoolVar(&a.encrypted, "tls", false, "Encrypt. A broker on another machine needs a certificate of a known authority.")
	a.addLoginFlags(f)
}

// addLoginFlags adds the flags that count for a schema registry, too.
func (a *access) addLoginFlags(f *pflag.FlagSet) {
	f.StringVar(&a.clientConfig, "client-config", "",
		"A properties file with the login, as Java's clients have it: security.protocol, sasl.*, ssl.*.")
	f.StringVar(&a.user, "user", "", "Log in, as NAME:PASSWORD.")
	f.StringVar(&a.userFile, "user-file", "", "Log in as the first user of a file with a NAME:PASSWORD in each line.")
	f.StringVar(&a.authority, "tls-ca", "", "Encrypt, and trust only the authorities in this PEM file.")
}

// login returns the user of the flags; nil if there is none. Errors show no password.
func (a *access) login() (*sasl.Password, error) {
	flag, line := "user", a.user
	switch {
	case a.user != "" && a.userFile != "":
		return nil, errors.New("user: not together with --user-file")
	case a.userFile != "":
		content, err := kafkaclient.ReadText(a.userFile, maxAccessFile)
		if err != nil {
			return nil, fmt.Errorf("user-file: %w", err)
		}
		flag = "user-file"
		for l := range strings.Lines(content) {
			if l = strings.TrimSpace(l); line == "" && !strings.HasPrefix(l, "#") {
				line = l
			}
		}
	case a.user == "" && a.mechanism != "":
		return nil, errors.New("mechanism: there is no user (allowed: together with --user or --user-file)")
	case a.user == "":
		return nil, nil
	}
	name, password, _ := strings.Cut(line, ":")
	if name == "" || password == "" {
		return nil, fmt.Errorf("%s: the user is not NAME:PASSWORD", flag)
	}
	p := &sasl.Password{User: name, Password: password, Mechanisms: []string{sasl.ScramSHA256, sasl.ScramSHA512}}
	if m := strings.ToUpper(a.mechanism); m == sasl.PLAIN || slices.Contains(p.Mechanisms, m) {
		p.Mechanisms = []string{m}
	} else if m != "" {
		return nil, fmt.Errorf("mechanism: %q isn't known (allowed: SCRAM-SHA-256, SCRAM-SHA-512, PLAIN)", a.mechanism)
	}
	return p, nil
}

// trust returns how connections are encrypted. Without --tls-ca, any certificate will do on this machine, as for the
// program's other commands: the authority that a broker makes is in its data directory, which others may not read.
func (a *access) trust() (func(host string) *tls.Config, error) {
	if a.authority == "" {
		return func(host string) *tls.Config { return &tls.Config{InsecureSkipVerify: config.IsLoopback(host)} }, nil
	}
	content, err := kafkaclient.ReadText(a.authority, maxAccessFile)
	if err != nil {
		return nil, fmt.Errorf("tls-ca: %w", err)
	}
	cfg := &tls.Config{RootCAs: x509.NewCertPool()}
	if !cfg.RootCAs.AppendCertsFromPEM([]byte(content)) {
		return nil, fmt.Errorf("tls-ca: %s has no certificate in PEM", a.authority)
	}
	return func(string) *tls.Config { return cfg }, nil
}

// settings returns how to connect.
func (a *access) settings() (s kafkaclient.Settings, err error) {
	s.Patience = patience
	if s.Brokers, err = kafkaclient.Addresses(cmp.Or(a.brokers, os.Getenv(brokersVariable), defaultBroker)); err != nil {
		return s, fmt.Errorf("broker: %w", err)
	}
	if a.clientConfig != "" {
		if s.Properties, err = kafkaclient.ReadProperties(a.clientConfig); err != nil {
			return s, fmt.Errorf("client-config: %w", err)
		}
	}
	if s.Login, err = a.login(); err != nil {
		return s, err
	}
	// A file that asks for encryption says whom to trust, too.
	if a.authority != "" || a.encrypted && !strings.Contains(strings.ToUpper(s.Properties["security.protocol"]), "SSL") {
		s.TLS, err = a.trust()
	}
	return s, err
}

// dial makes a client. It must be closed.
func (a *access) dial(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
	settings, err := a.settings()
	if err != nil {
		return nil, err
	}
	client, err := kafkaclient.New(ctx, settings, opts...)
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted && settings.TLS != nil {
		return nil, fmt.Errorf("%w (allowed: --tls-ca with its authority; kbroker's is tls-authority.pem in its data "+
			"directory)", err)
	}
	if errors.Is(err, kerr.UnsupportedSaslMechanism) && settings.Login != nil {
		return nil, fmt.Errorf("%w (allowed: another --mechanism, such as PLAIN)", err)
	}
	return client, err
}

// connect makes the session's client. It must be closed.
func (s *Session) connect(ctx context.Context, opts ...kgo.Opt) (err error) {
	if s.client, err = s.dial(ctx, opts...); err == nil {
		s.admin = kadm.NewClient(s.client)
	}
	return err
}
