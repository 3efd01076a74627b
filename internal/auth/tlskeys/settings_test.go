package tlskeys

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// given returns settings from pairs of name and value, on top of a working PEM store.
func given(pairs ...string) Settings {
	m := map[string]string{}
	for i := 0; i < len(pairs); i += 2 {
		m[pairs[i]] = pairs[i+1]
	}
	return func(name string) string { return m[name] }
}

func file(t *testing.T, name string) string {
	t.Helper()
	path := name
	if !filepath.IsAbs(name) {
		path = filepath.Join("testdata", name)
	}
	content, err := os.ReadFile(path)
	testkit.Check(t, err)
	return string(content)
}

func TestServer_TLS_01_reads_every_key_format(t *testing.T) {
	joined := filepath.Join(t.TempDir(), "joined.pem")
	testkit.Check(t, os.WriteFile(joined, []byte(file(t, "key-old.pem")+file(t, "certificate.pem")+file(t, "ca.pem")),
		0o600))
	chain := file(t, "certificate.pem") + file(t, "ca.pem")
	for name, settings := range map[string]Settings{
		"PKCS12 of keytool, called JKS": given(KeystoreLocation, "testdata/keytool.p12", KeystoreType, "JKS",
			KeystorePassword, "store-secret"),
		"PKCS12 of OpenSSL": given(KeystoreLocation, "testdata/openssl.p12", KeystoreType, "PKCS12",
			KeystorePassword, "store-secret", KeyPassword, "store-secret"),
		"PKCS12 of older tools": given(KeystoreLocation, "testdata/openssl-old.p12", KeystorePassword, "store-secret"),
		"JKS whose key has its own password": given(KeystoreLocation, "testdata/keytool.jks",
			KeystorePassword, "store-secret", KeyPassword, "key-secret"),
		"PEM file":            given(KeystoreLocation, joined, KeystoreType, "PEM", KeyPassword, "key-secret"),
		"PEM in the settings": given(KeystoreType, "PEM", KeystoreKey, file(t, "key.pem"), KeystoreChain, chain),
		"PEM in the settings, encrypted as OpenSSL 3 does, on one line": given(KeystoreType, "PEM",
			KeystoreKey, strings.ReplaceAll(file(t, "key-new.pem"), "\n", `\n`), KeyPassword, "key-secret",
			KeystoreChain, strings.ReplaceAll(chain, "\n", " ")),
		"PEM in the settings, as an EC key": given(KeystoreType, "PEM", KeystoreKey, file(t, "key-ec.pem"), KeystoreChain,
			chain),
		"certificates in another order": given(KeystoreType, "PEM", KeystoreKey, file(t, "key.pem"),
			KeystoreChain, file(t, "ca.pem")+file(t, "certificate.pem")),
	} {
		t.Run(name, func(t *testing.T) {
			cfg, err := Server(settings)
			testkit.Check(t, err)
			pair := cfg.Certificates[0]
			if len(cfg.Certificates) != 1 || pair.Leaf.Subject.CommonName != "broker" || len(pair.Certificate) != 2 {
				t.Errorf("%d keys, the first for %s with %d certificates", len(cfg.Certificates), pair.Leaf.Subject,
					len(pair.Certificate))
			}
		})
	}
}

func TestServer_TLS_02_trusts_client_certificates_from_the_truststore_CAs(t *testing.T) {
	for name, trust := range map[string][]string{
		"JKS":                    {TruststoreLocation, "testdata/trust.jks", TruststorePassword, "store-secret"},
		"JKS without a password": {TruststoreLocation, "testdata/trust.jks"},
		"PKCS12":                 {TruststoreLocation, "testdata/trust.p12", TruststorePassword, "store-secret"},
		"PEM file":               {TruststoreLocation, "testdata/ca.pem", TruststoreType, "PEM"},
		"PEM in the settings":    {TruststoreType, "PEM", TruststoreCerts, file(t, "ca.pem")},
	} {
		for auth, want := range map[string]tls.ClientAuthType{"required": tls.RequireAndVerifyClientCert,
			"requested": tls.VerifyClientCertIfGiven} {
			cfg, err := Server(given(append(trust, KeystoreLocation, "testdata/keytool.p12", KeystorePassword, "store-secret",
				ClientAuth, auth)...))
			if err != nil {
				t.Fatalf("the TLS configuration with %s: %v", name, err)
			}
			if cfg.ClientAuth != want || cfg.ClientCAs == nil ||
				len(cfg.ClientCAs.Subjects()) != 1 { //nolint:staticcheck // not the system's
				t.Errorf("%s, ssl.client.auth=%s: got %v, want %v and one client CA", name, auth, cfg.ClientAuth, want)
			}
		}
	}
}

