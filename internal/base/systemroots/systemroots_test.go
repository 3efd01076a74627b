package systemroots

import (
	"crypto/tls"
	"crypto/x509"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestTheFileIsAddedToTheSystemsRootsWhereGoIgnoresIt(t *testing.T) {
	ca := testkit.NewCA("private")
	file, _ := ca.Save(t, t.TempDir())
	broker := testkit.Certify(ca, "broker", x509.Certificate{DNSNames: []string{"broker"}})
	want := testkit.Must(x509.SystemCertPool())
	want.AddCert(ca.Certificate)

	var warnings strings.Builder
	for _, goos := range []string{"darwin", "windows"} {
		pool := load(goos, file, &warnings)
		if !pool.Equal(want) {
			t.Errorf("%s: the roots aren't the system's and the file's", goos)
		}
		if _, err := broker.Verify(x509.VerifyOptions{Roots: pool, DNSName: "broker"}); err != nil {
			t.Errorf("%s: verifying a certificate of the file's CA: %v", goos, err)
		}
	}
	for goos, file := range map[string]string{"linux": file, "freebsd": "missing.pem", "darwin": ""} {
		if load(goos, file, &warnings) != nil {
			t.Errorf("%s with the file %q: got a pool, want Go's default", goos, file)
		}
	}
	if warnings.Len() > 0 {
		t.Errorf("got the warnings %q, want none", warnings.String())
	}
}

func TestAnUnusableFileOnlyCausesAWarning(t *testing.T) {
	for _, file := range []string{filepath.Join(t.TempDir(), "missing.pem"), testkit.TempFile(t, "ca.pem", "no PEM")} {
		var warnings strings.Builder
		if load("darwin", file, &warnings) != nil {
			t.Errorf("%s: got a pool, want Go's default", file)
		}
		if got := warnings.String(); !strings.Contains(got, "ignoring SSL_CERT_FILE") || !strings.Contains(got, file) {
			t.Errorf("the warning is %q, want the variable and %s in it", got, file)
		}
	}
}

func TestApply_changes_only_a_copy_of_a_configuration_without_a_trust_store(t *testing.T) {
	roots := x509.NewCertPool()
	pool := func() *x509.CertPool { return roots }

	if apply(nil, pool).RootCAs != roots {
		t.Error("a client without a configuration doesn't get the roots")
	}
	plain := &tls.Config{ServerName: "broker"}
	if got := apply(plain, pool); got.RootCAs != roots || got.ServerName != "broker" || plain.RootCAs != nil {
		t.Error("a configuration without a trust store isn't copied with the roots")
	}
	if explicit := (&tls.Config{RootCAs: x509.NewCertPool()}); apply(explicit, pool) != explicit {
		t.Error("a configuration with a trust store was replaced")
	}
	if apply(nil, func() *x509.CertPool { return nil }) != nil {
		t.Error("a configuration was created although there is nothing to add")
	}
}
