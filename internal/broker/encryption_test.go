package broker

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	saslplain "github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/broker/security"
	"github.com/kbroker/kbroker/internal/testutil/configtest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// pemStore writes a certificate for names and its key into one file, and returns the paths of that file and of the CA.
func pemStore(t *testing.T, names ...string) (store, authority string) {
	t.Helper()
	dir := t.TempDir()
	made, err := tlskeys.Generate(dir, names, time.Now())
	testkit.Check(t, err)
	store = filepath.Join(dir, "store.pem")
	joinFiles(t, store, made.Key, made.Certificate)
	return store, made.CAFile
}

func joinFiles(t *testing.T, to string, from ...string) {
	t.Helper()
	var all []byte
	for _, path := range from {
		content, err := os.ReadFile(path)
		testkit.Check(t, err)
		all = append(all, content...)
	}
	testkit.Check(t, os.WriteFile(to, all, 0o600))
}

// trusting returns a client configuration that trusts a CA.
func trusting(t *testing.T, authority string) *tls.Config {
	t.Helper()
	content, err := os.ReadFile(authority)
	testkit.Check(t, err)
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(content)
	return &tls.Config{RootCAs: pool, ServerName: "localhost"}
}

// shown returns the certificate that a listener presents, or nil if the client's configuration doesn't trust it.
func shown(t *testing.T, addr string, cfg *tls.Config) *x509.Certificate {
	t.Helper()
	c, err := tls.Dial("tcp", addr, cfg)
	if err != nil {
		t.Log(err)
		return nil
	}
	defer c.Close()
	return c.ConnectionState().PeerCertificates[0]
}

func TestEncryption_TLS_01_keys_change_while_the_broker_runs(t *testing.T) {
	store, authority := pemStore(t, "localhost")
	b, lines := started(t, map[string]string{"kafka:listeners": "SSL://127.0.0.1:0", "kafka:ssl.keystore.type": "PEM",
		"kafka:ssl.keystore.location": store})
	addr := b.Addrs()[0]
	cl := kadm.NewClient(testkit.ClientOf(t, addr, kgo.DialTLSConfig(trusting(t, authority))))
	if _, err := cl.CreateTopic(t.Context(), 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	alter := func(value string) error {
		t.Helper()
		rows, err := cl.AlterBrokerConfigs(t.Context(),
			[]kadm.AlterConfig{{Name: "listener.name.ssl.ssl.keystore.location", Value: &value}}, 1)
		testkit.Check(t, err)
		if rows[0].Err != nil {
			return errors.Join(rows[0].Err, errors.New(rows[0].ErrMessage))
		}
		return nil
	}
	if err := alter("/none.pem"); !errors.Is(err, kerr.InvalidRequest) ||
		!strings.Contains(err.Error(), "listener.name.ssl.ssl.keystore.location: /none.pem can't be read: "+
			testkit.NoSuchFile()) {
		t.Errorf("a missing file: %v", err)
	}
	if shown(t, addr, trusting(t, authority)) == nil {
		t.Error("the refused setting has taken away the old certificate")
	}

	next, nextAuthority := pemStore(t, "localhost", "next")
	testkit.Check(t, alter(next))
	if shown(t, addr, trusting(t, nextAuthority)) == nil {
		t.Errorf("the new certificate isn't shown\n%s", lines)
	}
	if _, err := cl.ListTopics(t.Context()); err != nil {
		t.Errorf("the open connection: %v", err)
	}

	// Setting the same value again signals that the file has changed.
	last, lastAuthority := pemStore(t, "localhost", "next")
	joinFiles(t, next, last)
	testkit.Check(t, alter(next))
	if shown(t, addr, trusting(t, lastAuthority)) == nil {
		t.Errorf("the replaced file isn't read\n%s", lines)
	}
}

func TestEncryption_TLS_01_keys_set_at_run_time_outlive_those_of_the_start(t *testing.T) {
	first, _ := pemStore(t, "localhost")
	next, authority := pemStore(t, "localhost")
	settings := map[string]string{"kafka:listeners": "SSL://127.0.0.1:0,PLAINTEXT://127.0.0.1:0",
		"kafka:ssl.keystore.type":     "PEM",
		"kafka:ssl.keystore.location": first, "data-dir": t.TempDir()}
	b, _ := started(t, settings)
	_, err := kadm.NewClient(testkit.ClientOf(t, b.Addrs()[1])).AlterBrokerConfigs(t.Context(),
		[]kadm.AlterConfig{{Name: "listener.name.ssl.ssl.keystore.location", Value: &next}}, 1)
	testkit.Check(t, err)
	testkit.Check(t, b.Stop())
	testkit.Check(t, os.Remove(first))
	b, _ = started(t, settings)
	if shown(t, b.Addrs()[0], trusting(t, authority)) == nil {
		t.Error("the certificate set at run time isn't shown")
	}
}

func TestEncryption_a_broker_generates_its_own_certificate(t *testing.T) {
	dir := t.TempDir()
	b, lines := started(t, map[string]string{"tls": "true", "http-tls": "true", "http": "127.0.0.1:0", "data-dir": dir})
	trust := trusting(t, filepath.Join(dir, "tls-authority.pem"))
	for _, addr := range []string{b.Addrs()[0], b.HTTPAddr().String()} {
		if shown(t, addr, trust) == nil {
			t.Errorf("%s shows another certificate", addr)
		}
	}
	if !strings.Contains(lines.String(), filepath.Join(dir, "tls-authority.pem")) {
		t.Errorf("no line says where the authority lies:\n%s", lines)
	}
}

func TestEncryption_TLS_02_SASL_takes_precedence_over_a_certificate(t *testing.T) {
	store, authority := pemStore(t, "localhost")
	b, _ := started(t, map[string]string{"kafka:listeners": "SASL_SSL://127.0.0.1:0", "kafka:ssl.keystore.type": "PEM",
		"kafka:ssl.keystore.location": store, "kafka:ssl.truststore.type": "PEM", "kafka:ssl.truststore.location": authority,
		"kafka:ssl.client.auth": "requested", "kafka:sasl.enabled.mechanisms": "PLAIN",
		"kafka:listener.name.sasl_ssl.plain.sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule ` +
			`required user_alice="alice-secret";`})
	for password, allowed := range map[string]bool{"alice-secret": true, "other": false} {
		cl := testkit.ClientOf(t, b.Addrs()[0], kgo.DialTLSConfig(trusting(t, authority)),
			kgo.SASL(saslplain.Auth{User: "alice", Pass: password}.AsMechanism()))
		if err := cl.Ping(testkit.Within(t, 10*time.Second)); (err == nil) != allowed {
			t.Errorf("password %q: %v", password, err)
		}
	}
}

func TestEncryption_startup_without_usable_keys_names_the_wrong_setting(t *testing.T) {
	store, _ := pemStore(t, "localhost")
	for want, settings := range map[string]map[string]string{
		"--set: ssl.keystore.location: /none.p12 can't be read": {"kafka:ssl.keystore.location": "/none.p12",
			"kafka:ssl.keystore.password": "x"},
		"--set: listener.name.ssl.ssl.truststore.location": {"kafka:listener.name.ssl.ssl.truststore.location": "/none.jks",
			"kafka:ssl.client.auth": "required"},
		"--set: ssl.principal.mapping.rules": {"kafka:ssl.principal.mapping.rules": "RULE:x"},
		"--set: principal.builder.class":     {"kafka:principal.builder.class": "org.example.Builder"},
	} {
		all := map[string]string{"kafka:listeners": "SSL://127.0.0.1:0", "kafka:ssl.keystore.location": store}
		if settings["kafka:ssl.keystore.location"] == "" {
			all["kafka:ssl.keystore.type"] = "PEM"
		}
		maps.Copy(all, settings)
		cfg := configtest.New(t, all)
		_, err := security.StartEncryption(cfg, true, nil)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v; want %q", err, want)
		}
	}
}

