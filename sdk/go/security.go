package kbroker

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
)

// Security has the TLS and SASL settings for clients.
type Security struct {
	// Protocol is the value for security.protocol.
	Protocol string
	// CAFile is the path of the CA certificate, and CA the same certificate in PEM format.
	CAFile, CA string
	// Mechanism, Username and Password are for SASL.
	Mechanism, Username, Password string
	// RegistryPort is the HTTPS port of the schema registry, or 0. Use Kafka.RegistryURL.
	RegistryPort int
}

// Security returns the security protocol, the CA certificate and the SASL credentials. With franz-go:
//
//	s := kafka.Security()
//	kgo.NewClient(kgo.SeedBrokers(kafka.Addrs()...), kgo.DialTLSConfig(kafka.TLSConfig()),
//		kgo.SASL(plain.Auth{User: s.Username, Pass: s.Password}.AsMechanism()))
func (k *Kafka) Security() Security {
	s := k.security
	s.Protocol = cmp.Or(s.Protocol, "PLAINTEXT")
	return s
}

// TLSConfig returns a client configuration that trusts the generated CA, or nil if there is none.
func (k *Kafka) TLSConfig() *tls.Config {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(k.security.CA)) {
		return nil
	}
	return &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
}
