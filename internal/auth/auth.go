// Package auth defines the principal and session types that identify a client throughout the broker. Its subpackages
// implement authentication, TLS certificates, ACLs and quotas.
package auth

import (
	"errors"
	"net/netip"
	"strings"
	"time"
)

// UserType is the principal type of all of Kafka's built-in principals.
const UserType = "User"

// Principal is the identity of a client, such as User:alice.
type Principal struct{ Type, Name string }

// Anonymous is the principal of a client that has not authenticated.
var Anonymous = User("ANONYMOUS")

// User returns the principal of a user.
func User(name string) Principal { return Principal{Type: UserType, Name: name} }

// String returns the principal in Kafka's format, TYPE:NAME.
func (p Principal) String() string { return p.Type + ":" + p.Name }

var errPrincipal = errors.New("expected a string in format principalType:principalName")

// ParsePrincipal parses TYPE:NAME. The name may contain colons.
func ParsePrincipal(s string) (Principal, error) {
	kind, name, ok := strings.Cut(s, ":")
	if !ok || kind == "" {
		return Principal{}, errPrincipal
	}
	return Principal{Type: kind, Name: name}, nil
}

// Session is the authentication state of a connection. It is immutable: reauthentication creates a new Session.
type Session struct {
	Principal Principal
	// Host is the client's address.
	Host netip.Addr
	// TLS is set if the connection is encrypted.
	TLS bool
	// Certificate is set if the client presented a valid certificate.
	Certificate bool
	// Mechanism is the SASL mechanism that the client authenticated with; empty without SASL.
	Mechanism string
	// Token is the ID of the delegation token that the client authenticated with, if any.
	Token string
	// ExpiresAt is the time by which the client must reauthenticate, or zero if the session never expires.
	ExpiresAt time.Time
}
