package kafkaclient

import (
	"crypto/fips140"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"net/netip"
	"slices"
	"strings"
)

// acceptCommonName makes a connection to a broker also accept a certificate that has the host name only in its common
// name (CN), as Java and librdkafka do. keytool creates such certificates by default. cfg.ServerName must be set.
//
// crypto/tls has no option for this, so the verification moves to VerifyConnection, with the same checks and errors.
func acceptCommonName(cfg *tls.Config) {
	_, err := netip.ParseAddr(cfg.ServerName)
	isHostName := cfg.ServerName != "" && err != nil
	// In FIPS mode, crypto/tls has further checks of the chain that can't be called from here.
	if !isHostName || cfg.InsecureSkipVerify || fips140.Enabled() {
		return
	}

	options := x509.VerifyOptions{Roots: cfg.RootCAs, DNSName: cfg.ServerName}
	if cfg.Time != nil {
		options.CurrentTime = cfg.Time()
	}
	next := cfg.VerifyConnection
	cfg.InsecureSkipVerify = true
	cfg.VerifyConnection = func(state tls.ConnectionState) (err error) {
		if state.VerifiedChains, err = verifyBroker(state.PeerCertificates, options); err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: state.PeerCertificates, Err: err}
		}
		if next != nil {
			return next(state)
		}
		return nil
	}
}

// verifyBroker verifies the certificates of a handshake, of which crypto/tls guarantees at least one.
func verifyBroker(presented []*x509.Certificate, options x509.VerifyOptions) ([][]*x509.Certificate, error) {
	leaf := presented[0]
	options.Intermediates = x509.NewCertPool()
	for _, c := range presented[1:] {
		options.Intermediates.AddCert(c)
	}

	// With equal lengths, no other character can match an ASCII letter, as the Kelvin sign would match k.
	commonName := leaf.Subject.CommonName
	namesHost := len(commonName) == len(options.DNSName) && strings.EqualFold(commonName, options.DNSName)
	if namesHost && len(leaf.DNSNames) == 0 {
		anyName := options
		anyName.DNSName = ""
		chains, err := leaf.Verify(anyName)
		if err != nil {
			return nil, err
		}
		// Verify doesn't compare a CN with name constraints, so a constrained CA could vouch for any host.
		if chains = slices.DeleteFunc(chains, hasNameConstraints); len(chains) > 0 {
			return chains, nil
		}
	}
	return leaf.Verify(options)
}

func hasNameConstraints(chain []*x509.Certificate) bool {
	isConstraint := func(e pkix.Extension) bool { return e.Id.Equal(asn1.ObjectIdentifier{2, 5, 29, 30}) }
	return slices.ContainsFunc(chain, func(c *x509.Certificate) bool {
		return slices.ContainsFunc(c.Extensions, isConstraint)
	})
}
