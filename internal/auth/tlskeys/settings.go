// Package tlskeys reads TLS keys and certificates from the places that Kafka's settings name: PEM files, PEM text in
// the settings themselves, PKCS#12 and JKS stores. From them and the other ssl.* settings it builds the configuration
// of a server.
//
// Every error is one line that starts with the name of the setting at fault (SettingError). No error, and no String
// method, has a password or a part of a key in it.
//
// Left out: settings that name Java classes, providers and algorithms (ssl.provider, ssl.keymanager.algorithm and so
// on) have no meaning here. The exception is ssl.engine.factory.class, which is rejected, because such a class may
// check more than this package does.
package tlskeys

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"time"
)

// Settings returns a setting of a listener by Kafka's name; "" if it isn't set.
type Settings func(name string) string

// The settings that this package reads.
const (
	KeystoreLocation   = "ssl.keystore.location"
	KeystoreType       = "ssl.keystore.type"
	KeystorePassword   = "ssl.keystore.password"
	KeystoreKey        = "ssl.keystore.key"
	KeystoreChain      = "ssl.keystore.certificate.chain"
	KeyPassword        = "ssl.key.password"
	TruststoreLocation = "ssl.truststore.location"
	TruststoreType     = "ssl.truststore.type"
	TruststorePassword = "ssl.truststore.password"
	TruststoreCerts    = "ssl.truststore.certificates"
	ClientAuth         = "ssl.client.auth"
	EnabledProtocols   = "ssl.enabled.protocols"
	CipherSuites       = "ssl.cipher.suites"
	EngineFactory      = "ssl.engine.factory.class"
	// CertificateFile and KeyFile are kbroker's own --tls-cert and --tls-key: PEM files that count where a listener has no
	// key store of Kafka's.
	CertificateFile = "tls-cert"
	KeyFile         = "tls-key"

	defaultEngineFactory  = "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory"
	typePEM               = "PEM"
	typeJKS, typePKCS12   = "JKS", "PKCS12"
	allowedStoreTypes     = "must be PEM, PKCS12 or JKS"
	allowedProtocols      = "must be TLSv1.2 or TLSv1.3"
	allowedClientAuthText = "must be none, requested or required"
)

// SettingError reports which setting is at fault, and why.
type SettingError struct {
	Setting string
	Err     error
}

func (e *SettingError) Error() string { return e.Setting + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *SettingError) Unwrap() error { return e.Err }

func wrong(setting, format string, args ...any) error {
	return &SettingError{Setting: setting, Err: fmt.Errorf(format, args...)}
}

// errNoKey reports that no setting names a key.
var errNoKey = errors.New("it isn't set, but a server needs a key; set it to a PEM, PKCS12 or JKS file")

// Server returns the TLS configuration of a listener.
func Server(s Settings) (*tls.Config, error) {
	if class := s(EngineFactory); class != "" && class != defaultEngineFactory {
		return nil, wrong(EngineFactory, "Java classes can't be loaded; leave it empty")
	}
	pairs, err := keyStore(s)
	if err != nil {
		return nil, err
	}
	if len(pairs) == 0 {
		return nil, &SettingError{KeystoreLocation, errNoKey}
	}
	cfg := &tls.Config{Certificates: pairs, MinVersion: tls.VersionTLS12,
		// Kafka clients read whole responses, so nothing is gained by starting with small records.
		DynamicRecordSizingDisabled: true}
	if err := protocols(cfg, s); err != nil {
		return nil, err
	}
	trusted, err := trustStore(s) // read even without client authentication: a broken one is reported at startup
	if err != nil {
		return nil, err
	}
	switch auth := s(ClientAuth); strings.ToLower(auth) {
	case "", "none":
		return cfg, nil
	case "requested":
		cfg.ClientAuth = tls.VerifyClientCertIfGiven
	case "required":
		cfg.ClientAuth = tls.RequireAndVerifyClientCert
	default:
		return nil, wrong(ClientAuth, "unknown value %q; it %s", auth, allowedClientAuthText)
	}
	cfg.ClientCAs = authorities(trusted)
	return cfg, nil
}

