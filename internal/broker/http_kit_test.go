package broker

import (
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/auth/firstusers"
	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/testutil/configtest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// The addresses that requests come from.
const (
	fromLoopback     = "127.0.0.1:50000"
	fromOtherMachine = "192.0.2.1:50000"
)

// brokerSettings is the argument of configtest.New.
type brokerSettings = map[string]string

var withAuthorizer = brokerSettings{"kafka:super.users": "User:root;User:carol",
	"kafka:authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}

// withKeystore returns Kafka's properties for a certificate, and for trusting its CA.
func withKeystore(t *testing.T) brokerSettings {
	generated := testkit.Must(tlskeys.Generate(t.TempDir(), []string{"localhost"}, time.Now()))
	read := func(file string) string { return string(testkit.Must(os.ReadFile(file))) }
	return brokerSettings{
		"kafka:ssl.keystore.type":              "PEM",
		"kafka:ssl.keystore.key":               read(generated.Key),
		"kafka:ssl.keystore.certificate.chain": read(generated.Certificate),
		"kafka:ssl.truststore.type":            "PEM",
		"kafka:ssl.truststore.certificates":    read(generated.CAFile),
	}
}

// exposedBroker is a broker whose HTTP port is configured for all interfaces. It doesn't open that port, and its Kafka
// listeners are on loopback whatever their settings say.
type exposedBroker struct {
	*Broker
	lines *testkit.Lines
}

// startExposed starts an exposedBroker. Later settings override earlier ones.
func startExposed(t *testing.T, settings ...brokerSettings) exposedBroker {
	t.Helper()
	all := brokerSettings{"http": ":9644"}
	for _, s := range settings {
		maps.Copy(all, s)
	}
	onLoopback := func(string, string) (net.Listener, error) { return net.Listen("tcp", "127.0.0.1:0") }
	lines := &testkit.Lines{}
	b, err := StartWith(t.Context(), configtest.New(t, all), lines.Logger(),
		Options{Deps: Deps{Listen: onLoopback, SharedHTTPPorts: true}})
	testkit.Check(t, err)
	t.Cleanup(func() { testkit.Check(t, b.Stop()) })
	return exposedBroker{b, lines}
}

// store creates or replaces a stored user's credential.
func (b exposedBroker) store(t *testing.T, mechanism, user, password string) {
	t.Helper()
	u := testkit.Must(firstusers.New(user, mechanism, password, []byte("salt"), sasl.ScramIterations))
	testkit.Check(t, b.SetScramUser(t.Context(), u))
}

// httpCall is a request to an HTTP handler.
type httpCall struct {
	// request is the method and the path.
	request string
	// login is NAME:PASSWORD, or empty for an anonymous caller.
	login, from, body string
}

func (c httpCall) to(t *testing.T, h http.Handler) *httptest.ResponseRecorder {
	method, path, _ := strings.Cut(c.request, " ")
	r := httptest.NewRequestWithContext(t.Context(), method, "http://localhost"+path, strings.NewReader(c.body))
	r.RemoteAddr = c.from
	r.Header.Set("Accept", "*/*")
	r.Header.Set("Content-Type", "application/json")
	if user, password, given := strings.Cut(c.login, ":"); given {
		r.SetBasicAuth(user, password)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}
