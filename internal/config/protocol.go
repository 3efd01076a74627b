package config

import "slices"

// Protocol is a listener's security protocol. The names and values match Kafka's SecurityProtocol.
type Protocol int8

const (
	Plaintext Protocol = iota
	SSL
	SASLPlaintext
	SASLSSL
)

// securityProtocols holds the protocol names, indexed by value.
var securityProtocols = []string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}

// String returns the protocol's name, such as SASL_SSL.
func (p Protocol) String() string { return securityProtocols[p] }

// TLS reports whether connections are encrypted.
func (p Protocol) TLS() bool { return p == SSL || p == SASLSSL }

// SASL reports whether clients have to authenticate with SASL.
func (p Protocol) SASL() bool { return p == SASLPlaintext || p == SASLSSL }

// ParseProtocol parses an uppercase protocol name.
func ParseProtocol(name string) (Protocol, bool) {
	i := slices.Index(securityProtocols, name)
	return Protocol(max(i, 0)), i >= 0
}