func TestCAPool_checks_the_extended_key_usage_of_a_client_but_not_of_its_CA(t *testing.T) {
	forClients := []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	forServers := []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	ca := testkit.Certify(nil, "ca", x509.Certificate{ExtKeyUsage: forServers})
	options := x509.VerifyOptions{Roots: caPool([]*x509.Certificate{ca.Certificate}), KeyUsages: forClients}

	_, err := testkit.Certify(ca, "client", x509.Certificate{ExtKeyUsage: forClients}).Verify(options)
	expect.ErrorIs(t, "verifying a client's certificate", err, nil)
	_, err = testkit.Certify(ca, "server", x509.Certificate{ExtKeyUsage: forServers}).Verify(options)
	expect.ErrorContains(t, "verifying a server's certificate as a client's", err, "incompatible key usage")
	_, err = ca.Verify(options)
	expect.ErrorContains(t, "verifying the CA's own certificate as a client's", err, "incompatible key usage")
}

func TestServer_errors_name_the_invalid_setting(t *testing.T) {
	p12 := []string{KeystoreLocation, "testdata/keytool.p12", KeystorePassword, "store-secret"}
	pem := []string{KeystoreType, "PEM", KeystoreKey, file(t, "key.pem"), KeystoreChain, file(t, "certificate.pem")}
	mutual := []string{KeystoreLocation, "testdata/keytool.p12", KeystorePassword, "store-secret", ClientAuth, "requested"}
	for name, c := range map[string]struct {
		settings      []string
		setting, says string
	}{
		"no key": {nil, KeystoreLocation, "not set"},
		"not a regular file": {[]string{KeystoreLocation, "testdata/none", KeystorePassword, "x"}, KeystoreLocation,
			testkit.NoSuchFile()},
		"a folder": {[]string{KeystoreLocation, "testdata", KeystorePassword, "x"}, KeystoreLocation, "not a regular file"},
		"no store": {[]string{KeystoreLocation, "settings.go", KeystorePassword, "x"}, KeystoreLocation,
			"PKCS12 or JKS"},
		"wrong password": {[]string{KeystoreLocation, "testdata/keytool.p12", KeystorePassword, "x"}, KeystorePassword,
			"wrong password"},
		"no password":    {[]string{KeystoreLocation, "testdata/keytool.p12"}, KeystorePassword, "must be set"},
		"password alone": {[]string{KeystorePassword, "x"}, KeystorePassword, KeystoreLocation},
		"JKS's password": {[]string{KeystoreLocation, "testdata/keytool.jks", KeystorePassword, "x"}, KeystorePassword,
			"wrong password"},
		"key's password": {[]string{KeystoreLocation, "testdata/keytool.jks", KeystorePassword, "store-secret"},
			KeyPassword, "wrong password"},
		"a truststore": {[]string{KeystoreLocation, "testdata/trust.jks", KeystorePassword, "store-secret"},
			KeystoreLocation, "no private key"},
		"type":           {append(p12, KeystoreType, "BKS"), KeystoreType, "PKCS12"},
		"PEM's password": {append(pem, KeystorePassword, "x"), KeystorePassword, KeyPassword},
		"PEM, no type":   {pem[2:], KeystoreType, "PEM"},
		"PEM, no chain":  {pem[:4], KeystoreChain, "must be set"},
		"PEM, old key":   {append(pem, KeystoreKey, file(t, "key-old.pem")), KeyPassword, "encrypted"},
		"PEM, old key's": {append(pem, KeystoreKey, file(t, "key-old.pem"), KeyPassword, "x"), KeyPassword,
			"wrong password"},
		"PEM, new key's": {append(pem, KeystoreKey, file(t, "key-new.pem"), KeyPassword, "x"), KeyPassword,
			"wrong password"},
		"another's chain": {append(pem, KeystoreChain, file(t, "ca.pem")), KeystoreKey, "no certificate matches"},
		"cut off":         {append(pem, KeystoreChain, file(t, "ca.pem")[:100]), KeystoreChain, "no END line"},
		"client auth":     {append(p12, ClientAuth, "maybe"), ClientAuth, "requested"},
		"protocol":        {append(p12, EnabledProtocols, "TLSv1.4"), EnabledProtocols, "TLSv1.3"},
		"old protocols":   {append(p12, EnabledProtocols, "TLSv1,TLSv1.1"), EnabledProtocols, "TLSv1.2"},
		"suite":           {append(p12, CipherSuites, "AES"), CipherSuites, "AES"},
		"one new suite":   {append(p12, CipherSuites, "TLS_AES_256_GCM_SHA384"), CipherSuites, "all three"},
		"suites, version": {append(p12, CipherSuites, "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", EnabledProtocols, "TLSv1.3"),
			CipherSuites, "TLSv1.3"},
		"engine":          {append(p12, EngineFactory, "org.example.Engine"), EngineFactory, "Java"},
		"trust, missing":  {append(mutual, TruststoreLocation, "testdata/none"), TruststoreLocation, testkit.NoSuchFile()},
		"trust, password": {append(mutual, TruststoreLocation, "testdata/trust.p12"), TruststorePassword, "wrong password"},
		"trust, empty": {append(mutual, TruststoreLocation, "testdata/key.pem", TruststoreType, "PEM"), TruststoreLocation,
			"no certificate"},
		"trust, unmarked": {append(mutual, TruststoreLocation, "testdata/nokeys.p12", TruststorePassword, "store-secret"),
			TruststoreLocation, "no trusted certificate; create the truststore with keytool -importcert"},
		"trust, no store": {append(mutual, TruststoreLocation, "testdata/ca.pem"), TruststoreLocation, "keytool -importcert"},
	} {
		_, err := Server(given(c.settings...))
		var at *SettingError
		if !errors.As(err, &at) || at.Setting != c.setting || !strings.Contains(err.Error(), c.says) ||
			strings.ContainsAny(err.Error(), "\n") || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got error %v, want one line about %s with %q and no secret", name, err, c.setting, c.says)
		}
	}
}

