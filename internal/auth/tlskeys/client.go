package tlskeys

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"strings"

	"github.com/kbroker/kbroker/internal/base/systemroots"
)

// EndpointIdentification is the config that enables host name verification: "https" enables it, and "" disables it.
const EndpointIdentification = "ssl.endpoint.identification.algorithm"

// Client returns the TLS configuration of a Kafka client. The caller sets ServerName for each connection.
func Client(s Settings) (*tls.Config, error) {
	pairs, err := keyStore(s)
	if err != nil {
		return nil, err
	}
	cfg := &tls.Config{Certificates: pairs, MinVersion: tls.VersionTLS12}
	if err := protocols(cfg, s); err != nil {
		return nil, err
	}
	trusted, err := trustStore(s)
	if err != nil {
		return nil, err
	}
	cfg.RootCAs = caPool(trusted)
	cfg = systemroots.Apply(cfg)
	switch algorithm := s(EndpointIdentification); strings.ToLower(algorithm) {
	case "https":
	case "":
		cfg.InsecureSkipVerify = true // VerifyConnection checks everything but the host name
		cfg.VerifyConnection = func(state tls.ConnectionState) error { return verifyChainOnly(state, cfg.RootCAs) }
	default:
		return nil, settingErrorf(EndpointIdentification, "unknown value %q; it must be https or empty", algorithm)
	}
	return cfg, nil
}

// verifyChainOnly checks that a server's certificate chains to a trusted CA, without verifying the host name.
func verifyChainOnly(state tls.ConnectionState, roots *x509.CertPool) error {
	if len(state.PeerCertificates) == 0 {
		return errors.New("the server presented no certificate")
	}
	o := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
	for _, c := range state.PeerCertificates[1:] {
		o.Intermediates.AddCert(c)
	}
	_, err := state.PeerCertificates[0].Verify(o)
	return err
}
