package oauth

import (
	"encoding/base64"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4/json"
)

// Unsigned accepts unsigned tokens with valid claims, as Kafka does unless a JWKS endpoint is configured. It is for
// tests: anyone can authenticate as anyone.
type Unsigned struct {
	// UserClaim and ScopeClaim are the names of the principal and scope claims.
	UserClaim, ScopeClaim string
	// Scope lists the scopes that a token is required to have. It may be empty.
	Scope []string
	// Skew is the allowed clock skew between the client and the broker.
	Skew time.Duration
}

var errNotUnsigned = errors.New("the token is not an unsecured JWT; set sasl.oauthbearer.jwks.endpoint.url to verify " +
	"signed tokens")

// Check validates the token's claims.
func (u *Unsigned) Check(token string, now time.Time) (string, time.Time, error) {
	parts := strings.Split(token, ".")
	var header struct {
		Algorithm string `json:"alg"`
	}
	var c claims
	if len(parts) != 3 || parts[2] != "" || decode(parts[0], &header) != nil || header.Algorithm != "none" ||
		decode(parts[1], &c) != nil {
		return "", time.Time{}, errNotUnsigned
	}
	expiresAt, err := c.checkTimes(now, u.Skew)
	if err != nil {
		return "", time.Time{}, err
	}
	if issued, _ := c.time("iat"); now.Add(u.Skew).Before(issued) {
		return "", time.Time{}, errors.New("the token was issued in the future")
	}
	user, err := c.user(u.UserClaim)
	if err != nil {
		return "", time.Time{}, err
	}
	var allowed []string
	for _, s := range c.list(u.ScopeClaim) {
		allowed = append(allowed, strings.Fields(s)...)
	}
	for _, scope := range u.Scope {
		if !slices.Contains(allowed, scope) {
			return "", time.Time{}, &tokenError{Status: "insufficient_scope", Scope: strings.Join(u.Scope, " ")}
		}
	}
	return user, expiresAt, nil
}

func decode(part string, v any) error {
	b, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(part, "="))
	if err != nil {
		return err
	}
	return json.Unmarshal(b, v)
}
