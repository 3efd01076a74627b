package testkit

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Certificate is a certificate with its key.
type Certificate struct {
	*x509.Certificate
	Key *ecdsa.PrivateKey
}

// Certify generates a key and a certificate with the given common name and the other fields of template. The
// certificate is valid for one year up to the template's NotAfter, which defaults to six months from now. If by is nil,
// it is a self-signed CA certificate.
func Certify(by *Certificate, name string, template x509.Certificate) *Certificate {
	key := Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	if template.NotAfter.IsZero() {
		template.NotAfter = time.Now().AddDate(0, 6, 0)
	}
	template.Subject.CommonName, template.NotBefore = name, template.NotAfter.AddDate(-1, 0, 0)
	template.BasicConstraintsValid = true
	if by == nil {
		template.IsCA, by = true, &Certificate{&template, key}
	}
	der := Must(x509.CreateCertificate(rand.Reader, &template, by.Certificate, key.Public(), by.Key))
	return &Certificate{Must(x509.ParseCertificate(der)), key}
}

// NewCA returns a self-signed CA certificate.
func NewCA(name string) *Certificate { return Certify(nil, name, x509.Certificate{}) }

// PEM returns the certificate, without its key.
func (c *Certificate) PEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})
}

// Save writes the certificate to dir/NAME.pem and the key to dir/NAME.key, where NAME is the common name.
func (c *Certificate) Save(t testing.TB, dir string) (certFile, keyFile string) {
	t.Helper()
	name := filepath.Join(dir, c.Subject.CommonName)
	key := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: Must(x509.MarshalPKCS8PrivateKey(c.Key))})
	Check(t, os.WriteFile(name+".key", key, 0o600))
	Check(t, os.WriteFile(name+".pem", c.PEM(), 0o600))
	return name + ".pem", name + ".key"
}
