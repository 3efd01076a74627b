// Package tlskeys loads TLS keys and certificates from the sources that Kafka's configs support: PEM files, inline PEM
// text, and PKCS#12 and JKS stores. It combines them with the other ssl.* configs into a TLS configuration.
//
// Every error is a single line that starts with the name of the offending config (SettingError). Errors and String
// methods never reveal passwords or key material.
//
// Configs that select Java classes, providers and algorithms (ssl.provider, ssl.keymanager.algorithm and so on) are
// ignored. The exception is ssl.engine.factory.class, which is rejected, because such a class may perform checks that
// this package does not.
package tlskeys

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"
)

// Settings looks up a listener's config by its Kafka name. It returns "" if the config isn't set.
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
	// CertificateFile and KeyFile are kbroker's --tls-cert and --tls-key flags. These PEM files are used if a listener has
	// no Kafka keystore.
	CertificateFile = "tls-cert"
	KeyFile         = "tls-key"
	// DefaultTruststore is "true" if the truststore settings are those of the JVM, and not the listener's own.
	DefaultTruststore = "default-truststore"

	defaultEngineFactory  = "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory"
	typePEM               = "PEM"
	typeJKS, typePKCS12   = "JKS", "PKCS12"
	allowedStoreTypes     = "must be PEM, PKCS12 or JKS"
	allowedProtocols      = "must be TLSv1.2 or TLSv1.3"
	allowedClientAuthText = "must be none, requested or required"
)

// SettingError is an error caused by the value of a setting.
type SettingError struct {
	Setting string
	Err     error
}

func (e *SettingError) Error() string { return e.Setting + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *SettingError) Unwrap() error { return e.Err }

func settingErrorf(setting, format string, args ...any) error {
	return &SettingError{Setting: setting, Err: fmt.Errorf(format, args...)}
}

// errNoKey means that no private key is configured.
var errNoKey = errors.New("not set, but a TLS listener requires a private key; set it to a PEM, PKCS12 or JKS file")

// Server returns the TLS configuration of a listener. It reads the truststore only if clients are asked for
// certificates.
func Server(s Settings) (*tls.Config, error) {
	if class := s(EngineFactory); class != "" && class != defaultEngineFactory {
		return nil, settingErrorf(EngineFactory, "custom SSL engine factories are not supported, because kbroker "+
			"doesn't run Java classes; remove this setting")
	}
	pairs, err := keyStore(s)
	if err != nil {
		return nil, err
	}
	if len(pairs) == 0 {
		return nil, &SettingError{KeystoreLocation, errNoKey}
	}
	cfg := &tls.Config{Certificates: pairs, MinVersion: tls.VersionTLS12,
		// Kafka clients read whole responses, so starting with small TLS records has no benefit.
		DynamicRecordSizingDisabled: true}
	if err := protocols(cfg, s); err != nil {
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
		return nil, settingErrorf(ClientAuth, "unknown value %q; it %s", auth, allowedClientAuthText)
	}
	trusted, err := trustStore(s)
	mayBeMissing := cfg.ClientAuth == tls.VerifyClientCertIfGiven && s(DefaultTruststore) == "true"
	switch {
	case err == nil:
		cfg.ClientCAs = caPool(trusted)
	case mayBeMissing && errors.Is(err, fs.ErrNotExist):
		// Kafka starts too. It trusts the JDK's CAs then, although the operator has named others.
		cfg.ClientCAs = x509.NewCertPool()
	default:
		return nil, err
	}
	return cfg, nil
}

// TrustsNoClient reports whether a listener rejects every client certificate, because its truststore is missing.
func TrustsNoClient(cfg *tls.Config) bool { return cfg.ClientCAs.Equal(x509.NewCertPool()) }

// CheckTruststore returns an error if a truststore is configured but can't be used.
func CheckTruststore(s Settings) error {
	_, err := trustStore(s)
	return err
}

// caPool returns the pool of trusted certificates. If there are none, it returns nil, and the system's CAs are used,
// just as Kafka falls back to the JDK's default truststore. As in Java, the expiry and the extended key usage of a CA
// in the truststore don't count; only the certificates that it issued have to be valid.
func caPool(trusted []*x509.Certificate) *x509.CertPool {
	if len(trusted) == 0 {
		return nil
	}
	pool := x509.NewCertPool()
	for _, c := range trusted {
		anchor := *c
		anchor.NotBefore, anchor.NotAfter = time.Time{}, time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC)
		anchor.ExtKeyUsage, anchor.UnknownExtKeyUsage = nil, nil
		pool.AddCert(&anchor)
	}
	return pool
}

// ExpiredCAs returns the subjects of the expired certificates in the truststore. Java clients accept the certificates
// that these CAs have issued, but other clients reject them.
func ExpiredCAs(s Settings, now time.Time) (subjects []string) {
	trusted, _ := trustStore(s) // Server or CheckTruststore reports any error
	for _, c := range trusted {
		if now.After(c.NotAfter) {
			subjects = append(subjects, c.Subject.String())
		}
	}
	return subjects
}

