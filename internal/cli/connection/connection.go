// Package connection decides where kbroker's own commands connect, with which TLS settings, and as which user. It does
// so for the Kafka listeners, the broker's HTTP port and the schema registry.
//
// Flags come first, then the client properties file. KBROKER_CLIENT_CONFIG names the file of the saved connection,
// which a command uses if it has no address of its own (saved.go). The rules for secrets are:
//
//   - Those of the saved connection go only to the addresses in its file.
//   - A file's password goes to no HTTP port but the file's own, that of brokers on this machine, or another machine's
//     that KBROKER_HTTP or KBROKER_REGISTRY names.
//   - It goes to a registry's URL only if the file says SASL_INHERIT.
//   - If a flag or the file asks for TLS, no password goes to another machine in clear, unless a URL says http://.
package connection

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/base/tlshint"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// The environment variables that are the defaults of flags.
const (
	ClientConfigVariable = "KBROKER_CLIENT_CONFIG"
	BrokersVariable      = "KBROKER_BROKER"
	RegistryVariable     = "KBROKER_REGISTRY_URL"
)

// The descriptions of flags that client and operations commands share.
const (
	SavedUsage = "The default is $" + ClientConfigVariable + ", unless a flag or a variable names the broker."
	CAUsage    = "Connect with TLS, and trust only the CAs in this PEM `FILE`."
)

// DefaultBroker is the default bootstrap address.
const DefaultBroker = "localhost:9092"

// maxCredentialFileBytes is the maximum size of a user file or a CA file.
const maxCredentialFileBytes = 1 << 20

// Flags holds what a command line says about its connection. Zero values stand for flags that aren't given.
type Flags struct {
	Brokers, ClientConfig     string
	User, UserFile, Mechanism string
	TLS                       bool
	CAFile                    string
	// HTTP is the broker's HTTP port, as HOST:PORT with an optional scheme.
	HTTP        string
	HTTPTLS     *bool
	RegistryURL string

	// CommandLine, if not nil, has the parsed flags, which tell an empty value from an absent flag.
	CommandLine *pflag.FlagSet
	// Warn, if not nil, prints a notice.
	Warn func(format string, args ...any)

	// file is nil until the client properties have been chosen.
	file *File
}

// File is a command's client properties file. It is zero if the command has none.
type File struct {
	kafkaclient.ClientConfig
	Path string
	// IsSaved is set for the saved connection, which the command line doesn't name.
	IsSaved bool

	// chosenURL is the file's HTTP port that has accepted a connection, or "". A command stays with it, because not every
	// request may be repeated.
	chosenURL string
}

// ChooseFile reads the file of --client-config. Without that flag, it reads the saved connection, if that applies.
// Only the first call decides and reads, because the file may be a pipe.
func (f *Flags) ChooseFile(kind Kind) (_ File, err error) {
	if f.file != nil {
		return *f.file, nil
	}
	file, source := File{Path: f.ClientConfig}, "--client-config"
	if file.Path == "" {
		if file.Path, err = f.savedPath(kind); err != nil {
			return File{}, err
		}
		file.IsSaved, source = file.Path != "", ClientConfigVariable
	}
	if file.Path != "" {
		if file.ClientConfig, err = kafkaclient.ReadClientConfig(file.Path); err != nil {
			return File{}, fmt.Errorf("%s: %w", source, err)
		}
	}

	if len(file.Unsupported) > 0 && f.Warn != nil {
		f.Warn("Ignoring unsupported security settings in %s: %s.", source, strings.Join(file.Unsupported, ", "))
	}
	f.file = &file
	return file, nil
}

// File returns the file that ChooseFile has chosen. Without an earlier call, it chooses for a Kafka client.
func (f *Flags) File() (File, error) { return f.ChooseFile(KafkaClient) }

// Settings returns the settings of the file alone.
func (file File) Settings() kafkaclient.Settings {
	return kafkaclient.Settings{Properties: file.Properties, SkipVerification: file.SkipVerification}
}

func (file File) enablesTLS() bool { return file.Settings().EnablesTLS() }

// asksForTLS reports whether a flag or the file enables TLS.
func (f *Flags) asksForTLS(file File) bool { return f.TLS || f.CAFile != "" || file.enablesTLS() }

// Kafka returns the settings for the Kafka listeners.
func (f *Flags) Kafka() (s kafkaclient.Settings, err error) {
	file, err := f.File()
	if err != nil {
		return s, err
	}
	s = file.Settings()
	s.Hints = file.kafkaHints()
	if s.Brokers, err = f.brokers(file); err != nil {
		return s, err
	}
	if s.Credentials, err = f.Credentials(); err != nil {
		return s, err
	}

	// If the file enables TLS, its trust store is used, unless --tls-ca is given.
	switch {
	case f.CAFile != "":
		trusted, err := f.trustedCAs()
		s.TLS = func(string) *tls.Config { return trusted }
		return s, err
	case f.TLS && !file.enablesTLS():
		s.TLS = defaultTLS
	}
	return s, nil
}

