// Package auth has the words that all parts of the broker share for who a client is. The packages below it determine
// that and apply it: authentication, certificates, access control lists, quotas.
package auth

import (
	"errors"
	"net/netip"
	"strings"
	"time"
)

// UserType is the type of all principals that Kafka knows itself.
const UserType = "User"

// Principal is who a client is, such as User:alice.
type Principal struct{ Type, Name string }

// Anonymous is a client that showed neither a password nor a certificate.
var Anonymous = User("ANONYMOUS")

// User returns the principal of a user.
func User(name string) Principal { return Principal{Type: UserType, Name: name} }

// String returns the principal as Kafka writes it: TYPE:NAME.
func (p Principal) String() string { return p.Type + ":" + p.Name }

var errPrincipal = errors.New("expected a string in format principalType:principalName")

// ParsePrincipal reads TYPE:NAME. The name may contain colons.
func ParsePrincipal(s string) (Principal, error) {
	kind, name, ok := strings.Cut(s, ":")
	if !ok || kind == "" {
		return Principal{}, errPrincipal
	}
	return Principal{Type: kind, Name: name}, nil
}

// Session is what a connection knows of its client. It is never changed: reauthentication creates a new one.
type Session struct {
	Principal Principal
	// Host is the client's address.
	Host netip.Addr
	// TLS reports that the connection is encrypted.
	TLS bool
	// Certificate reports that the client showed a valid certificate.
	Certificate bool
	// Mechanism is the SASL mechanism that the client authenticated with; empty without SASL.
	Mechanism string
	// Token is the ID of the delegation token that the client authenticated with, if any.
	Token string
	// Ends is when the client has to reauthenticate; zero for never.
	Ends time.Time
}
