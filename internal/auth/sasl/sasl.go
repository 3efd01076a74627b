// Package sasl implements SASL authentication. An Exchange consumes the client's tokens, returns challenges, and ends
// with a Login or an error. The package has no I/O and no clock: package wire transports the tokens and passes in the
// time.
//
// A Mechanism belongs to one listener, and is shared by all of its connections. An Exchange is used only by one
// connection's reader goroutine.
package sasl

import (
	"errors"
	"fmt"
	"time"

	"github.com/kbroker/kbroker/internal/auth"
)

// Mechanism is a SASL mechanism, with the users or keys configured for one listener.
type Mechanism interface {
	// Name returns the mechanism's name, such as SCRAM-SHA-256.
	Name() string
	// Begin starts a new authentication exchange.
	Begin() Exchange
}

// Exchange is the server side of one authentication.
type Exchange interface {
	// Next processes the client's next token and returns the response, which may be empty. It must not block or retain
	// token. The exchange is complete when Next returns a Login or an error; otherwise the client sends another token.
	//
	// The message of an error created by ClientError is sent to the client. For any other error, the client is only told
	// that its credentials are invalid. Such errors may therefore contain details for the log, but no secrets.
	Next(token []byte, now time.Time) (response []byte, login *Login, err error)
}

// Login is the result of a successful authentication.
type Login struct {
	Principal auth.Principal
	// ExpiresAt is the expiration time of the credential, or zero if it never expires. A time in the past is not an error:
	// the client must then reauthenticate before its next request.
	ExpiresAt time.Time
	// Token is the ID of the delegation token that the client authenticated with, if any.
	Token string
}

// failure is an authentication error whose message is sent to the client.
type failure struct{ Text string }

func (f *failure) Error() string { return f.Text }

// ClientError returns an authentication error whose message is sent to the client.
func ClientError(format string, args ...any) error { return &failure{fmt.Sprintf(format, args...)} }

// ClientText returns the error message to send to the client for an error of Next. The again argument is true for a
// reauthentication.
func ClientText(err error, mechanism string, again bool) string {
	if f, ok := errors.AsType[*failure](err); ok {
		return f.Text
	}
	during := "authentication"
	if again {
		during = "re-authentication"
	}
	return "Authentication failed during " + during + " due to invalid credentials with SASL mechanism " + mechanism
}