func TestServer_TLS_01_uses_the_configured_versions_and_cipher_suites(t *testing.T) {
	const gcm, dhe = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", "TLS_DHE_RSA_WITH_AES_256_GCM_SHA384"
	const modern = "TLS_AES_128_GCM_SHA256,TLS_AES_256_GCM_SHA384,TLS_CHACHA20_POLY1305_SHA256"
	for _, c := range []struct {
		protocols, suites string
		low, high         uint16
		count             int
	}{
		{"", "", tls.VersionTLS12, 0, 0},
		{"TLSv1.2,TLSv1.3", "", tls.VersionTLS12, tls.VersionTLS13, 0},
		{"TLSv1.3", "", tls.VersionTLS13, tls.VersionTLS13, 0},
		{"TLSv1.1,TLSv1.2", "", tls.VersionTLS12, tls.VersionTLS12, 0},
		{"TLSv1.2,TLSv1.3", gcm + "," + dhe, tls.VersionTLS12, tls.VersionTLS12, 1},
		{"TLSv1.2,TLSv1.3", gcm + ",TLS_AES_256_GCM_SHA384", tls.VersionTLS12, tls.VersionTLS12, 1},
		{"TLSv1.2,TLSv1.3", gcm + "," + modern, tls.VersionTLS12, tls.VersionTLS13, 1},
		{"TLSv1.2,TLSv1.3", modern, tls.VersionTLS13, tls.VersionTLS13, 0},
	} {
		cfg, err := Server(given(KeystoreLocation, "testdata/keytool.p12", KeystorePassword, "store-secret",
			EnabledProtocols, c.protocols, CipherSuites, c.suites))
		if err != nil {
			t.Errorf("the protocols %q with the cipher suites %q: %v", c.protocols, c.suites, err)
			continue
		}
		if cfg.MinVersion != c.low || cfg.MaxVersion != c.high || len(cfg.CipherSuites) != c.count {
			t.Errorf("%q, %q: %x to %x, %v", c.protocols, c.suites, cfg.MinVersion, cfg.MaxVersion, cfg.CipherSuites)
		}
	}
}
