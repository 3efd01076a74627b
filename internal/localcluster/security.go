package localcluster

import (
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/broker/security"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/control"
)

// testUser is the SASL user, as NAME:PASSWORD, of a test broker that has no configured users.
const testUser = "test:test-secret"

var securityProtocols = []string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}

// Security is a temporary TLS and SASL configuration for the brokers of a test. Its private keys exist only in memory;
// the only file is the CA certificate.
type Security struct {
	// Flags and Settings must be added to the brokers' configuration.
	Flags    map[string]string
	Settings map[string]string

	dir, caPEM string
	// registryTLS is the TLS configuration of the schema registry's port, which --tls doesn't cover. It is nil unless the
	// security protocol uses TLS.
	registryTLS  *tls.Config
	registryPort int
	stopRegistry func()
}

// NewSecurity generates the certificate and user that brokers with this configuration need for a security.protocol. ""
// means PLAINTEXT.
func NewSecurity(protocol string, cfg *config.Config) (*Security, error) {
	protocol = strings.ToUpper(protocol)
	if protocol != "" && !slices.Contains(securityProtocols, protocol) {
		return nil, fmt.Errorf("unknown security protocol %q. It must be one of %s", protocol,
			strings.Join(securityProtocols, ", "))
	}
	s := &Security{Flags: map[string]string{}, Settings: map[string]string{}}
	if strings.HasPrefix(protocol, "SASL") && len(cfg.Users()) == 0 {
		s.Flags["user"] = testUser
	}
	if !strings.HasSuffix(protocol, "SSL") && !cfg.TLS().On {
		return s, nil
	}

	s.Flags["tls"] = "true"
	hasKey := cfg.TLS().CertFile != "" || cfg.Static.IsSet(tlskeys.KeystoreLocation) ||
		cfg.Static.IsSet(tlskeys.KeystoreKey)
	brokerGeneratesKey := cfg.TLS().On && (!cfg.InMemory() || cfg.TLS().HTTP)
	if hasKey || brokerGeneratesKey {
		return s, nil
	}
	if err := s.createCertificate(security.CertificateNames(cfg)); err != nil {
		return nil, errors.Join(fmt.Errorf("failed to create a TLS certificate: %w", err), s.Close())
	}
	if !strings.HasSuffix(protocol, "SSL") {
		s.registryTLS = nil
	}
	return s, nil
}

func (s *Security) createCertificate(names []string) (err error) {
	if s.dir, err = os.MkdirTemp("", "kbroker-tls-"); err != nil {
		return err
	}
	generated, err := tlskeys.Generate(s.dir, names, time.Now())
	if err != nil {
		return err
	}
	ca, errCA := os.ReadFile(generated.CAFile)
	certificate, errCertificate := os.ReadFile(generated.Certificate)
	key, errKey := os.ReadFile(generated.Key)
	pair, errPair := tls.X509KeyPair(certificate, key)
	s.caPEM = string(ca)
	s.registryTLS = &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}
	s.Settings = map[string]string{"ssl.keystore.type": "PEM", "ssl.keystore.certificate.chain": string(certificate),
		tlskeys.KeystoreKey: string(key)}
	return errors.Join(errCA, errCertificate, errKey, errPair, os.RemoveAll(s.dir), os.Mkdir(s.dir, 0o700),
		os.WriteFile(generated.CAFile, ca, 0o600))
}

// ForClients returns the client security settings for a broker's first listener, or nil for PLAINTEXT.
func (s *Security) ForClients(cfg *config.Config) *control.Security {
	protocol := cfg.Listeners[0].Protocol
	if !protocol.TLS() && !protocol.SASL() {
		return nil
	}
	c := &control.Security{Protocol: protocol.String(), RegistryPort: s.registryPort}
	if user, password := cfg.FirstUser(); protocol.SASL() && user != "" {
		c.Mechanism, c.Username, c.Password = "PLAIN", user, string(password)
	}
	if s.dir != "" {
		c.CAFile, c.CA = tlskeys.CAFileIn(s.dir), s.caPEM
	} else if protocol.TLS() && !cfg.InMemory() {
		file := tlskeys.CAFileIn(cfg.DataDirs[0])
		// The CA file doesn't exist if the user supplied the certificate.
		if ca, err := os.ReadFile(file); err == nil {
			c.CAFile, c.CA = file, string(ca)
		}
	}
	return c
}

// Close closes the port of ServeRegistry and removes the CA certificate.
func (s *Security) Close() error {
	if s == nil || s.dir == "" {
		return nil
	}
	if s.stopRegistry != nil {
		s.stopRegistry()
	}
	return os.RemoveAll(s.dir)
}
