package follow

import (
	"encoding/base64"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// recordingRelay passes connections on to an address, and records what their clients send.
func recordingRelay(t *testing.T, to string) (address string, received *testkit.Output) {
	l, received := testkit.Listen(t), new(testkit.Output)
	relay := func(client net.Conn) {
		defer client.Close()
		server, err := new(net.Dialer).DialContext(t.Context(), "tcp", to)
		if err != nil {
			return
		}
		defer server.Close()
		go func() { _, _ = io.Copy(client, server) }()
		_, _ = io.Copy(io.MultiWriter(received, server), client)
	}
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			go relay(client)
		}
	}()
	return l.Addr().String(), received
}

func TestTokenFile_is_sent_only_if_whoever_starts_the_broker_allows_it(t *testing.T) {
	t.Parallel()
	const allowedURLs = "org.apache.kafka.sasl.oauthbearer.allowed.urls"
	encode := func(s string) string { return base64.RawURLEncoding.EncodeToString([]byte(s)) }
	token := encode(`{"alg":"none"}`) + "." + encode(`{"sub":"link","iat":1,"exp":4102444800}`) + "."
	tokenURL := "file://" + testkit.TempFile(t, "token.jwt", token)
	properties := testkit.TempFile(t, "source.properties", "security.protocol=SASL_PLAINTEXT\n"+
		"sasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url="+tokenURL)
	source := testkit.FreeAddr(t)
	proc.StartConfigured(t, source, "--data-dir", "memory:", "--http", "off", "--listen", "SASL_PLAINTEXT://"+source,
		"--set", "sasl.enabled.mechanisms=OAUTHBEARER")

	wantRejected := func(b steered, args ...string) {
		t.Helper()
		address, received := recordingRelay(t, source)
		out, err := b.try(append(args, "--from", address)...)
		if err == nil || !strings.Contains(out, allowedURLs) {
			t.Errorf("follow %v: got %v and %q, want a failure that names %s", args, err, out, allowedURLs)
		}
		expect.Equal(t, "whether the token was sent", strings.Contains(received.String(), token), false)
	}

	b := steered{t, proc.Start(t, "--follow", source, "--follow-config", properties)}
	b.follow("status", "shadow")
	wantRejected(b, "start", "prod", "--from-config", properties)
	wantRejected(b, "update", "shadow")

	allowing := steered{t, proc.New(t)}
	allowing.Env = []string{"KAFKA_OPTS=-D" + allowedURLs + "=file:///other.jwt," + tokenURL}
	allowing.Restart(t)
	address, received := recordingRelay(t, source)
	allowing.follow("start", "prod", "--from", address, "--from-config", properties)
	expect.Equal(t, "whether the allowed token was sent", strings.Contains(received.String(), token), true)
	wantRejected(allowing, "start", "other", "--from-config", testkit.TempFile(t, "provider.properties",
		"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=http://"+source))

	// A link that is already stored needs no list, as after an upgrade.
	allowing.Stop()
	allowing.Env = nil
	allowing.Restart(t)
	allowing.follow("update", "prod", "--interval", "1s")
	allowing.follow("status", "prod")
}
