package oauth

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// algorithms are the accepted signature algorithms. They exclude HMAC and "none".
var algorithms = []jose.SignatureAlgorithm{jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512,
	jose.ES256, jose.ES384, jose.ES512, jose.EdDSA}

// Signed accepts JSON web tokens signed by an identity provider.
type Signed struct {
	Keys *Keys
	// Audiences lists the expected audiences, of which a token must have at least one. If it is empty, any audience is
	// accepted.
	Audiences []string
	// Issuer is the expected issuer. If it is empty, any issuer is accepted.
	Issuer string
	// Skew is the allowed clock skew between the provider and the broker.
	Skew time.Duration
	// UserClaim and ScopeClaim are the names of the principal and scope claims. As in Kafka, the scope grants no
	// permissions, but must be well-formed.
	UserClaim, ScopeClaim string
}

// Check checks the token's signature and its claims.
func (s *Signed) Check(token string, now time.Time) (string, time.Time, error) {
	t, err := jwt.ParseSigned(token, algorithms)
	if err != nil {
		return "", time.Time{}, err
	}
	var c claims
	if err := s.Keys.verify(t, &c, now); err != nil {
		return "", time.Time{}, err
	}
	expiresAt, err := c.checkTimes(now, s.Skew)
	if err != nil {
		return "", time.Time{}, err
	}
	if _, ok := c.time("iat"); !ok {
		return "", time.Time{}, errors.New("the token has no issue time (iat)")
	}
	if issuer, _ := c["iss"].(string); s.Issuer != "" && issuer != s.Issuer {
		return "", time.Time{}, fmt.Errorf("the token's issuer %q doesn't match sasl.oauthbearer.expected.issuer", issuer)
	}
	if audiences := c.list("aud"); len(s.Audiences) > 0 &&
		!slices.ContainsFunc(audiences, func(a string) bool { return slices.Contains(s.Audiences, a) }) {
		return "", time.Time{}, fmt.Errorf("the token's audience %q doesn't match "+
			"sasl.oauthbearer.expected.audience", audiences)
	}
	if err := c.checkScope(s.ScopeClaim); err != nil {
		return "", time.Time{}, err
	}
	user, err := c.user(s.UserClaim)
	return user, expiresAt, err
}

// Run keeps the provider's keys up to date until ctx is canceled.
func (s *Signed) Run(ctx context.Context) error { return s.Keys.Run(ctx) }

// claims are a token's payload. go-jose rejects a token with a duplicate claim.
type claims map[string]any

// time returns a claim that holds a Unix time in seconds.
func (c claims) time(name string) (t time.Time, ok bool) {
	seconds, ok := c[name].(float64)
	if !ok || math.Abs(seconds) > 1e11 {
		return t, false
	}
	whole, part := math.Modf(seconds)
	return time.Unix(int64(whole), int64(part*1e9)), true
}

// checkTimes checks that the token is currently valid, and returns its expiration time.
func (c claims) checkTimes(now time.Time, skew time.Duration) (expiresAt time.Time, err error) {
	expiresAt, ok := c.time("exp")
	if !ok {
		return expiresAt, errors.New("the token has no expiration time (exp)")
	}
	if !now.Add(-skew).Before(expiresAt) {
		return expiresAt, fmt.Errorf("the token expired at %s", expiresAt.UTC().Format(time.RFC3339))
	}
	notBefore, _ := c.time("nbf")
	if now.Add(skew).Before(notBefore) {
		return expiresAt, fmt.Errorf("the token is not valid before %s", notBefore.UTC().Format(time.RFC3339))
	}
	if issued, _ := c.time("iat"); expiresAt.Before(issued) || expiresAt.Before(notBefore) {
		return expiresAt, errors.New("the token expires before it becomes valid")
	}
	return expiresAt, nil
}

// list returns a claim that is a string or a list of strings.
func (c claims) list(name string) []string {
	switch v := c[name].(type) {
	case string:
		return []string{v}
	case []any:
		var list []string
		for _, e := range v {
			if s, ok := e.(string); ok {
				list = append(list, s)
			}
		}
		return list
	}
	return nil
}

// checkScope checks that no scope is blank or duplicated. The scope claim is optional.
func (c claims) checkScope(name string) error {
	seen := map[string]bool{"": true}
	for _, scope := range c.list(name) {
		if scope = trim(scope); seen[scope] {
			return fmt.Errorf("the token has an empty or duplicate scope in its %q claim", name)
		}
		seen[scope] = true
	}
	return nil
}

// user returns the principal name from a claim.
func (c claims) user(name string) (string, error) {
	user, _ := c[name].(string)
	if user = trim(user); user == "" {
		return "", fmt.Errorf("the token's principal claim %q is missing or empty", name)
	}
	return user, nil
}

// trim is equivalent to Java's String.trim.
func trim(s string) string { return strings.TrimFunc(s, func(r rune) bool { return r <= ' ' }) }
