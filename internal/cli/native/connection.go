package native

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/base/errno"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// defaultBroker is the default bootstrap address.
const defaultBroker = "localhost:9092"

// brokersVariable is the environment variable for --broker.
const brokersVariable = "KBROKER_BROKER"

// requestTimeout is how long a command waits for an unresponsive broker.
const requestTimeout = 5 * time.Second

// maxCredentialFileBytes is the maximum size of a user file or a CA file.
const maxCredentialFileBytes = 1 << 20

// connectionFlags holds the values of the flags for brokers, TLS and SASL.
type connectionFlags struct {
	brokers, clientConfig     string
	user, userFile, mechanism string
	encrypted                 bool
	caFile                    string // the CA file
	registryURL               string
	// file holds the contents of --client-config, once they have been read.
	file kafkaclient.ClientConfig
	// wrap, if not nil, wraps the connections to brokers.
	wrap func(net.Conn) net.Conn
	// warn prints a notice. It is nil during shell completion, and once it has been used.
	warn func(format string, args ...any)
}

// addFlags adds the flags of the commands that connect to brokers.
func (a *connectionFlags) addFlags(f *pflag.FlagSet) {
	f.StringVarP(&a.brokers, "broker", "b", "", "Bootstrap servers, as `HOST:PORT`, separated by commas. The default is $"+
		brokersVariable+", the address in --client-config, or "+defaultBroker+".")
	f.StringVar(&a.mechanism, "mechanism", "", "SASL `MECHANISM` for --user: SCRAM-SHA-256, SCRAM-SHA-512 or PLAIN. The "+
		"default is the first SCRAM mechanism that the broker supports.")
	f.BoolVar(&a.encrypted, "tls", false, "Connect with TLS. The broker's certificate is verified against the system's "+
		"CAs. Verification is skipped for loopback addresses.")
	a.addAuthFlags(f, "Properties `FILE` of a Java client, librdkafka or kcat, with bootstrap.servers, "+
		"security.protocol, sasl.* and ssl.* settings.")
}

// addAuthFlags adds the flags that also apply to a schema registry.
func (a *connectionFlags) addAuthFlags(f *pflag.FlagSet, clientConfigUsage string) {
	f.StringVar(&a.clientConfig, "client-config", "", clientConfigUsage)
	f.StringVar(&a.user, "user", "", "Authenticate as `NAME:PASSWORD`.")
	f.StringVar(&a.userFile, "user-file", "",
		"Authenticate as the first user in this `FILE`, which has one NAME:PASSWORD per line.")
	f.StringVar(&a.caFile, "tls-ca", "", "Connect with TLS, and trust only the CAs in this PEM `FILE`.")
}

// credentials returns the credentials from the flags, or nil if there are none. Errors never contain the password.
func (a *connectionFlags) credentials() (*sasl.Password, error) {
	flag, line := "user", a.user
	switch {
	case a.user != "" && a.userFile != "":
		return nil, errors.New("--user and --user-file cannot be used together")
	case a.userFile != "":
		content, err := kafkaclient.ReadText(a.userFile, maxCredentialFileBytes)
		if err != nil {
			return nil, fmt.Errorf("--user-file: %w", err)
		}
		flag = "user-file"
		for l := range strings.Lines(content) {
			l = strings.TrimSpace(l)
			if line == "" && !strings.HasPrefix(l, "#") {
				line = l
			}
		}
	case a.user == "" && a.mechanism != "":
		return nil, errors.New("--mechanism requires --user or --user-file")
	case a.user == "":
		return nil, nil
	}
	name, password, _ := strings.Cut(line, ":")
	if name == "" || password == "" {
		return nil, fmt.Errorf("--%s: the user must be given as NAME:PASSWORD", flag)
	}
	p := &sasl.Password{User: name, Password: password, Mechanisms: []string{sasl.ScramSHA256, sasl.ScramSHA512}}
	if m := strings.ToUpper(a.mechanism); m == sasl.PLAIN || slices.Contains(p.Mechanisms, m) {
		p.Mechanisms = []string{m}
	} else if m != "" {
		return nil, fmt.Errorf("invalid --mechanism %q: must be SCRAM-SHA-256, SCRAM-SHA-512 or PLAIN", a.mechanism)
	}
	return p, nil
}

