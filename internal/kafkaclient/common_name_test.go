package kafkaclient

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// dialServerWith dials host, on a port at which a server presents a chain of certificates.
func dialServerWith(t *testing.T, host string, client *tls.Config, chain ...*testkit.Certificate) error {
	t.Helper()
	presented := tls.Certificate{PrivateKey: chain[0].Key}
	for _, c := range chain {
		presented.Certificate = append(presented.Certificate, c.Raw)
	}
	listener := testkit.Listen(t)
	go func() {
		if conn, err := listener.Accept(); err == nil {
			_ = tls.Server(conn, &tls.Config{Certificates: []tls.Certificate{presented}}).HandshakeContext(t.Context())
			_ = conn.Close()
		}
	}()

	_, port, _ := net.SplitHostPort(listener.Addr().String())
	d := &dialer{tls: func(string) *tls.Config { return client }}
	conn, err := d.dial(t.Context(), "tcp", net.JoinHostPort(host, port))
	if err == nil {
		_ = conn.Close()
	}
	return err
}

func TestDialer_accepts_a_common_name_like_Java(t *testing.T) {
	ca, selfSigned := testkit.NewCA("ca"), testkit.NewCA("localhost")
	constrainedRoot := testkit.Certify(nil, "root", x509.Certificate{PermittedDNSDomains: []string{"example.com"}})
	constrained := testkit.Certify(ca, "constrained", x509.Certificate{IsCA: true, ExcludedDNSDomains: []string{"a.b"}})
	intermediate := testkit.Certify(ca, "intermediate", x509.Certificate{IsCA: true})
	trusting := &tls.Config{RootCAs: x509.NewCertPool()}
	for _, root := range []*testkit.Certificate{ca, selfSigned, constrainedRoot} {
		trusting.RootCAs.AddCert(root.Certificate)
	}

	type template = x509.Certificate
	loopback := template{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	withDNSName := template{DNSNames: []string{"localhost"}}
	expired := template{NotAfter: time.Now().Add(-time.Hour)}
	const (
		wrongHost = "x509.HostnameError"
		untrusted = "x509.UnknownAuthorityError"
		invalid   = "x509.CertificateInvalidError"
	)
	for name, test := range map[string]struct {
		host string
		leaf *testkit.Certificate
		want string // the type of the error
	}{
		"only a CN":                 {"localhost", testkit.Certify(ca, "LocalHost", template{}), ""},
		"self-signed":               {"localhost", selfSigned, ""},
		"through an intermediate":   {"localhost", testkit.Certify(intermediate, "localhost", template{}), ""},
		"a CN beside an IP address": {"localhost", testkit.Certify(ca, "localhost", loopback), ""},
		"a DNS name":                {"localhost", testkit.Certify(constrained, "x", withDNSName), ""},
		"an IP address":             {"127.0.0.1", testkit.Certify(ca, "x", loopback), ""},

		"another CN":         {"localhost", testkit.Certify(ca, "other", template{}), wrongHost},
		"a wildcard CN":      {"localhost", testkit.Certify(ca, "*", template{}), wrongHost},
		"a similar CN":       {"localhost", testkit.Certify(ca, "localho\u017ft", template{}), wrongHost},
		"another DNS name":   {"localhost", testkit.Certify(ca, "localhost", template{DNSNames: []string{"x"}}), wrongHost},
		"an address as CN":   {"127.0.0.1", testkit.Certify(ca, "127.0.0.1", template{}), wrongHost},
		"a constrained CA":   {"localhost", testkit.Certify(constrained, "localhost", template{}), wrongHost},
		"a constrained root": {"localhost", testkit.Certify(constrainedRoot, "localhost", template{}), wrongHost},
		"an unknown CA":      {"localhost", testkit.Certify(testkit.NewCA("x"), "localhost", template{}), untrusted},
		"expired":            {"localhost", testkit.Certify(ca, "localhost", expired), invalid},
		"only for clients": {"localhost",
			testkit.Certify(ca, "localhost", template{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}), invalid},
	} {
		err := dialServerWith(t, test.host, trusting, test.leaf, intermediate, constrained)
		got := ""
		if failed, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
			got = fmt.Sprintf("%T", failed.Err)
		} else if err != nil {
			got = err.Error()
		}
		expect.Equal(t, "error for "+name, got, test.want)
	}
	expect.Equal(t, "InsecureSkipVerify of the config, which HTTPS clients share", trusting.InsecureSkipVerify, false)
}

func TestDialer_keeps_the_other_checks_of_TLS(t *testing.T) {
	server := testkit.Certify(nil, "", x509.Certificate{DNSNames: []string{"localhost"}})
	cfg := &tls.Config{RootCAs: x509.NewCertPool()}
	cfg.RootCAs.AddCert(server.Certificate)
	expect.ErrorContains(t, "dialing an address without a host", dialServerWith(t, "", cfg, server), "ServerName")

	errPinned := errors.New("another certificate is pinned")
	cfg.VerifyConnection = func(tls.ConnectionState) error { return errPinned }
	expect.ErrorIs(t, "dialing with the caller's own check", dialServerWith(t, "localhost", cfg, server), errPinned)
}
