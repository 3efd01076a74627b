package config

import "slices"

// Protocol is how clients of a listener connect: encrypted or not, with a SASL login or without. Names and numbers are
// Kafka's SecurityProtocol.
type Protocol int8

const (
	Plaintext Protocol = iota
	SSL
	SASLPlaintext
	SASLSSL
)

// securityProtocols are the names of the protocols, by their numbers.
var securityProtocols = []string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}

// String returns the protocol's name, such as SASL_SSL.
func (p Protocol) String() string { return securityProtocols[p] }

// TLS reports whether connections are encrypted.
func (p Protocol) TLS() bool { return p == SSL || p == SASLSSL }

// SASL reports whether clients have to log in.
func (p Protocol) SASL() bool { return p == SASLPlaintext || p == SASLSSL }

// ParseProtocol returns the protocol with a name in upper case.
func ParseProtocol(name string) (Protocol, bool) {
	i := slices.Index(securityProtocols, name)
	return Protocol(max(i, 0)), i >= 0
}
