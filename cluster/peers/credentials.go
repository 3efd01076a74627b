package peers

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"os"
	"time"

	"github.com/kbroker/kbroker/internal/base/text"
)

// alpn is the ALPN protocol name. caName is the common name of a CA that is derived from a cluster key.
const (
	alpn   = "kbroker-peers/1"
	caName = "kbroker cluster"
)

// credentials holds the server and client TLS configurations, and the certificate that both present. A nil *credentials
// means no TLS.
type credentials struct {
	server, client *tls.Config
	own            *x509.Certificate
}

// newCredentials returns the configured credentials. Configured certificates take precedence over the cluster key.
func newCredentials(cfg Config) (*credentials, error) {
	given := cfg.CertFile != "" || cfg.KeyFile != "" || cfg.CAFile != ""
	switch {
	case given:
		if cfg.CertFile == "" || cfg.KeyFile == "" || cfg.CAFile == "" {
			return nil, errors.New("inter-broker TLS requires a certificate, its private key and the CA certificate. " +
				"Set --internal-cert, --internal-cert-key and --internal-ca")
		}
		certificate, err := loadKeyPair(cfg.CertFile, cfg.KeyFile)
		if err != nil {
			return nil, fmt.Errorf("inter-broker certificate: %w", err)
		}
		pem, err := readPEM(cfg.CAFile)
		if err != nil {
			return nil, fmt.Errorf("cannot read --internal-ca: %w", err)
		}
		roots := x509.NewCertPool()
		if !roots.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("the --internal-ca file %s contains no certificate in PEM format", cfg.CAFile)
		}
		return mutualTLS(certificate, roots).onlyBrokers(cfg.IsBroker), nil
	case len(cfg.Key) > 0:
		certificate, roots, err := issueCertificate(cfg.Key)
		if err != nil {
			return nil, err
		}
		return mutualTLS(certificate, roots), nil
	default:
		return nil, nil
	}
}

// readPEM reads a file of certificates or keys in any text encoding. If the file isn't text, its bytes are returned
// unchanged, and the PEM parser reports the error.
func readPEM(path string) ([]byte, error) {
	content, err := os.ReadFile(path)
	if pem, notText := text.Decode(content); notText == nil {
		content = []byte(pem)
	}
	return content, err
}

func loadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	certificate, err := readPEM(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := readPEM(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(certificate, key)
}

// issueCertificate creates a node certificate, signed by the CA that is derived from the cluster key. These
// certificates never expire, because the clocks of nodes may differ, and because each one is used only as long as its
// process runs.
func issueCertificate(key []byte) (tls.Certificate, *x509.CertPool, error) {
	if len(key) < minKeyBytes {
		return tls.Certificate{}, nil, fmt.Errorf("the cluster key must have at least %d bytes, but has %d", minKeyBytes,
			len(key))
	}
	seed, err := hkdf.Key(sha256.New, key, nil, "kbroker internal port: CA", ed25519.SeedSize)
	if err != nil {
		return tls.Certificate{}, nil, err
	}
	caKey := ed25519.NewKeyFromSeed(seed)
	from, until := time.Unix(0, 0).UTC(), time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)
	ca := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: caName}, NotBefore: from, NotAfter: until,
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}
	caDER, err := x509.CreateCertificate(rand.Reader, ca, ca, caKey.Public(), caKey)
	if err != nil {
		return tls.Certificate{}, nil, err
	}
	if ca, err = x509.ParseCertificate(caDER); err != nil {
		return tls.Certificate{}, nil, err
	}
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return tls.Certificate{}, nil, err
	}
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 120))
	if err != nil {
		return tls.Certificate{}, nil, err
	}
	leaf := &x509.Certificate{
		SerialNumber: serial, Subject: pkix.Name{CommonName: "kbroker node"}, NotBefore: from, NotAfter: until,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth,
			x509.ExtKeyUsageClientAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, leaf, ca, public, caKey)
	if err != nil {
		return tls.Certificate{}, nil, err
	}
	if leaf, err = x509.ParseCertificate(der); err != nil {
		return tls.Certificate{}, nil, err
	}
	roots := x509.NewCertPool()
	roots.AddCert(ca)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private, Leaf: leaf}, roots, nil
}

// mutualTLS configures mutual TLS: both sides must present a certificate that chains to the roots. Host names aren't
// verified.
func mutualTLS(certificate tls.Certificate, roots *x509.CertPool) *credentials {
	own := certificate.Leaf
	base := tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{certificate}, NextProtos: []string{alpn},
		SessionTicketsDisabled: true,
		VerifyConnection:       func(state tls.ConnectionState) error { return verifyPeer(state, own, roots) },
	}
	server, client := base.Clone(), base.Clone()
	server.ClientAuth = tls.RequireAnyClientCert
	client.InsecureSkipVerify = true // skip host name verification; VerifyConnection verifies the chain
	return &credentials{server: server, client: client, own: own}
}

// notABrokerError is the error for a certificate that is signed by the CA but doesn't identify a broker.
type notABrokerError struct{ error }

// onlyBrokers adds a check to the server and client configurations: the handshake fails if isBroker returns an error
// for the peer's certificate.
func (c *credentials) onlyBrokers(isBroker func(own, peer *x509.Certificate) error) *credentials {
	signed := c.server.VerifyConnection
	c.server.VerifyConnection = func(state tls.ConnectionState) error {
		if err := signed(state); err != nil || isBroker == nil {
			return err
		}
		if err := isBroker(c.own, state.PeerCertificates[0]); err != nil {
			return notABrokerError{err}
		}
		return nil
	}
	c.client.VerifyConnection = c.server.VerifyConnection
	return c
}
