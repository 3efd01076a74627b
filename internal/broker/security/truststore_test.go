package security

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/config/sources"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// encryptionWith loads the keys of a broker with the listener SSL and these flags. It also returns the log.
func encryptionWith(t *testing.T, args ...string) (*Encryption, string, error) {
	t.Helper()
	certificate, key := testkit.NewCA("broker").Save(t, t.TempDir())
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	config.AddFlags(flags)
	testkit.Check(t, flags.Parse(append([]string{"--tls-cert", certificate, "--tls-key", key}, args...)))
	cfg, err := sources.Load(flags)
	testkit.Check(t, err)

	var log testkit.Output
	e, err := StartEncryption(cfg, true, slog.New(slog.NewTextHandler(&log, nil)))
	return e, log.String(), err
}

// truststoreOf writes a PKCS12 truststore with the password "secret".
func truststoreOf(t *testing.T, ca *testkit.Certificate) string {
	t.Helper()
	store := testkit.Must(pkcs12.Modern.EncodeTrustStore([]*x509.Certificate{ca.Certificate}, "secret"))
	return testkit.TempFile(t, "trust.p12", store)
}

func TestTruststore_TLS_02_the_JVM_options_name_the_default(t *testing.T) {
	java, own := testkit.NewCA("java"), testkit.NewCA("own")
	t.Setenv("KAFKA_OPTS", "-Djavax.net.ssl.trustStore="+truststoreOf(t, java)+
		" -Djavax.net.ssl.trustStorePassword=secret")
	for _, c := range []struct {
		name    string
		args    []string
		trusted *testkit.Certificate
	}{
		{"no truststore", nil, java},
		{"only a type", []string{"--set=ssl.truststore.type=PEM"}, java},
		{"its own truststore", []string{"--set=listener.name.ssl.ssl.truststore.location=" + truststoreOf(t, own),
			"--set=ssl.truststore.password=secret"}, own},
	} {
		t.Run(c.name, func(t *testing.T) {
			e, _, err := encryptionWith(t, append(c.args, "--set=ssl.client.auth=required")...)
			testkit.Check(t, err)
			for _, ca := range []*testkit.Certificate{java, own} {
				client := testkit.Certify(ca, "client", x509.Certificate{}).Certificate
				_, err := client.Verify(x509.VerifyOptions{Roots: e.reloaders["SSL"].Config().ClientCAs})
				expect.Equal(t, "whether the listener accepts a client of "+ca.Subject.CommonName, err == nil, ca == c.trusted)
				expect.Equal(t, "whether clients share the CA "+ca.Subject.CommonName,
					sharedWithClients(e.cfg, []*x509.Certificate{client}), ca == c.trusted)
			}
		})
	}
}

func TestTruststore_of_the_JVM_options_must_be_usable_only_if_a_listener_asks_for_certificates(t *testing.T) {
	store := truststoreOf(t, testkit.NewCA("java"))
	for options, want := range map[string]string{
		"-Djavax.net.ssl.trustStore=/nowhere": "-Djavax.net.ssl.trustStore, which listener SSL",
		"-Djavax.net.ssl.trustStore=" + store: "-Djavax.net.ssl.trustStorePassword, which",
	} {
		t.Setenv("KAFKA_OPTS", options)
		_, _, err := encryptionWith(t, "--set=ssl.client.auth=required")
		expect.ErrorContains(t, "starting with "+options, err, "environment KAFKA_OPTS: "+want)

		if _, log, err := encryptionWith(t); err != nil || log != "" {
			t.Errorf("starting with %s and no client certificates: got %v and the log %q, want neither", options, err, log)
		}
	}
}

