package peers

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// signed returns a certificate for some names, valid until a time, with these usages.
func signed(ca *testkit.Certificate, until time.Time, names []string, usages ...x509.ExtKeyUsage) *testkit.Certificate {
	return testkit.Certify(ca, "node",
		x509.Certificate{NotAfter: until, DNSNames: names, KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: usages})
}

func TestCertificates_a_peer_is_accepted_or_rejected_with_the_reason(t *testing.T) {
	ca, other := testkit.NewCA("ca"), testkit.NewCA("ca")
	roots := x509.NewCertPool()
	roots.AddCert(ca.Certificate)
	soon := time.Now().Add(time.Hour)
	const server, client = x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth
	own := signed(ca, soon, []string{"kafka1.example.com", "kafka1"}, server).Certificate

	for name, c := range map[string]struct {
		ca      *testkit.Certificate
		until   time.Time
		names   []string
		usages  []x509.ExtKeyUsage
		problem string
	}{
		"no usage":                   {ca, soon, nil, nil, ""},
		"clients' usage, any name":   {ca, soon, []string{"a.example.org"}, []x509.ExtKeyUsage{server, client}, ""},
		"servers' usage, our domain": {ca, soon, []string{"kafka2.example.com"}, []x509.ExtKeyUsage{server}, ""},
		"servers' usage, private names": {ca, soon, []string{"kafka2", "b.cluster.local"}, []x509.ExtKeyUsage{server},
			""},
		"servers' usage, another's": {ca, soon, []string{"kafka2.example.org"}, []x509.ExtKeyUsage{server},
			"a different domain"},
		"another usage": {ca, soon, nil, []x509.ExtKeyUsage{x509.ExtKeyUsageCodeSigning},
			"extended key usage"},
		"ended":             {ca, time.Now().Add(-time.Minute), nil, nil, "renew it"},
		"another authority": {other, soon, nil, nil, "not issued by this cluster's CA"},
	} {
		peer := signed(c.ca, c.until, c.names, c.usages...).Certificate
		err := verifyPeer(tls.ConnectionState{PeerCertificates: []*x509.Certificate{peer}, NegotiatedProtocol: alpn}, own,
			roots)
		if c.problem == "" {
			expect.ErrorIs(t, name, err, nil)
			continue
		}
		if err == nil {
			t.Errorf("%s: got no error, want the problem %q", name, c.problem)
			continue
		}
		if got := certificateProblem(err); !strings.Contains(got, c.problem) {
			t.Errorf("%s: problem for the error %q: got %q, want it to contain %q", name, err, got, c.problem)
		}
		kind, _ := kindOf(err)
		expect.Equal(t, name+": logged kind of rejection", kind, kindCertificate)
	}
}

func TestCertificates_renewed_files_are_read_and_expiry_is_logged(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		ca := testkit.NewCA("ca")
		caFile, _ := ca.Save(t, dir)
		certFile, keyFile := filepath.Join(dir, "node.pem"), filepath.Join(dir, "node.key")
		save := func(until time.Time) *x509.Certificate {
			c := signed(ca, until, nil)
			c.Save(t, dir)
			return c.Certificate
		}
		first := save(time.Now().Add(15 * 24 * time.Hour))
		var log logged
		p, err := New(Config{CertFile: certFile, KeyFile: keyFile, CAFile: caFile, Logger: slog.New(slog.NewTextHandler(&log,
			nil))})
		testkit.Check(t, err)

		time.Sleep(23 * time.Hour)
		synctest.Wait()
		expect.Equal(t, "log more than 14 days before the expiry", log.String(), "")
		if got := p.creds.Load().own; !got.Equal(first) {
			t.Errorf("certificate before the renewal: got one that expires %v, want %v", got.NotAfter, first.NotAfter)
		}

		time.Sleep(3 * time.Hour)
		synctest.Wait()
		if !strings.Contains(log.String(), "expires soon") {
			t.Errorf("log less than 14 days before the expiry: got %q, want it to contain %q", &log, "expires soon")
		}

		second := save(time.Now().Add(300 * 24 * time.Hour))
		time.Sleep(2 * certificateCheckInterval)
		synctest.Wait()
		if got := p.creds.Load().own; !got.Equal(second) {
			t.Errorf("certificate after the renewal: got one that expires %v, want %v; log:\n%s", got.NotAfter, second.NotAfter,
				&log)
		}
		p.Close()
	})
}