// keyStore returns the server's keys with their certificates. It validates the combination of settings as Kafka's
// DefaultSslEngineFactory does.
func keyStore(s Settings) ([]tls.Certificate, error) {
	kind, path, password := strings.ToUpper(s(KeystoreType)), s(KeystoreLocation), s(KeystorePassword)
	key, chain := s(KeystoreKey), s(KeystoreChain)
	switch {
	case key != "" || chain != "":
		switch {
		case kind != typePEM:
			return nil, settingErrorf(KeystoreType, "must be PEM, not %s, because the key and its certificates are specified inline",
				orDefault(kind, typeJKS))
		case key == "":
			return nil, settingErrorf(KeystoreKey, "must be set when %s is set", KeystoreChain)
		case chain == "":
			return nil, settingErrorf(KeystoreChain, "must be set when %s is set", KeystoreKey)
		case path != "":
			return nil, settingErrorf(KeystoreLocation, "conflicts with %s; set only one of them", KeystoreKey)
		case password != "":
			return nil, pemPassword(KeystorePassword)
		}
		return pemPair(KeystoreKey, KeystoreChain, key, chain, s(KeyPassword))
	case path == "" && password != "":
		return nil, settingErrorf(KeystorePassword, "requires %s to be set", KeystoreLocation)
	case path == "" && s(CertificateFile) != "":
		return filePair(s(CertificateFile), s(KeyFile), s(KeyPassword))
	case path == "":
		return nil, nil
	}
	content, path, err := loadStore(KeystoreLocation, path)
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
		return nil, settingErrorf(KeystorePassword, "must be set when %s is set", KeystoreLocation)
	}
	switch kind {
	case "", typeJKS, typePKCS12:
	default:
		return nil, settingErrorf(KeystoreType, "unknown value %q; it %s", kind, allowedStoreTypes)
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

// pemPassword returns the error for a store password that is set for a PEM store. Kafka rejects that combination too.
func pemPassword(setting string) error {
	return settingErrorf(setting, "a PEM store has no password; leave it empty, and use %s for the key's password", KeyPassword)
}

// trustStore returns the CA certificates that client certificates must chain to, or nil if none are configured.
func trustStore(s Settings) ([]*x509.Certificate, error) {
	kind, path, password := strings.ToUpper(s(TruststoreType)), s(TruststoreLocation), s(TruststorePassword)
	if text := s(TruststoreCerts); text != "" {
		switch {
		case kind != typePEM:
			return nil, settingErrorf(TruststoreType, "must be PEM, not %s, because the certificates are specified inline",
				orDefault(kind, typeJKS))
		case path != "":
			return nil, settingErrorf(TruststoreLocation, "conflicts with %s; set only one of them", TruststoreCerts)
		case password != "":
			return nil, pemPassword(TruststorePassword)
		}
		return pemCertificates(TruststoreCerts, text)
	}
	if path == "" {
		if password != "" {
			return nil, settingErrorf(TruststorePassword, "requires %s to be set", TruststoreLocation)
		}
		return nil, nil
	}
	content, path, err := loadStore(TruststoreLocation, path)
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
	return nil, settingErrorf(TruststoreType, "unknown value %q; it %s", kind, allowedStoreTypes)
}

func orDefault(value, fallback string) string {
	if value == "" {
		return fallback
	}
	return value
}

// protocols sets the TLS versions and cipher suites. It skips versions and suites that only Java supports, just as Java
// skips those that its security policy forbids. It returns an error if none remains.
func protocols(cfg *tls.Config, s Settings) error {
	var lowest, highest uint16
	for _, name := range list(s(EnabledProtocols)) {
		var version uint16
		switch name {
		case "TLSv1.2":
			version = tls.VersionTLS12
		case "TLSv1.3":
			version = tls.VersionTLS13
		case "TLSv1", "TLSv1.1", "SSLv3", "SSLv2Hello": // skip these obsolete versions, as Java 17 does
			continue
		default:
			return settingErrorf(EnabledProtocols, "unknown value %q; it %s", name, allowedProtocols)
		}
		if lowest == 0 || version < lowest {
			lowest = version
		}
		highest = max(highest, version)
	}
	if lowest != 0 {
		cfg.MinVersion, cfg.MaxVersion = lowest, highest
	} else if s(EnabledProtocols) != "" {
		return settingErrorf(EnabledProtocols, "%s lists only obsolete TLS versions; the version %s", s(EnabledProtocols),
			allowedProtocols)
	}
	return suites(cfg, s(CipherSuites))
}

// errSuites13 is the error for a configuration that lists only some of the TLS 1.3 cipher suites. That can't be
// enforced, because Go always enables all three.
var errSuites13 = errors.New(
	"TLS 1.3 cipher suites can't be enabled individually. List all three or none, or add a TLS 1.2 suite to use " +
		"only TLS 1.2")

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
			return settingErrorf(CipherSuites, "unknown cipher suite %q; use names such as TLS_AES_256_GCM_SHA384", name)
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
		return settingErrorf(CipherSuites, "none of the cipher suites can be used with %s",
			orDefault(strings.Join(versions(cfg), ", "), "TLS"))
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
