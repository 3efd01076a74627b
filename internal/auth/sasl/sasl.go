// Package sasl authenticates clients by SASL: an exchange takes the client's tokens, returns challenges, and ends with
// a Login or an error. It has no I/O and no clock: package wire carries the tokens and hands in the time.
//
// A Mechanism belongs to one listener, and any number of connections use it concurrently. An Exchange belongs to one
// connection's reader.
package sasl

import (
	"errors"
	"fmt"
	"time"

	"github.com/kbroker/kbroker/internal/auth"
)

// Mechanism is a SASL mechanism, with the users or keys that it knows on one listener.
type Mechanism interface {
	// Name is what clients request, such as SCRAM-SHA-256.
	Name() string
	// Begin starts the exchange of one authentication.
	Begin() Exchange
}

// Exchange is one authentication.
type Exchange interface {
	// Next takes the client's next token and returns the response, which may be empty. It must not wait for anything. The
	// exchange has ended with a Login or an error; without either, the client sends another token. Next keeps nothing of
	// token.
	//
	// The client reads the text of a failure. Of any other error it learns only that its credentials aren't valid, so such
	// errors may name a reason for the log, but no secret.
	Next(token []byte, now time.Time) (answer []byte, login *Login, err error)
}

// Login is what an exchange has established.
type Login struct {
	Principal auth.Principal
	// Ends is when the credential ends; zero for never. A time that has passed is no error: the client then has to
	// reauthenticate before its next request.
	Ends time.Time
	// Token is the ID of the delegation token that the client authenticated with, if any.
	Token string
}

// failure rejects an authentication with a message that the client may read.
type failure struct{ Text string }

func (f *failure) Error() string { return f.Text }

// Refuse returns a failure.
func Refuse(format string, args ...any) error { return &failure{fmt.Sprintf(format, args...)} }

// ClientText returns what a client reads of an error of Next. again marks a reauthentication.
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
