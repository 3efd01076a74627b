package security

import (
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/auth/tokens"
)

// Stored holds the credentials that are in the cluster's metadata.
type Stored struct {
	Image  *metadata.Image
	Tokens *tokens.Index // nil if there are no delegation tokens
}

// scramUsers looks up SCRAM credentials: first those of --user, then those in this broker's latest metadata.
type scramUsers struct {
	static  *staticUsers // nil if there are none
	current func() Stored
}

func (u scramUsers) image() *metadata.Image { return u.current().Image }

func (u scramUsers) User(mechanism, name string) (sasl.Credential, bool) {
	if u.static != nil {
		credentials, err := u.static.credentialsFor(u.SaltKey())
		if err != nil { // the same passwords were hashed at startup, so this is not expected
			return sasl.Credential{}, false
		}
		if c, ok := credentials[mechanism][name]; ok {
			return c, true
		}
	}
	c, ok := u.image().ScramCredential(mechanism, name)
	return sasl.Credential{Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey,
		Iterations: int(c.Iterations)}, ok
}

// Token returns the credentials of a delegation token. As in Kafka, a client can authenticate with an expired token
// until the token is removed, but the session then expires immediately.
func (u scramUsers) Token(mechanism, id string) (c sasl.Credential, l sasl.Login, ok bool) {
	secrets := u.current().Tokens
	if secrets == nil {
		return c, l, false
	}
	t, ok := u.image().Token(id)
	if !ok {
		return c, l, false
	}
	owner, err := auth.ParsePrincipal(t.Owner)
	if err != nil {
		return c, l, false
	}
	c, err = sasl.PasswordCredential(mechanism, secrets.Password(id), sasl.NewSalt(u.SaltKey(), id))
	l = sasl.Login{Principal: owner, ExpiresAt: time.UnixMilli(min(t.ExpiresMillis, t.MaxMillis)), Token: id}
	return c, l, err == nil
}

// SaltKey returns the key from which the salts of unknown users are derived. The same key is used for the users defined
// with --user.
func (u scramUsers) SaltKey() []byte { return saltKey(u.image()) }