// tlsConfig returns the TLS configuration. Without --tls-ca, certificates of loopback addresses are not verified, as in
// the other kbroker commands. The reason is that a broker keeps its generated CA in its data directory, which the user
// may have no permission to read.
func (a *connectionFlags) tlsConfig() (func(host string) *tls.Config, error) {
	if a.caFile == "" {
		return func(host string) *tls.Config { return &tls.Config{InsecureSkipVerify: config.IsLoopback(host)} }, nil
	}
	content, err := kafkaclient.ReadText(a.caFile, maxCredentialFileBytes)
	if err != nil {
		return nil, fmt.Errorf("--tls-ca: %w", err)
	}
	cfg := &tls.Config{RootCAs: x509.NewCertPool()}
	if !cfg.RootCAs.AppendCertsFromPEM([]byte(content)) {
		return nil, fmt.Errorf("--tls-ca: %s contains no PEM certificate", a.caFile)
	}
	return func(string) *tls.Config { return cfg }, nil
}

// clientConfigFile returns the contents of --client-config, which are empty without that flag. It reads the file only
// once, because that may be a pipe.
func (a *connectionFlags) clientConfigFile() (kafkaclient.ClientConfig, error) {
	if a.clientConfig == "" || a.file.Properties != nil {
		return a.file, nil
	}
	file, err := kafkaclient.ReadClientConfig(a.clientConfig)
	if err != nil {
		return file, fmt.Errorf("--client-config: %w", err)
	}
	a.file = file
	return file, nil
}

// settings returns the client settings from the flags.
func (a *connectionFlags) settings() (s kafkaclient.Settings, err error) {
	s.ConnectTimeout, s.Wrap = requestTimeout, a.wrap
	file, err := a.clientConfigFile()
	if err != nil {
		return s, err
	}
	s.Properties = file.Properties
	s.SkipVerification = file.SkipVerification
	a.reportUnsupported(file.Unsupported)

	source, brokers := "--broker", cmp.Or(a.brokers, os.Getenv(brokersVariable))
	if ofFile, set := s.Properties["bootstrap.servers"]; brokers == "" && set {
		source, brokers = "bootstrap.servers in "+a.clientConfig, ofFile
	} else if brokers == "" {
		brokers = defaultBroker
	}
	if s.Brokers, err = kafkaclient.Addresses(brokers); err != nil {
		return s, fmt.Errorf("%s: %w", source, err)
	}

	if s.Credentials, err = a.credentials(); err != nil {
		return s, err
	}
	// If the properties file enables TLS, the trust store from that file is used, unless --tls-ca is given.
	fileEnablesTLS := strings.Contains(strings.ToUpper(s.Properties["security.protocol"]), "SSL")
	if a.caFile != "" || (a.encrypted && !fileEnablesTLS) {
		s.TLS, err = a.tlsConfig()
	}
	return s, err
}

// reportUnsupported names the security settings of --client-config that are ignored, at most once.
func (a *connectionFlags) reportUnsupported(names []string) {
	if len(names) == 0 || a.warn == nil {
		return
	}
	a.warn("Ignoring unsupported security settings in --client-config: %s.", strings.Join(names, ", "))
	a.warn = nil
}

// dial creates a client, which the caller must close.
func (a *connectionFlags) dial(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
	settings, err := a.settings()
	if err != nil {
		return nil, err
	}
	client, err := kafkaclient.New(ctx, settings, opts...)
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted && settings.TLS != nil {
		return nil, fmt.Errorf("%w. Pass the broker's CA certificate with --tls-ca. If the broker generated its own CA, "+
			"the file is tls-authority.pem in the broker's data directory", err)
	}
	if failed, ok := errors.AsType[*kafkaclient.ConnectError](err); ok && errno.Is(err, syscall.ECONNREFUSED) {
		return nil, fmt.Errorf("cannot connect to %s: nothing listens there (connection refused). Start a broker with "+
			"'%s', or name another one with --broker HOST:PORT", failed.Brokers, startCommand(failed.Brokers))
	}
	if errors.Is(err, kerr.UnsupportedSaslMechanism) && settings.Credentials != nil {
		return nil, fmt.Errorf("%w. Try another --mechanism, such as PLAIN", err)
	}
	return client, err
}

// startCommand returns the command that starts a broker at the first of some addresses.
func startCommand(brokers string) string {
	if first, _, _ := strings.Cut(brokers, ","); first != defaultBroker {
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
