package broker

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/testutil/configtest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestHTTP_the_startup_log_names_the_paths_that_respond_only_on_loopback(t *testing.T) {
	for name, c := range map[string]struct {
		settings brokerSettings
		want     []string
	}{
		"an open broker":   {brokerSettings{"listen": ":9092"}, nil},
		"HTTP on loopback": {brokerSettings{"listen": ":9092", "tls": "true", "http": "localhost:9644"}, nil},
		"--tls": {brokerSettings{"listen": ":9092", "tls": "true", "pprof": "on"},
			[]string{`paths="/advertised, /backup, /config, /debug/pprof, /follow, /registry, /scrub, /tier, /ui, /v1" ` +
				"opened_by=--http-tls"}},
		"only the registry's port is reachable": {brokerSettings{"http": "localhost:9644", "registry-listen": ":8081"},
			[]string{`paths=/registry opened_by="--registry on"`}},
		"Kafka on loopback": {brokerSettings{"profile": "production", "ui": "read"},
			[]string{`paths="/config, /scrub" opened_by=--user`}},
		"SASL without HTTP users": {brokerSettings{"listen": "SASL_PLAINTEXT://:9092", "ui": "read", "registry": "on",
			"follow-control": "on", "kafka:sasl.enabled.mechanisms": sasl.ScramSHA256},
			[]string{`paths="/follow, /ui" opened_by=--user`}},
	} {
		lines := startExposed(t, c.settings).lines.Take("some HTTP paths respond only on loopback")
		expect.Equal(t, "the lines of "+name, lines, c.want)
	}
}

func TestHTTP_wrong_passwords_are_logged_within_a_limit_for_each_host(t *testing.T) {
	const message = "HTTP authentication failed"
	b := startExposed(t, brokerSettings{"user": "root:secret"})
	call := func(login, from string) {
		httpCall{request: "GET /registry/subjects", login: login, from: from}.to(t, b.http.Handler())
	}

	call("", fromOtherMachine)
	call("root:secret", fromOtherMachine)
	expect.Equal(t, "lines without a wrong password", b.lines.Take(message), nil)

	call("root:guess", fromOtherMachine)
	call("nobody:guess", fromOtherMachine)
	const line = `remote=192.0.2.1:50000 request="GET /subjects" reason="invalid user name or password"`
	expect.Equal(t, "lines for a wrong password and an unknown user", b.lines.Take(message), []string{line, line})

	for range 30 {
		call("root:guess", fromOtherMachine)
	}
	expect.Equal(t, "further lines for that host", len(b.lines.Take(message)), 8)
	call("root:guess", fromLoopback)
	expect.Equal(t, "lines for another host", len(b.lines.Take(message)), 1)
}

func TestHTTP_a_Kafka_client_at_the_port_is_logged(t *testing.T) {
	const message = "wrong protocol at an HTTP port"
	unverified := &tls.Config{InsecureSkipVerify: true}
	apiVersions := kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 1)
	for name, c := range map[string]struct {
		portHasTLS, clientHasTLS bool
		want                     string
	}{
		"both in clear":       {false, false, "sent a Kafka request"},
		"both with TLS":       {true, true, "sent a Kafka request"},
		"the client in clear": {true, false, "sent a Kafka request"},
		"the port in clear":   {false, true, "sent a TLS handshake"},
	} {
		t.Run(name, func(t *testing.T) {
			lines := &testkit.Lines{}
			cfg := configtest.New(t, brokerSettings{"http": "127.0.0.1:0", "http-tls": fmt.Sprint(c.portHasTLS)})
			b := testkit.Must(Start(t.Context(), cfg, lines.Logger()))
			t.Cleanup(func() { testkit.Check(t, b.Stop()) })
			client := &http.Client{Transport: &http.Transport{TLSClientConfig: unverified, DisableKeepAlives: true}}
			get := func(scheme string) string {
				response, err := client.Get(scheme + b.HTTPAddr().String() + "/live")
				testkit.Check(t, err)
				defer response.Body.Close()
				return string(testkit.Must(io.ReadAll(response.Body)))
			}

			if c.portHasTLS {
				expect.Equal(t, "the response with TLS", get("https://"), "live\n")
				expect.Equal(t, "the response in clear", get("http://"), "Client sent an HTTP request to an HTTPS server.\n")
			} else {
				expect.Equal(t, "the response", get("http://"), "live\n")
			}
			expect.Equal(t, "lines for HTTP clients", lines.Take(message), nil)

			conn := testkit.Must(net.Dial("tcp", b.HTTPAddr().String()))
			defer conn.Close()
			var w io.Writer = conn
			if c.clientHasTLS {
				w = tls.Client(conn, unverified)
			}
			go w.Write(apiVersions) // a handshake may wait until the connection is closed
			testkit.Eventually(t, time.Minute, func() error {
				got := strings.Join(lines.Take(message), "\n")
				if !strings.Contains(got, c.want) || !strings.Contains(got, "remote="+conn.LocalAddr().String()) {
					return fmt.Errorf("got the lines %q, want %q and the client's address", got, c.want)
				}
				return nil
			})
		})
	}
}
