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

// algorithms are the signatures that a token may have. Those with a shared secret aren't among them, nor is none.
var algorithms = []jose.SignatureAlgorithm{jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512,
	jose.ES256, jose.ES384, jose.ES512, jose.EdDSA}

// Signed accepts JSON web tokens that a provider has signed.
type Signed struct {
	Keys *Keys
	// Audiences are those of which a token must name one; empty for any token.
	Audiences []string
	// Issuer is who must have given the token; empty for anyone.
	Issuer string
	// Skew is how far the clocks of the provider and the broker may be apart.
	Skew time.Duration
	// UserClaim and ScopeClaim name the token's claims with the user and the scope. The scope allows nothing, but must be
	// in order, as in Kafka.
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
	ends, err := c.times(now, s.Skew)
	if err != nil {
		return "", time.Time{}, err
	}
	if _, ok := c.time("iat"); !ok {
		return "", time.Time{}, errors.New("the token has no issue time (iat)")
	}
	if issuer, _ := c["iss"].(string); s.Issuer != "" && issuer != s.Issuer {
		return "", time.Time{}, fmt.Errorf("the token's issuer is %q", issuer)
	}
	if audiences := c.list("aud"); len(s.Audiences) > 0 &&
		!slices.ContainsFunc(audiences, func(a string) bool { return slices.Contains(s.Audiences, a) }) {
		return "", time.Time{}, fmt.Errorf("the token's audience is %q", audiences)
	}
	if err := c.scope(s.ScopeClaim); err != nil {
		return "", time.Time{}, err
	}
	user, err := c.user(s.UserClaim)
	return user, ends, err
}

// Run keeps the provider's keys up to date until ctx is canceled.
func (s *Signed) Run(ctx context.Context) error { return s.Keys.Run(ctx) }

// claims are a token's payload. go-jose rejects a token with a duplicate claim.
type claims map[string]any

// time returns a claim that is a time in seconds.
func (c claims) time(name string) (t time.Time, ok bool) {
	seconds, ok := c[name].(float64)
	if !ok || math.Abs(seconds) > 1e11 {
		return t, false
	}
	whole, part := math.Modf(seconds)
	return time.Unix(int64(whole), int64(part*1e9)), true
}

// times checks the times between which the token is good, and returns its end.
func (c claims) times(now time.Time, skew time.Duration) (ends time.Time, err error) {
	ends, ok := c.time("exp")
	if !ok {
		return ends, errors.New("the token has no expiration time (exp)")
	}
	if !now.Add(-skew).Before(ends) {
		return ends, fmt.Errorf("the token expired at %s", ends.UTC().Format(time.RFC3339))
	}
	begins, _ := c.time("nbf")
	if now.Add(skew).Before(begins) {
		return ends, fmt.Errorf("the token is not valid before %s", begins.UTC().Format(time.RFC3339))
	}
	if issued, _ := c.time("iat"); ends.Before(issued) || ends.Before(begins) {
		return ends, errors.New("the token expires before it becomes valid")
	}
	return ends, nil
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

// scope checks that no scope is blank or there twice. A token may have none.
func (c claims) scope(name string) error {
	seen := map[string]bool{"": true}
	for _, scope := range c.list(name) {
		if scope = trim(scope); seen[scope] {
			return fmt.Errorf("the token has an empty or duplicate scope (%s)", name)
		}
		seen[scope] = true
	}
	return nil
}

// user returns the claim with the user's name.
func (c claims) user(name string) (string, error) {
	user, _ := c[name].(string)
	if user = trim(user); user == "" {
		return "", fmt.Errorf("the token has no principal claim (%s)", name)
	}
	return user, nil
}

// trim removes what Java's String.trim does.
func trim(s string) string { return strings.TrimFunc(s, func(r rune) bool { return r <= ' ' }) }
