package sasl

import (
	"bytes"
	"crypto/sha256"
	"crypto/subtle"
	"time"

	"github.com/kbroker/kbroker/internal/auth"
)

// PLAIN is the name of the mechanism in which clients send their password (RFC 4616).
const PLAIN = "PLAIN"

// plain is PLAIN with a fixed set of users.
type plain struct {
	// users holds a hash of each password, so that the comparison takes constant time for passwords of any length.
	users map[string][sha256.Size]byte
}

// NewPlain returns a PLAIN mechanism for the given users and passwords.
func NewPlain(passwords map[string]string) Mechanism {
	p := plain{users: make(map[string][sha256.Size]byte, len(passwords))}
	for user, password := range passwords {
		p.users[user] = sha256.Sum256([]byte(password))
	}
	return p
}

func (p plain) Name() string { return PLAIN }

// Begin returns p itself, since a PLAIN exchange has a single token and needs no state.
func (p plain) Begin() Exchange { return p }

// Next checks the client's only token, whose format is [AUTHORIZATION ID] NUL USER NUL PASSWORD.
func (p plain) Next(token []byte, _ time.Time) ([]byte, *Login, error) {
	parts := bytes.SplitN(token, []byte{0}, 4)
	if len(parts) != 3 {
		return nil, nil, ClientError("Invalid SASL/PLAIN response: expected 3 tokens, got %d", len(parts))
	}
	as, user, password := parts[0], string(parts[1]), parts[2]
	if user == "" {
		return nil, nil, ClientError("Authentication failed: username not specified")
	}
	if len(password) == 0 {
		return nil, nil, ClientError("Authentication failed: password not specified")
	}
	want, known := p.users[user]
	got := sha256.Sum256(password)
	if same := subtle.ConstantTimeCompare(got[:], want[:]) == 1; !same || !known {
		return nil, nil, ClientError("Authentication failed: Invalid username or password")
	}
	if len(as) > 0 && string(as) != user {
		return nil, nil, ClientError(
			"Authentication failed: Client requested an authorization id that is different from username")
	}
	return nil, &Login{Principal: auth.User(user)}, nil
}

// userOption is the prefix of the JAAS options that define PLAIN users: user_NAME="PASSWORD".
const userOption = "user_"

// Users returns the PLAIN users of a JAAS entry, with their passwords.
func (j JAAS) Users() map[string]string {
	users := map[string]string{}
	for name, value := range j.Options {
		if len(name) > len(userOption) && name[:len(userOption)] == userOption {
			users[name[len(userOption):]] = value
		}
	}
	return users
}
