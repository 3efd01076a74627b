// Package oauth is OAUTHBEARER (RFC 7628): clients authenticate with a token from an identity provider. A Checker
// decides about tokens: Signed requires a provider's signature, Unsigned, which is for tests, accepts every token.
package oauth

import (
	"context"
	"encoding/json"
	"errors"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/internal/auth/sasl"
)

// Name is the mechanism's name.
const Name = "OAUTHBEARER"

// Checker decides about tokens.
type Checker interface {
	// Check returns the user whom a token names, and when the token ends. It doesn't wait. The error is for the log; a
	// *refusal is also sent to the client.
	Check(token string, now time.Time) (user string, ends time.Time, err error)
}

// refusal is a rejection of which a client learns more than that the token isn't valid.
type refusal struct {
	// Status is a code of RFC 6750.
	Status string
	// Scope is what the token has to allow.
	Scope string
}

func (r *refusal) Error() string { return r.Status + ": " + r.Scope }

// mechanism is OAUTHBEARER on one listener.
type mechanism struct{ checker Checker }

// New returns OAUTHBEARER for the tokens that a checker accepts.
func New(c Checker) sasl.Mechanism { return mechanism{c} }

func (mechanism) Name() string { return Name }

func (m mechanism) Begin() sasl.Exchange { return &exchange{checker: m.checker} }

// Run keeps up to date what the checker needs, until ctx is canceled.
func (m mechanism) Run(ctx context.Context) error {
	if c, ok := m.checker.(interface {
		Run(ctx context.Context) error
	}); ok {
		return c.Run(ctx)
	}
	return nil
}

// exchange is one authentication. The client is sent the reason for a rejection. The client confirms that it has read
// it, and only then does the authentication fail.
type exchange struct {
	checker Checker
	refused string // the reason that was sent to the client
}

// confirmation is how a client confirms a rejection.
const confirmation = "\x01"

var errResponse = errors.New("malformed OAUTHBEARER initial client response")

func (e *exchange) Next(message []byte, now time.Time) ([]byte, *sasl.Login, error) {
	if e.refused != "" && string(message) == confirmation {
		return nil, nil, sasl.Refuse("%s", e.refused)
	}
	e.refused = ""
	as, token, ok := parseResponse(string(message))
	if !ok {
		return nil, nil, errResponse
	}
	user, ends, err := e.checker.Check(token, now)
	if err != nil {
		e.refused = refusalText(err)
		return []byte(e.refused), nil, nil
	}
	if as != "" && as != user {
		return nil, nil, sasl.Refuse("Authentication failed: Client requested an authorization id (%s) that is different "+
			"from the token's principal name (%s)", as, user)
	}
	return nil, &sasl.Login{Principal: auth.User(user), Ends: ends}, nil
}

// refusalText is the JSON that the client reads, written as Kafka does.
func refusalText(err error) string {
	r := &refusal{Status: "invalid_token"}
	errors.As(err, &r)
	text := `{"status":"` + r.Status + `"`
	if r.Scope != "" {
		scope, _ := json.Marshal(r.Scope) // a string can always be written
		text += `, "scope":` + string(scope)
	}
	return text + "}"
}

// The client's message: n,a=AUTHORIZATION ID,^A then KEY=VALUE^A for each key, and ^A. The token is the value of auth.
var (
	responseForm = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile("^n,(?:a=((?:[\x01-\x2b\x2d-\x3c\x3e-\x7f]|=2C|=3D)+))?,\x01" +
			"((?:[A-Za-z]+=[\x21-\x7e \t\r\n]+\x01)*)\x01$")
	})
	tokenForm = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^(?i:bearer) +([-_.a-zA-Z0-9]+)$`)
	})
	unescape = strings.NewReplacer("=2C", ",", "=3D", "=")
)

func parseResponse(message string) (as, token string, ok bool) {
	parts := responseForm().FindStringSubmatch(message)
	if parts == nil {
		return "", "", false
	}
	for pair := range strings.SplitSeq(strings.TrimSuffix(parts[2], "\x01"), "\x01") {
		key, value, _ := strings.Cut(pair, "=")
		if key != "auth" {
			continue // an extension, which Kafka hands to plug-ins
		}
		found := tokenForm().FindStringSubmatch(value)
		if found == nil {
			return "", "", false
		}
		token = found[1]
	}
	return unescape.Replace(parts[1]), token, token != ""
}
