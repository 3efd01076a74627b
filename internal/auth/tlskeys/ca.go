package tlskeys

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// Generated holds the paths of the certificates and the key that the broker generated.
type Generated struct {
	// CAFile is the CA certificate, which clients have to trust.
	CAFile string
	// Certificate and Key are the server's certificate and private key.
	Certificate, Key string
	// NewCA is set if the CA was just created.
	NewCA bool
}

const (
	caFile          = "tls-authority.pem"
	caKeyFile       = "tls-authority-key.pem"
	certificateFile = "tls-certificate.pem"
	keyFile         = "tls-key.pem"

	caLifetime          = 10 * 365 * 24 * time.Hour
	certificateLifetime = 365 * 24 * time.Hour
	// renewBefore is how long before its expiration a certificate is renewed.
	renewBefore = 60 * 24 * time.Hour
)

// CAFileIn returns the path of the CA certificate that Generate has created in a directory.
func CAFileIn(dir string) string { return filepath.Join(dir, caFile) }

// Generate creates a CA, and a server certificate for the given host names and addresses, and stores both in dir. An
// existing certificate is kept, unless it expires soon or doesn't cover all of the names. A renewed CA keeps its key
// and its name, so that clients with the previous CA certificate accept the newly issued server certificates.
func Generate(dir string, names []string, now time.Time) (Generated, error) {
	m := Generated{CAFile: CAFileIn(dir), Certificate: filepath.Join(dir, certificateFile),
		Key: filepath.Join(dir, keyFile)}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return m, err
	}
	ca, signer, err := readPair(m.CAFile, m.caKeyPath())
	if m.NewCA = errors.Is(err, fs.ErrNotExist); m.NewCA {
		ca, signer, err = generateCA(m.CAFile, m.caKeyPath(), now)
	} else if err == nil && ca.NotAfter.Sub(now) < certificateLifetime {
		ca, err = renewCA(m.CAFile, ca, signer, now)
	}
	if err != nil {
		return m, err
	}
	// Regenerate an unreadable certificate: the process may have exited between writing its two files.
	own, _, err := readPair(m.Certificate, m.Key)
	if err == nil && own.NotAfter.Sub(now) >= renewBefore && own.CheckSignatureFrom(ca) == nil && hasNames(own, names) {
		return m, nil
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "kbroker"}, NotAfter: now.Add(certificateLifetime),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}
	for _, name := range names {
		if ip := net.ParseIP(name); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, name)
		}
	}
	_, _, err = generatePair(m.Certificate, m.Key, template, ca, signer, now)
	return m, err
}

// Renew is like Generate, but for a running broker: it never creates a new CA, and the new certificate also keeps the
// names of the old one, because clients may be using them.
func (m Generated) Renew(names []string, now time.Time) error {
	if _, err := os.Stat(m.CAFile); err != nil { // don't generate a new CA, which clients would not trust
		return err
	}
	if _, err := os.Stat(m.caKeyPath()); err != nil {
		return err
	}
	if own, err := Certificates("", m.Certificate); err == nil {
		names = slices.Compact(slices.Sorted(slices.Values(slices.Concat(names, altHosts(own[0])))))
	}
	_, err := Generate(filepath.Dir(m.CAFile), names, now)
	return err
}

// renewCA writes a new certificate for an existing CA.
func renewCA(path string, ca *x509.Certificate, signer crypto.Signer, now time.Time) (*x509.Certificate, error) {
	next := *ca
	next.SerialNumber, next.NotAfter = nil, now.Add(caLifetime)
	der, err := x509.CreateCertificate(rand.Reader, &next, &next, signer.Public(), signer)
	if err != nil {
		return nil, err
	}
	if err := replaceFile(path, certificateBlock, der, 0o644); err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

func generateCA(certificate, key string, now time.Time) (*x509.Certificate, crypto.Signer, error) {
	host, _ := os.Hostname() // used only to tell several CAs apart
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "kbroker authority " + host},
		NotAfter: now.Add(caLifetime),
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign, IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true}
	return generatePair(certificate, key, template, nil, nil, now)
}

// generatePair generates and writes a key and its certificate. The certificate is signed by ca, or self-signed if ca is
// nil.
func generatePair(certificate, key string, template, ca *x509.Certificate, signer crypto.Signer, now time.Time) (
	*x509.Certificate, crypto.Signer, error) {
	own, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	if ca == nil {
		ca, signer = template, own
	}
	template.NotBefore = now.Add(-time.Hour) // clients' clocks may be behind
	der, err := x509.CreateCertificate(rand.Reader, template, ca, own.Public(), signer)
	if err != nil {
		return nil, nil, err
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(own)
	if err != nil {
		return nil, nil, err
	}
	parsed, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, nil, err
	}
	// Write the certificate last: if it is missing, the next startup regenerates both files.
	if err := replaceFile(key, keyBlock, keyDER, 0o600); err != nil {
		return nil, nil, err
	}
	return parsed, own, replaceFile(certificate, certificateBlock, der, 0o644)
}

func replaceFile(path, kind string, der []byte, mode fs.FileMode) error {
	next := path + ".new"
	f, err := os.OpenFile(next, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, mode)
	if err != nil {
		return err
	}
	if err := errors.Join(pem.Encode(f, &pem.Block{Type: kind, Bytes: der}), f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(next, path)
}

func readPair(certificate, key string) (*x509.Certificate, crypto.Signer, error) {
	for _, path := range []string{certificate, key} {
		if _, err := os.Stat(path); err != nil {
			return nil, nil, err
		}
	}
	pairs, err := filePair(certificate, key, "")
	if err != nil {
		return nil, nil, fmt.Errorf("%s and %s: %w; delete both files to generate new ones", certificate, key, err)
	}
	return pairs[0].Leaf, pairs[0].PrivateKey.(crypto.Signer), nil
}

func hasNames(c *x509.Certificate, names []string) bool {
	has := altNames(c)
	return !slices.ContainsFunc(names, func(name string) bool {
		if ip := net.ParseIP(name); ip != nil {
			name = ip.String()
		}
		return !slices.Contains(has, name)
	})
}
