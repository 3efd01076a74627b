package rpk

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/base/tlshint"
	"github.com/kbroker/kbroker/internal/cli/machine"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// option is one of rpk's client settings. It can be set with -X NAME=VALUE, with the environment variable RPK_NAME, or
// with the flag or variable that older rpk versions use.
type option struct{ name, flag, variable, doc string }

var options = []option{
	{"brokers", "brokers", "REDPANDA_BROKERS", "The brokers, as HOST:PORT,... (default localhost:9092)."},
	{"user", "user", "REDPANDA_SASL_USERNAME", "SASL user name."},
	{"pass", "password", "REDPANDA_SASL_PASSWORD", "SASL password."},
	{"sasl.mechanism", "sasl-mechanism", "REDPANDA_SASL_MECHANISM", "SCRAM-SHA-256, SCRAM-SHA-512 or PLAIN."},
	{"tls.enabled", "tls-enabled", "REDPANDA_TLS_ENABLED", "Connect with TLS."},
	{"tls.ca", "tls-truststore", "REDPANDA_TLS_TRUSTSTORE", "PEM file with the CA certificates to trust."},
	{"tls.cert", "tls-cert", "REDPANDA_TLS_CERT", "PEM file with the client certificate."},
	{"tls.key", "tls-key", "REDPANDA_TLS_KEY", "PEM file with the client key."},
	{"admin.hosts", "api-urls", "REDPANDA_API_ADMIN_ADDRS", "Admin API addresses (default: port 9644 of the brokers)."},
	{name: "tls.insecure_skip_verify"},
}

// otherServices are the prefixes of rpk settings for services other than the Kafka API. Unknown settings with these
// prefixes are accepted and ignored.
var otherServices = []string{"admin.", "registry.", "cloud.", "globals."}

// profile has the connection flags, and the machine whose variables add to them.
type profile struct {
	machine  machine.Machine
	flags    *pflag.FlagSet
	assigned []string // the values of -X
}

func (p *profile) addFlags(f *pflag.FlagSet) {
	p.flags = f
	f.StringArrayVarP(&p.assigned, "config-opt", "X", nil, "A setting as NAME=VALUE: brokers, admin.hosts, user, pass, "+
		"sasl.mechanism, tls.enabled, tls.ca, tls.cert, tls.key, tls.insecure_skip_verify. Repeatable.")
	for _, o := range options {
		if o.flag != "" {
			f.String(o.flag, "", o.doc)
		}
	}
	f.Lookup("tls-enabled").NoOptDefVal = "true"
	f.BoolP("verbose", "v", false, "Has no effect.")
}

// flagAliases maps alternative flag names that scripts use to the canonical names.
func flagAliases(_ *pflag.FlagSet, name string) pflag.NormalizedName {
	return pflag.NormalizedName(cmp.Or(map[string]string{"broker": "brokers", "config": "topic-config",
		"hosts": "api-urls"}[name], name))
}

// values returns the settings. -X overrides flags, which override the environment.
func (p *profile) values() (map[string]string, error) {
	all := map[string]string{}
	for _, o := range options {
		flag, _ := p.flags.GetString(o.flag)
		all[o.name] = cmp.Or(flag, p.machine.Getenv("RPK_"+strings.ToUpper(strings.ReplaceAll(o.name, ".", "_"))),
			p.machine.Getenv(o.variable))
	}
	for _, pair := range p.assigned {
		name, value, assigned := strings.Cut(pair, "=")
		_, known := all[name]
		if !assigned {
			return nil, errors.New("-X must have the form NAME=VALUE")
		}
		if !known && !slices.ContainsFunc(otherServices, func(s string) bool { return strings.HasPrefix(name, s) }) {
			return nil, fmt.Errorf("-X: unknown setting %s. See --help for the list", name)
		}
		all[name] = value
	}
	return all, nil
}

func (p *profile) settings() (s kafkaclient.Settings, err error) {
	v, err := p.values()
	if err != nil {
		return s, err
	}
	brokers := cmp.Or(v["brokers"], p.machine.Getenv("KBROKER_BROKER"), "localhost:9092")
	if s.Brokers, err = kafkaclient.Addresses(brokers); err != nil {
		return s, fmt.Errorf("brokers: %w", err)
	}
	if v["user"] != "" {
		mechanism := strings.ToUpper(cmp.Or(v["sasl.mechanism"], sasl.ScramSHA256))
		if !slices.Contains([]string{sasl.ScramSHA256, sasl.ScramSHA512, sasl.PLAIN}, mechanism) {
			return s, fmt.Errorf("sasl.mechanism must be SCRAM-SHA-256, SCRAM-SHA-512 or PLAIN, not %q", mechanism)
		}
		s.Credentials = &sasl.Password{User: v["user"], Password: v["pass"], Mechanisms: []string{mechanism}}
	}
	s.Hints = tlshint.Hints{Enable: "Pass -X tls.enabled=true", Disable: "Omit the -X options for TLS"}
	cfg, err := p.tlsConfig(v)
	if cfg != nil {
		s.TLS = func(string) *tls.Config { return cfg }
	}
	return s, err
}

// maxCAFile is the maximum size of a CA file.
const maxCAFile = 1 << 20

// tlsConfig returns the TLS configuration, or nil if TLS is disabled.
func (p *profile) tlsConfig(v map[string]string) (*tls.Config, error) {
	on, err := strconv.ParseBool(cmp.Or(v["tls.enabled"], "false"))
	unchecked, err2 := strconv.ParseBool(cmp.Or(v["tls.insecure_skip_verify"], "false"))
	if err != nil || err2 != nil {
		return nil, errors.New("tls.enabled and tls.insecure_skip_verify must be true or false")
	}
	if !on && !unchecked && v["tls.ca"]+v["tls.cert"]+v["tls.key"] == "" {
		return nil, nil
	}
	if !machine.IsHost(p.machine) {
		return nil, machine.ErrTLS
	}
	cfg := &tls.Config{InsecureSkipVerify: unchecked}
	if v["tls.ca"] != "" {
		content, err := kafkaclient.ReadText(v["tls.ca"], maxCAFile)
		cfg.RootCAs = x509.NewCertPool()
		if err == nil && !cfg.RootCAs.AppendCertsFromPEM([]byte(content)) {
			err = errors.New("the file contains no PEM certificate")
		}
		if err != nil {
			return nil, fmt.Errorf("tls.ca: %w", err)
		}
	}
	if v["tls.cert"]+v["tls.key"] != "" {
		pair, err := tls.LoadX509KeyPair(v["tls.cert"], v["tls.key"])
		if err != nil {
			return nil, fmt.Errorf("tls.cert and tls.key: %w", err)
		}
		cfg.Certificates = []tls.Certificate{pair}
	}
	return cfg, nil
}