// authorities returns the pool of trusted certificates. Without any it is nil, and the system's CAs apply, as Java's do
// for Kafka. As in Java, a CA is trusted because it is in the store, also after its own certificate has expired; the
// certificates that it has signed have to be valid.
func authorities(trusted []*x509.Certificate) *x509.CertPool {
	if len(trusted) == 0 {
		return nil
	}
	pool := x509.NewCertPool()
	for _, c := range trusted {
		timeless := *c
		timeless.NotBefore, timeless.NotAfter = time.Time{}, time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC)
		pool.AddCert(&timeless)
	}
	return pool
}

// EndedAuthorities names the certificates of the trust store that have ended. Clients in other languages than Java
// refuse what these have signed.
func EndedAuthorities(s Settings, now time.Time) (subjects []string) {
	trusted, _ := trustStore(s) // Server reports the error
	for _, c := range trusted {
		if now.After(c.NotAfter) {
			subjects = append(subjects, c.Subject.String())
		}
	}
	return subjects
}

// keyStore returns the server's keys with their certificates. It checks the settings together as Kafka's
// DefaultSslEngineFactory does.
func keyStore(s Settings) ([]tls.Certificate, error) {
	kind, path, password := strings.ToUpper(s(KeystoreType)), s(KeystoreLocation), s(KeystorePassword)
	key, chain := s(KeystoreKey), s(KeystoreChain)
	switch {
	case key != "" || chain != "":
		switch {
		case kind != typePEM:
			return nil, wrong(KeystoreType, "it is %s, but must be PEM because the key and its certificates are given inline",
				orDefault(kind, typeJKS))
		case key == "":
			return nil, wrong(KeystoreKey, "it isn't set, but %s is; set both", KeystoreChain)
		case chain == "":
			return nil, wrong(KeystoreChain, "it isn't set, but %s is; set both", KeystoreKey)
		case path != "":
			return nil, wrong(KeystoreLocation, "it conflicts with %s; set only one of them", KeystoreKey)
		case password != "":
			return nil, pemPassword(KeystorePassword)
		}
		return pemPair(KeystoreKey, KeystoreChain, key, chain, s(KeyPassword))
	case path == "" && password != "":
		return nil, wrong(KeystorePassword, "it is set, but %s isn't; set both", KeystoreLocation)
	case path == "" && s(CertificateFile) != "":
		return filePair(s(CertificateFile), s(KeyFile), s(KeyPassword))
	case path == "":
		return nil, nil
	}
	content, err := readStore(KeystoreLocation, path)
	if err != nil {
		return nil, err
	}
	if kind == typePEM {
		if password != "" {
			return nil, pemPassword(KeystorePassword)
		}
		return pemPair(KeystoreLocation, KeystoreLocation, string(content), string(content), s(KeyPassword))
	}
	if password == "" {
		return nil, wrong(KeystorePassword, "it isn't set, but %s is; set both", KeystoreLocation)
	}
	switch kind {
	case "", typeJKS, typePKCS12:
	default:
		return nil, wrong(KeystoreType, "unknown value %q; it %s", kind, allowedStoreTypes)
	}
	return storePairs(content, path, password, orDefault(s(KeyPassword), password))
}

// filePair reads a certificate and its key from two PEM files.
func filePair(certificates, key, password string) ([]tls.Certificate, error) {
	chainText, err := readStore(CertificateFile, certificates)
	if err != nil {
		return nil, err
	}
	keyText, err := readStore(KeyFile, key)
	if err != nil {
		return nil, err
	}
	return pemPair(KeyFile, CertificateFile, string(keyText), string(chainText), password)
}

// pemPassword is Kafka's message for the same case.
func pemPassword(setting string) error {
	return wrong(setting, "a PEM store has no password; leave it empty, and use %s for the key's password", KeyPassword)
}

// trustStore returns the certificates that clients' certificates must lead to; none if none are configured.
func trustStore(s Settings) ([]*x509.Certificate, error) {
	kind, path, password := strings.ToUpper(s(TruststoreType)), s(TruststoreLocation), s(TruststorePassword)
	if text := s(TruststoreCerts); text != "" {
		switch {
		case kind != typePEM:
			return nil, wrong(TruststoreType, "it is %s, but must be PEM because the certificates are given inline",
				orDefault(kind, typeJKS))
		case path != "":
			return nil, wrong(TruststoreLocation, "it conflicts with %s; set only one of them", TruststoreCerts)
		case password != "":
			return nil, pemPassword(TruststorePassword)
		}
		return pemCertificates(TruststoreCerts, text)
	}
	if path == "" {
		if password != "" {
			return nil, wrong(TruststorePassword, "it is set, but %s isn't; set both", TruststoreLocation)
		}
		return nil, nil
	}
	content, err := readStore(TruststoreLocation, path)
	if err != nil {
		return nil, err
	}
	switch kind {
	case typePEM:
		if password != "" {
			return nil, pemPassword(TruststorePassword)
		}
		return pemCertificates(TruststoreLocation, string(content))
	case "", typeJKS, typePKCS12:
		return storeCertificates(content, path, password)
	}
	return nil, wrong(TruststoreType, "unknown value %q; it %s", kind, allowedStoreTypes)
}

