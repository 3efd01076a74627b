package security

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/configtest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestOwnCertificate_is_renewed_while_the_broker_runs(t *testing.T) {
	dir := t.TempDir()
	e, err := newEncryption(configtest.New(t, map[string]string{"tls": "true", "data-dir": dir}),
		slog.New(slog.DiscardHandler),
		config.Layers{})
	testkit.Check(t, err)
	firstCA, err := tlskeys.Certificates("", tlskeys.CAFileIn(dir))
	testkit.Check(t, err)
	roots := x509.NewCertPool()
	roots.AddCert(firstCA[0])
	before := e.reloaders["SSL"].Certificate()
	for _, c := range []struct {
		days    int
		renewed bool
	}{{300, false}, {310, true}, {3400, true}} { // the last is in the CA's final year
		now := time.Now().AddDate(0, 0, c.days)
		e.renew(now)
		e.refresh(now)
		after := e.reloaders["SSL"].Certificate()
		if after.Equal(before) == c.renewed {
			t.Errorf("after %d days the certificate ends on %s", c.days, after.NotAfter)
		}
		_, err := after.Verify(x509.VerifyOptions{Roots: roots, DNSName: "localhost", CurrentTime: now})
		if err != nil {
			t.Errorf("after %d days a client with the first authority's file: %v", c.days, err)
		}
		before = after
	}
	if authority, err := tlskeys.Certificates("", tlskeys.CAFileIn(dir)); err != nil ||
		authority[0].NotAfter.Before(time.Now().AddDate(15, 0, 0)) {
		t.Errorf("the authority isn't prolonged: %v", err)
	}
}

func TestEncryption_TLS_02_SASL_clients_need_a_certificate_only_if_their_listener_requires_it(t *testing.T) {
	cfg := configtest.New(t, map[string]string{"user": "alice:secret",
		"listen":                               "A://127.0.0.1:0 B://127.0.0.1:0 C://127.0.0.1:0",
		"kafka:listener.security.protocol.map": "A:SSL,B:SASL_SSL,C:SASL_SSL", "tls": "true",
		"data-dir": t.TempDir(), "kafka:ssl.client.auth": "required",
		"kafka:listener.name.c.ssl.client.auth": "required"})
	e, err := StartEncryption(cfg, true, slog.New(slog.DiscardHandler))
	testkit.Check(t, err)
	for listener, want := range map[string]tls.ClientAuthType{"A": tls.RequireAndVerifyClientCert, "B": tls.NoClientCert,
		"C": tls.RequireAndVerifyClientCert} {
		if got := e.reloaders[listener].Config().ClientAuth; got != want {
			t.Errorf("the listener %s has %v", listener, got)
		}
	}
}
