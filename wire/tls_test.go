package wire

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"io"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// certified returns a key with a certificate for name that is self-signed.
func certified(name string) (tls.Certificate, *x509.CertPool) {
	c := testkit.Certify(nil, name, x509.Certificate{DNSNames: []string{name}})
	pool := x509.NewCertPool()
	pool.AddCert(c.Certificate)
	return tls.Certificate{Certificate: [][]byte{c.Raw}, PrivateKey: c.Key, Leaf: c.Certificate}, pool
}

// encrypted is a server under test whose connections have TLS.
type encrypted struct {
	*running
	trusted *x509.CertPool
}

func startTLS(t testing.TB, handle func(*Request), change func(*tls.Config, *TLS)) *encrypted {
	t.Helper()
	if handle == nil {
		handle = respondEmpty
	}
	certificate, trusted := certified("broker")
	cfg := &tls.Config{Certificates: []tls.Certificate{certificate}, DynamicRecordSizingDisabled: true}
	how := &TLS{Config: func() *tls.Config { return cfg }}
	if change != nil {
		change(cfg, how)
	}
	l := testkit.Listen(t)
	server := New(Config{APIs: table(), Handle: handle})
	return &encrypted{serveOn(t, server, Encrypted(l, how)), trusted}
}

func (s *encrypted) dialTLS(certificates ...tls.Certificate) *client {
	s.t.Helper()
	cfg := &tls.Config{RootCAs: s.trusted, ServerName: "broker"}
	if len(certificates) > 0 { // sent even if the server names other CAs
		cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &certificates[0], nil
		}
	}
	nc, err := tls.Dial("tcp", s.addr, cfg)
	testkit.Check(s.t, err)
	s.t.Cleanup(func() { _ = nc.Close() })
	return newClient(s.t, nc)
}

func TestTLS_TLS_04_clients_are_served_and_anonymous_without_a_certificate(t *testing.T) {
	seen := make(chan *auth.Session, 1)
	s := startTLS(t, func(r *Request) {
		seen <- r.Conn.Session()
		respondEmpty(r)
	}, nil)
	c := s.dialTLS()
	c.want(c.send(4, apiVersions()))

	session := <-seen
	expect.Equal(t, "the session has TLS", session.TLS, true)
	expect.Equal(t, "the session has a certificate", session.Certificate, false)
	expect.Equal(t, "principal", session.Principal, auth.Anonymous)
	if !session.Host.IsLoopback() {
		t.Errorf("client host: got %v, want a loopback address", session.Host)
	}
}

func TestTLS_TLS_02_a_certificate_sets_the_principal(t *testing.T) {
	seen := make(chan *auth.Session, 1)
	own, authority := certified("alice")
	s := startTLS(t, func(r *Request) {
		seen <- r.Conn.Session()
		respondEmpty(r)
	}, func(cfg *tls.Config, how *TLS) {
		cfg.ClientAuth, cfg.ClientCAs = tls.RequireAndVerifyClientCert, authority
		how.Principal = func(c *x509.Certificate) (auth.Principal, error) { return auth.User(c.Subject.CommonName), nil }
	})
	c := s.dialTLS(own)
	c.want(c.send(4, apiVersions()))
	session := <-seen
	expect.Equal(t, "the session has TLS", session.TLS, true)
	expect.Equal(t, "the session has a certificate", session.Certificate, true)
	expect.Equal(t, "principal", session.Principal, auth.User("alice"))

	// With TLS 1.3 the client learns of the rejection when it reads: the alert must reach it, although it has sent more.
	stranger, _ := certified("mallory")
	for alert, certificates := range map[string][]tls.Certificate{"certificate required": nil,
		"unknown certificate authority": {stranger}} {
		c := s.dialTLS(certificates...)
		_, _ = c.nc.Write(bytes.Repeat(c.frame(metadata()), 100))
		_, _, err := c.read()
		expect.ErrorContains(t, "first read of a rejected client", err, alert)
	}
}

func TestTLS_TLS_05_a_plaintext_client_is_disconnected_immediately(t *testing.T) {
	s := startTLS(t, nil, nil)
	c := s.dial()
	c.send(4, apiVersions())
	c.wantClosed()

	plain := start(t, Limits{}, nil)
	nc, err := tls.Dial("tcp", plain.addr, &tls.Config{ServerName: "broker"})
	if err == nil {
		_ = nc.Close()
		t.Error("TLS handshake with a plaintext listener: got no error, want one")
	}
	s.awaitConnections(0)
	plain.awaitConnections(0)
}

func TestTLS_slow_handshakes_time_out_and_block_no_other_connection(t *testing.T) {
	greeting := []byte{22, 3, 1} // its first bytes
	patient := startTLS(t, nil, nil)
	patient.dial().write(greeting)
	c := patient.dialTLS()
	c.want(c.send(4, apiVersions()))

	short := startTLS(t, nil, func(_ *tls.Config, how *TLS) { how.HandshakeTime = 50 * time.Millisecond })
	silent := short.dial()
	silent.write(greeting)
	silent.wantClosed()
}

// BenchmarkTLS_fetch measures how fast records leave a file, encrypted.
func BenchmarkTLS_fetch(b *testing.B) {
	const size = 1 << 20
	path := b.TempDir() + "/records"
	if err := os.WriteFile(path, make([]byte, size), 0o600); err != nil {
		b.Fatal(err)
	}
	f, err := os.Open(path)
	if err != nil {
		b.Fatal(err)
	}
	defer f.Close()
	chunk := vfs.Chunk{File: vfs.OpenChunkFile{File: f}, N: size}
	s := startTLS(b, func(r *Request) { r.ReplyBody(Body{Chunks: []vfs.Chunk{chunk}}) }, nil)
	c := s.dialTLS()
	fetch := kmsg.NewPtrFetchRequest()
	fetch.SetVersion(4)
	frame := c.frame(fetch)
	b.SetBytes(size)
	for b.Loop() {
		c.write(frame)
		if _, err := io.CopyN(io.Discard, c.nc, size+8); err != nil {
			b.Fatal(err)
		}
	}
}

func TestTLS_an_idle_connection_continues(t *testing.T) {
	s := startTLS(t, nil, nil)
	c := s.dialTLS()
	for range 2 {
		c.want(c.send(4, apiVersions()))
		eventually(t, "the sweeper has woken the reader", func() bool {
			s.mu.Lock()
			defer s.mu.Unlock()
			for c := range s.conns {
				return c.idle.Load()
			}
			return false
		})
	}
	c.want(c.send(4, apiVersions()))
}