func TestEncryption_TLS_01_a_listener_may_get_its_key_at_run_time(t *testing.T) {
	store, authority := pemStore(t, "localhost")
	settings := map[string]string{"kafka:listeners": "SSL://127.0.0.1:0", "data-dir": t.TempDir()}
	if _, err := Start(t.Context(), configtest.New(t, settings), slog.New(slog.DiscardHandler)); err == nil ||
		!strings.Contains(err.Error(), "listener SSL uses SSL, but has no key") {
		t.Errorf("nobody could connect, but the broker starts: %v", err)
	}
	settings["kafka:listeners"] += ",PLAINTEXT://127.0.0.1:0"
	b, lines := started(t, settings)
	if shown(t, b.Addrs()[0], trusting(t, authority)) != nil {
		t.Error("a certificate is shown")
	}
	// The client gets the alert before the broker logs the failed handshake.
	testkit.Await(t, time.Minute, "the line that says that the listener has no key", func() bool {
		return strings.Contains(lines.String(), "listener.name.ssl.ssl.keystore.location")
	})
	pem := "PEM"
	rows, err := kadm.NewClient(testkit.ClientOf(t, b.Addrs()[1])).AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{
		{Name: "listener.name.ssl.ssl.keystore.location", Value: &store},
		{Name: "listener.name.ssl.ssl.keystore.type", Value: &pem}}, 1)
	if err != nil || rows[0].Err != nil {
		t.Fatalf("setting the listener's keystore: got %+v, %v, want no error", rows, err)
	}
	if shown(t, b.Addrs()[0], trusting(t, authority)) == nil {
		t.Error("the new certificate isn't shown")
	}
	testkit.Check(t, b.Stop())
	settings["kafka:listeners"] = "SSL://127.0.0.1:0" // the key is in the metadata
	b, _ = started(t, settings)
	if shown(t, b.Addrs()[0], trusting(t, authority)) == nil {
		t.Error("after a restart the certificate isn't shown")
	}
}
