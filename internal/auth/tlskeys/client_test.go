package tlskeys

import (
	"bytes"
	"crypto/tls"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// queuedConn is one end of a pipe whose writes never block, so that both ends can write concurrently.
type queuedConn struct {
	net.Conn
	out chan []byte
}

func newQueuedConn(t *testing.T, c net.Conn) queuedConn {
	p := queuedConn{c, make(chan []byte, 100)}
	go func() {
		for {
			select {
			case b := <-p.out:
				_, _ = c.Write(b)
			case <-t.Context().Done():
				return
			}
		}
	}()
	return p
}

func (p queuedConn) Write(b []byte) (int, error) {
	p.out <- bytes.Clone(b)
	return len(b), nil
}

// connect makes a TLS connection in memory, and returns the client's error.
func connect(t *testing.T, client, server *tls.Config, name string) error {
	t.Helper()
	ours, theirs := net.Pipe()
	defer ours.Close()
	defer theirs.Close()
	far := tls.Server(newQueuedConn(t, theirs), server)
	go func() { _ = far.Handshake() }()
	cfg := client.Clone()
	cfg.ServerName = name
	return tls.Client(newQueuedConn(t, ours), cfg).Handshake()
}

func TestClient_TLS_01_checks_servers_as_configured(t *testing.T) {
	made, err := Generate(t.TempDir(), []string{"broker"}, time.Now())
	testkit.Check(t, err)
	server, err := Server(given(CertificateFile, made.Certificate, KeyFile, made.Key))
	testkit.Check(t, err)
	trust := []string{TruststoreType, "PEM", TruststoreLocation, made.CAFile}
	for _, c := range []struct {
		what, name, want string
		settings         []string
	}{
		{"its name", "broker", "", append(trust, EndpointIdentification, "https")},
		{"another name", "other", "not other", append(trust, EndpointIdentification, "HTTPS")},
		{"another name, not compared", "other", "", trust},
		{"an unknown authority", "broker", "unknown authority", []string{EndpointIdentification, "https"}},
		{"an unknown authority, names not compared", "broker", "unknown authority", nil},
	} {
		client, err := Client(given(c.settings...))
		testkit.Check(t, err)
		if err = connect(t, client, server, c.name); (err == nil) != (c.want == "") ||
			err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.what, err, c.want)
		}
	}
	if _, err := Client(given(EndpointIdentification, "ldap")); err == nil {
		t.Error("another algorithm is accepted")
	}
}
