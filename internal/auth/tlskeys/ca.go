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

// Made holds the paths of a certificate that the broker generated.
type Made struct {
	// Authority is the certificate that clients have to trust.
	Authority string
	// Certificate and Key are the server's.
	Certificate, Key string
	// NewAuthority reports that the CA was just created.
	NewAuthority bool
}

const (
	authorityFile    = "tls-authority.pem"
	authorityKeyFile = "tls-authority-key.pem"
	certificateFile  = "tls-certificate.pem"
	keyFile          = "tls-key.pem"

	authorityLife   = 10 * 365 * 24 * time.Hour
	certificateLife = 365 * 24 * time.Hour
	// renewBefore is how long before its end a certificate is replaced.
	renewBefore = 60 * 24 * time.Hour
)

// AuthorityIn returns the path of the CA certificate that Make has created in a directory.
func AuthorityIn(dir string) string { return filepath.Join(dir, authorityFile) }

// Make creates a CA and a certificate for the given host names and addresses in a directory. What is there already
// stays, unless it ends soon or the names have changed. A CA keeps its key and its name permanently: clients that have
// its earlier certificate accept what it signs.
func Make(dir string, names []string, now time.Time) (Made, error) {
	m := Made{Authority: AuthorityIn(dir), Certificate: filepath.Join(dir, certificateFile),
		Key: filepath.Join(dir, keyFile)}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return m, err
	}
	ca, signer, err := readPair(m.Authority, m.authorityKey())
	if m.NewAuthority = errors.Is(err, fs.ErrNotExist); m.NewAuthority {
		ca, signer, err = makeAuthority(m.Authority, m.authorityKey(), now)
	} else if err == nil && ca.NotAfter.Sub(now) < certificateLife {
		ca, err = prolong(m.Authority, ca, signer, now)
	}
	if err != nil {
		return m, err
	}
	// A certificate that can't be read is generated again: the process may have exited between its two files.
	own, _, err := readPair(m.Certificate, m.Key)
	if err == nil && own.NotAfter.Sub(now) >= renewBefore && own.CheckSignatureFrom(ca) == nil && hasNames(own, names) {
		return m, nil
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "kbroker"}, NotAfter: now.Add(certificateLife),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}
	for _, name := range names {
		if ip := net.ParseIP(name); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, name)
		}
	}
	_, _, err = makePair(m.Certificate, m.Key, template, ca, signer, now)
	return m, err
}

// Renew is Make for a running broker: the certificate keeps the names that clients may be using.
func (m Made) Renew(names []string, now time.Time) error {
	if _, err := os.Stat(m.Authority); err != nil { // clients wouldn't know a new one
		return err
	}
	if _, err := os.Stat(m.authorityKey()); err != nil {
		return err
	}
	if own, err := Certificates("", m.Certificate); err == nil {
		names = slices.Compact(slices.Sorted(slices.Values(slices.Concat(names, altHosts(own[0])))))
	}
	_, err := Make(filepath.Dir(m.Authority), names, now)
	return err
}

// prolong writes a new certificate for a CA.
func prolong(path string, ca *x509.Certificate, signer crypto.Signer, now time.Time) (*x509.Certificate, error) {
	next := *ca
	next.SerialNumber, next.NotAfter = nil, now.Add(authorityLife)
	der, err := x509.CreateCertificate(rand.Reader, &next, &next, signer.Public(), signer)
	if err != nil {
		return nil, err
	}
	if err := replaceFile(path, certificateBlock, der, 0o644); err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

func makeAuthority(certificate, key string, now time.Time) (*x509.Certificate, crypto.Signer, error) {
	host, _ := os.Hostname() // only to distinguish several CAs
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "kbroker authority " + host},
		NotAfter: now.Add(authorityLife),
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign, IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true}
	return makePair(certificate, key, template, nil, nil, now)
}

// makePair generates a key and its certificate, signed by ca, or by itself if ca is nil, and writes both.
func makePair(certificate, key string, template, ca *x509.Certificate, signer crypto.Signer, now time.Time) (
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
	// The certificate is written last: without it the next start generates both again.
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
		return nil, nil, fmt.Errorf("%s and %s: %w; remove both to have new ones created", certificate, key, err)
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
