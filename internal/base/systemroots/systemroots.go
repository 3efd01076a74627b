// Package systemroots makes SSL_CERT_FILE work on macOS and Windows, where Go ignores it. There, the file's
// certificates are trusted in addition to the system's. On other systems, Go reads the variable itself.
//
// Go has no way to add roots for a whole process, so each TLS client without a trust store has to ask this package.
package systemroots

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"os"
	"runtime"
	"sync"
)

const fileVariable = "SSL_CERT_FILE"

var extended = sync.OnceValue(func() *x509.CertPool { return load(runtime.GOOS, os.Getenv(fileVariable), os.Stderr) })

// Pool returns a copy of the system's roots with those of SSL_CERT_FILE, or nil if Go's default needs no addition.
func Pool() *x509.CertPool {
	if pool := extended(); pool != nil {
		return pool.Clone()
	}
	return nil
}

// Apply returns a client's configuration, which may be nil, with Pool as its roots unless it has its own. It doesn't
// modify cfg.
func Apply(cfg *tls.Config) *tls.Config { return apply(cfg, Pool) }

func apply(cfg *tls.Config, pool func() *x509.CertPool) *tls.Config {
	if cfg != nil && cfg.RootCAs != nil {
		return cfg
	}
	roots := pool()
	if roots == nil {
		return cfg
	}
	if cfg == nil {
		return &tls.Config{RootCAs: roots}
	}

	cfg = cfg.Clone()
	cfg.RootCAs = roots
	return cfg
}

// load returns the system's roots with those of a file, or nil. An unusable file only causes a warning, because the
// variable is often set for other programs.
func load(goos, file string, warnings io.Writer) *x509.CertPool {
	goIgnoresFile := goos == "darwin" || goos == "windows"
	if !goIgnoresFile || file == "" {
		return nil
	}
	pool, err := systemPoolWith(file)
	if err != nil {
		fmt.Fprintf(warnings, "kbroker: warning: ignoring %s, and trusting only the system's CAs: %v\n", fileVariable, err)
	}
	return pool
}

func systemPoolWith(file string) (*x509.CertPool, error) {
	certificates, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	pool, err := x509.SystemCertPool()
	if err != nil {
		return nil, err
	}
	if !pool.AppendCertsFromPEM(certificates) {
		return nil, fmt.Errorf("%s has no certificate in PEM format", file)
	}
	return pool, nil
}
