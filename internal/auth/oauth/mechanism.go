// Package oauth implements SASL/OAUTHBEARER (RFC 7628), in which clients authenticate with a token from an identity
// provider. A Checker validates the tokens: Signed requires the provider's signature, and Unsigned, which is meant for
// tests, accepts unsecured tokens.
package oauth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/internal/auth/sasl"
)

// Name is the mechanism's name.
const Name = "OAUTHBEARER"

// Checker validates tokens.
type Checker interface {
	// Check returns the token's principal name and expiration time. It must not block. If the error is a *tokenError, its
	// details are sent to the client. For any other error, the client only gets "invalid_token".
	Check(token string, now time.Time) (user string, expiresAt time.Time, err error)
}

// tokenError is a validation error whose details are sent to the client.
type tokenError struct {
	// Status is an error code from RFC 6750.
	Status string
	// Scope is the scope that the token is required to have.
	Scope string
}

func (r *tokenError) Error() string { return r.Status + ": " + r.Scope }

// mechanism is OAUTHBEARER on one listener.
type mechanism struct{ checker Checker }

// New returns an OAUTHBEARER mechanism that validates tokens with c.
func New(c Checker) sasl.Mechanism { return mechanism{c} }

func (mechanism) Name() string { return Name }

func (m mechanism) Begin() sasl.Exchange { return &exchange{checker: m.checker} }

// Run runs the checker's background work, such as refreshing keys, until ctx is canceled.
func (m mechanism) Run(ctx context.Context) error {
	if c, ok := m.checker.(interface {
		Run(ctx context.Context) error
	}); ok {
		return c.Run(ctx)
	}
	return nil
}

// exchange is one authentication. If the token is invalid, the server first sends the reason, and fails the
// authentication only after the client has acknowledged that response.
type exchange struct {
	checker   Checker
	sentError string // the reason that was sent to the client
	cause     error  // the checker's error, which is for the broker's log
}

// errorAck is the message with which a client acknowledges an error response.
const errorAck = "\x01"

var errResponse = errors.New("malformed OAUTHBEARER initial client response")

func (e *exchange) Next(message []byte, now time.Time) ([]byte, *sasl.Login, error) {
	if e.sentError != "" && string(message) == errorAck {
		return nil, nil, fmt.Errorf("%w: %.300s", sasl.ClientError("%s", e.sentError), e.cause.Error())
	}
	e.sentError = ""
	as, token, ok := parseResponse(string(message))
	if !ok {
		return nil, nil, errResponse
	}
	user, expiresAt, err := e.checker.Check(token, now)
	if err != nil {
		e.sentError, e.cause = errorJSON(err), err
		return []byte(e.sentError), nil, nil
	}
	if as != "" && as != user {
		return nil, nil, sasl.ClientError("Authentication failed: Client requested an authorization id (%s) that is different "+
			"from the token's principal name (%s)", as, user)
	}
	return nil, &sasl.Login{Principal: auth.User(user), ExpiresAt: expiresAt}, nil
}

// errorJSON returns the JSON error response for the client, in Kafka's format.
func errorJSON(err error) string {
	r := &tokenError{Status: "invalid_token"}
	errors.As(err, &r)
	text := `{"status":"` + r.Status + `"`
	if r.Scope != "" {
		scope, _ := json.Marshal(r.Scope) // marshaling a string cannot fail
		text += `, "scope":` + string(scope)
	}
	return text + "}"
}

// The initial client response is "n,a=AUTHORIZATION ID,^A", followed by "KEY=VALUE^A" for each key, and a final "^A",
// where ^A is the byte 0x01. The token is the value of the key "auth".
var (
	responsePattern = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile("^n,(?:a=((?:[\x01-\x2b\x2d-\x3c\x3e-\x7f]|=2C|=3D)+))?,\x01" +
			"((?:[A-Za-z]+=[\x21-\x7e \t\r\n]+\x01)*)\x01$")
	})
	tokenPattern = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^(?i:bearer) +([-_.a-zA-Z0-9]+)$`)
	})
	unescape = strings.NewReplacer("=2C", ",", "=3D", "=")
)

func parseResponse(message string) (as, token string, ok bool) {
	parts := responsePattern().FindStringSubmatch(message)
	if parts == nil {
		return "", "", false
	}
	for pair := range strings.SplitSeq(strings.TrimSuffix(parts[2], "\x01"), "\x01") {
		key, value, _ := strings.Cut(pair, "=")
		if key != "auth" {
			continue // a SASL extension, which Kafka passes to plug-ins
		}
		found := tokenPattern().FindStringSubmatch(value)
		if found == nil {
			return "", "", false
		}
		token = found[1]
	}
	return unescape.Replace(parts[1]), token, token != ""
}
