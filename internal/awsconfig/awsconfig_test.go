package awsconfig

import (
	"crypto/x509"
	"path/filepath"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestACABundleReplacesTheExtendedSystemRoots(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("AWS_CONFIG_FILE", filepath.Join(dir, "config"))
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", filepath.Join(dir, "credentials"))
	t.Setenv("AWS_PROFILE", "")
	t.Setenv("AWS_DEFAULT_PROFILE", "")
	t.Setenv("AWS_CA_BUNDLE", "")
	options := Options{AccessKeyID: "key", SecretAccessKey: "secret"}
	system, bundle := testkit.NewCA("system"), testkit.NewCA("bundle")
	poolOf := func(ca *testkit.Certificate) *x509.CertPool {
		pool := x509.NewCertPool()
		pool.AddCert(ca.Certificate)
		return pool
	}

	if cfg := testkit.Must(loadWithRoots(t.Context(), options, poolOf(system))); !rootsOf(cfg).Equal(poolOf(system)) {
		t.Error("without a CA bundle, the client doesn't trust the given roots")
	}

	file, _ := bundle.Save(t, dir)
	t.Setenv("AWS_CA_BUNDLE", file)
	if cfg := testkit.Must(loadWithRoots(t.Context(), options, poolOf(system))); !rootsOf(cfg).Equal(poolOf(bundle)) {
		t.Error("with a CA bundle, the client doesn't trust exactly the bundle")
	}
}