func (f *Flags) brokers(file File) ([]string, error) {
	source, list := "--broker", cmp.Or(f.Brokers, os.Getenv(BrokersVariable))
	ofFile, isInFile := file.Properties["bootstrap.servers"]
	switch {
	case list != "":
	case isInFile:
		source, list = "bootstrap.servers in "+file.Path, ofFile
	case file.IsSaved:
		return nil, fmt.Errorf("%s, the file in %s, names no broker. Add bootstrap.servers=HOST:PORT to it", file.Path,
			ClientConfigVariable)
	default:
		list = DefaultBroker
	}
	addresses, err := kafkaclient.Addresses(list)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", source, err)
	}
	return addresses, nil
}

// generatedCA says where to find the CA of a broker that was started with --tls.
const generatedCA = "If the broker generated its own CA, the file is tls-authority.pem in the broker's data directory"

// KafkaFlagHints are for a Kafka listener whose TLS settings are flags.
var KafkaFlagHints = tlshint.Hints{Enable: "Pass --tls, or --tls-ca FILE for a private CA",
	Disable: "Omit --tls and --tls-ca", Trust: "Pass the broker's CA certificate with --tls-ca. " + generatedCA}

func (file File) kafkaHints() tlshint.Hints {
	h := KafkaFlagHints
	if file.Path != "" {
		h.Enable = kafkaclient.PropertyHints.Enable + " in " + file.Path + ", or pass --tls"
	}
	if file.enablesTLS() {
		h.Disable = kafkaclient.PropertyHints.Disable + " in " + file.Path
		h.Trust = file.trustHint()
	}
	return h
}

func (file File) trustHint() string {
	return "Set ssl.truststore.location in " + file.Path + " to the broker's CA certificate, or pass --tls-ca. " +
		generatedCA
}

func (f *Flags) hasUser() bool { return f.User != "" || f.UserFile != "" }

// Credentials returns the credentials from the flags, or nil if there are none. Errors never contain the password.
func (f *Flags) Credentials() (*sasl.Password, error) {
	flag, line := "user", f.User
	switch {
	case f.User != "" && f.UserFile != "":
		return nil, errors.New("--user and --user-file cannot be used together")
	case f.UserFile != "":
		content, err := kafkaclient.ReadText(f.UserFile, maxCredentialFileBytes)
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
	case f.User == "" && f.Mechanism != "":
		return nil, errors.New("--mechanism requires --user or --user-file")
	case f.User == "":
		return nil, nil
	}
	name, password, _ := strings.Cut(line, ":")
	if name == "" || password == "" {
		return nil, fmt.Errorf("--%s: the user must be given as NAME:PASSWORD", flag)
	}
	p := &sasl.Password{User: name, Password: password, Mechanisms: []string{sasl.ScramSHA256, sasl.ScramSHA512}}
	if m := strings.ToUpper(f.Mechanism); m == sasl.PLAIN || slices.Contains(p.Mechanisms, m) {
		p.Mechanisms = []string{m}
	} else if m != "" {
		return nil, fmt.Errorf("invalid --mechanism %q: must be SCRAM-SHA-256, SCRAM-SHA-512 or PLAIN", f.Mechanism)
	}
	return p, nil
}

// login returns the user of the flags, or else that of the file. It is zero if there is none.
func (f *Flags) login(file File) (sasl.Password, error) {
	s := file.Settings()
	var err error
	if s.Credentials, err = f.Credentials(); err != nil {
		return sasl.Password{}, err
	}
	if login, err := s.Password(); err == nil {
		return login, nil
	}
	return sasl.Password{}, nil // the file has no password, or uses a mechanism without one
}

// defaultTLS is for a command that names no CA. It accepts any certificate on loopback, because a broker keeps its
// generated CA in its data directory, which the user may have no permission to read.
func defaultTLS(host string) *tls.Config {
	return &tls.Config{InsecureSkipVerify: config.IsLoopback(host)}
}

// trustedCAs returns the TLS configuration of --tls-ca.
func (f *Flags) trustedCAs() (*tls.Config, error) {
	content, err := kafkaclient.ReadText(f.CAFile, maxCredentialFileBytes)
	if err != nil {
		return nil, fmt.Errorf("--tls-ca: %w", err)
	}
	cfg := &tls.Config{RootCAs: x509.NewCertPool()}
	if !cfg.RootCAs.AppendCertsFromPEM([]byte(content)) {
		return nil, fmt.Errorf("--tls-ca: %s contains no PEM certificate", f.CAFile)
	}
	return cfg, nil
}