func orDefault(value, fallback string) string {
	if value == "" {
		return fallback
	}
	return value
}

// protocols sets the TLS versions and cipher suites. Names that Java knows and this program doesn't are skipped, as
// Java skips those that its security policy forbids, as long as others are left.
func protocols(cfg *tls.Config, s Settings) error {
	var lowest, highest uint16
	for _, name := range list(s(EnabledProtocols)) {
		var version uint16
		switch name {
		case "TLSv1.2":
			version = tls.VersionTLS12
		case "TLSv1.3":
			version = tls.VersionTLS13
		case "TLSv1", "TLSv1.1", "SSLv3", "SSLv2Hello": // Java 17 rejects them too
			continue
		default:
			return wrong(EnabledProtocols, "unknown value %q; it %s", name, allowedProtocols)
		}
		if lowest == 0 || version < lowest {
			lowest = version
		}
		highest = max(highest, version)
	}
	if lowest != 0 {
		cfg.MinVersion, cfg.MaxVersion = lowest, highest
	} else if s(EnabledProtocols) != "" {
		return wrong(EnabledProtocols, "%s has no secure version; it %s", s(EnabledProtocols), allowedProtocols)
	}
	return suites(cfg, s(CipherSuites))
}

// errSuites13 explains what this program can't do: Go's TLS 1.3 has always all of its three cipher suites.
var errSuites13 = errors.New(
	"it lists only some of TLS 1.3's cipher suites; list all three or none, or add TLS 1.2 suites, which are then the " +
		"only ones used")

func suites(cfg *tls.Config, setting string) error {
	names := list(setting)
	if len(names) == 0 {
		return nil
	}
	known := map[string]*tls.CipherSuite{}
	for _, suite := range append(tls.CipherSuites(), tls.InsecureCipherSuites()...) {
		if !strings.Contains(suite.Name, "_RC4_") && !strings.Contains(suite.Name, "_3DES_") {
			known[suite.Name] = suite
		}
	}
	modern := map[uint16]bool{}
	for _, name := range names {
		suite := known[name]
		switch {
		case suite == nil && !strings.HasPrefix(name, "TLS_") && !strings.HasPrefix(name, "SSL_"):
			return wrong(CipherSuites, "unknown cipher suite %q; use names such as TLS_AES_256_GCM_SHA384", name)
		case suite == nil:
		case suite.SupportedVersions[0] == tls.VersionTLS13:
			modern[suite.ID] = true
		default:
			cfg.CipherSuites = append(cfg.CipherSuites, suite.ID)
		}
	}
	older := len(cfg.CipherSuites) > 0 && cfg.MinVersion <= tls.VersionTLS12
	newer := len(modern) == suites13 && (cfg.MaxVersion == 0 || cfg.MaxVersion == tls.VersionTLS13)
	switch {
	case older && !newer:
		cfg.MaxVersion = tls.VersionTLS12
	case newer && !older:
		cfg.MinVersion = tls.VersionTLS13
	case !older && len(modern) > 0:
		return &SettingError{Setting: CipherSuites, Err: errSuites13}
	case !older:
		return wrong(CipherSuites, "none of them can be used with %s", orDefault(strings.Join(versions(cfg), ", "), "TLS"))
	}
	return nil
}

// suites13 is the number of TLS 1.3's cipher suites.
const suites13 = 3

func versions(cfg *tls.Config) (names []string) {
	for v := cfg.MinVersion; v <= cfg.MaxVersion; v++ {
		names = append(names, strings.Replace(tls.VersionName(v), "TLS ", "TLSv", 1))
	}
	return names
}

func list(setting string) (names []string) {
	for name := range strings.SplitSeq(setting, ",") {
		if name = strings.TrimSpace(name); name != "" {
			names = append(names, name)
		}
	}
	return names
}