func TestTruststore_of_the_JVM_options_may_be_missing_if_certificates_are_only_requested(t *testing.T) {
	const requested = "--set=ssl.client.auth=requested"
	ca, path := testkit.NewCA("java"), filepath.Join(t.TempDir(), "trust.p12")
	t.Setenv("KAFKA_OPTS", "-Djavax.net.ssl.trustStore="+path+" -Djavax.net.ssl.trustStorePassword=secret")
	e, log, err := encryptionWith(t, requested)
	testkit.Check(t, err)
	expect.Equal(t, "whether the log warns", strings.Contains(log, "rejects every client that presents"), true)

	checkTrust := func(when string, want bool) {
		t.Helper()
		cfg := e.reloaders["SSL"].Config()
		expect.Equal(t, "client authentication "+when, cfg.ClientAuth, tls.VerifyClientCertIfGiven)
		expect.Equal(t, "whether the machine's CAs are used "+when, cfg.ClientCAs == nil, false)
		client := testkit.Certify(ca, "client", x509.Certificate{}).Certificate
		_, err := client.Verify(x509.VerifyOptions{Roots: cfg.ClientCAs})
		expect.Equal(t, "whether a client's certificate is accepted "+when, err == nil, want)
	}
	checkTrust("without the file", false)
	testkit.Check(t, os.Rename(truststoreOf(t, ca), path))
	e.refresh(time.Now())
	checkTrust("once the file exists", true)
	testkit.Check(t, os.Remove(path))
	e.refresh(time.Now())
	checkTrust("while the file is being replaced", true)

	e.cfg.ReadStore = os.ReadFile
	_, err = StartEncryption(e.cfg, true, slog.New(slog.DiscardHandler))
	expect.ErrorIs(t, "starting in a container that lacks the file", err, nil)

	_, _, err = encryptionWith(t, requested, "--set=ssl.truststore.location="+path)
	expect.ErrorContains(t, "starting without the listener's own truststore", err, path)
	t.Setenv("KAFKA_OPTS", "-Djavax.net.ssl.trustStore="+truststoreOf(t, ca))
	_, _, err = encryptionWith(t, requested)
	expect.ErrorContains(t, "starting without the password", err, "trustStorePassword")
}

func TestTruststore_that_no_listener_uses_causes_only_a_warning(t *testing.T) {
	const password, warning = "--set=ssl.truststore.password=store-secret", "ignoring an unusable truststore"
	for path, usable := range map[string]bool{"/nowhere": false, "../../auth/tlskeys/testdata/nokeys.p12": false,
		"../../auth/tlskeys/testdata/trust.p12": true} {
		location := "--set=ssl.truststore.location=" + path
		_, log, err := encryptionWith(t, location, password)
		expect.ErrorIs(t, "starting with the unused "+path, err, nil)
		expect.Equal(t, "whether the log warns about "+path, strings.Contains(log, warning), !usable)

		_, _, err = encryptionWith(t, location, password, "--set=ssl.client.auth=required")
		expect.Equal(t, "whether the broker starts if it needs "+path, err == nil, usable)
	}
}

func TestTruststore_that_is_unused_and_unusable_blocks_only_changes_to_another_unusable_one(t *testing.T) {
	e, _, err := encryptionWith(t, "--set=ssl.truststore.location=/nowhere", "--set=ssl.truststore.password=secret")
	testkit.Check(t, err)
	change := func(name, value string) error {
		return e.check("SSL", config.Layers{Static: e.cfg.Static,
			Broker: map[string]string{config.ListenerName("SSL", name): value}})
	}
	expect.ErrorIs(t, "changing another setting", change(tlskeys.EnabledProtocols, "TLSv1.3"), nil)
	usable := truststoreOf(t, testkit.NewCA("a"))
	expect.ErrorIs(t, "switching to a usable store", change(tlskeys.TruststoreLocation, usable), nil)
	expect.ErrorContains(t, "switching to a missing store", change(tlskeys.TruststoreLocation, "/elsewhere"), "/elsewhere")
}

func TestHTTPS_accepts_the_certificate_changes_that_are_allowed(t *testing.T) {
	const otherSubject, fewerNames = "--set=ssl.allow.dn.changes=true", "--set=ssl.allow.san.changes=true"
	for _, c := range []struct {
		allow, subject, host string
		want                 bool
	}{
		{otherSubject, "other", "a", true}, {otherSubject, "broker", "b", false},
		{fewerNames, "broker", "b", true}, {fewerNames, "other", "a", false},
	} {
		certificate, key := testkit.Certify(nil, "broker", x509.Certificate{DNSNames: []string{"a"}}).Save(t, t.TempDir())
		e, _, err := encryptionWith(t, "--http-tls", "--tls-cert", certificate, "--tls-key", key, c.allow)
		testkit.Check(t, err)

		next := testkit.Certify(nil, c.subject, x509.Certificate{DNSNames: []string{c.host}})
		nextCertificate, nextKey := next.Save(t, t.TempDir())
		testkit.Check(t, os.Rename(nextCertificate, certificate))
		testkit.Check(t, os.Rename(nextKey, key))
		e.refresh(time.Now())
		expect.Equal(t, "with "+c.allow+", whether HTTPS has the certificate of "+c.subject+" for "+c.host,
			e.http.Certificate().Equal(next.Certificate), c.want)
	}
}
