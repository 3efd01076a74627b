// Package sasl finds out who a client is by SASL: tokens of the client go in, answers come out, and in the end there is
// a login or an error. It has no I/O and no clock: package wire carries the tokens and hands in the time.
//
// A Mechanism belongs to one listener, and any number of connections use it at once. An Exchange belongs to one
// connection's reader.
package sasl

import (
	"errors"
	"fmt"
	"time"

	"github.com/kbroker/kbroker/internal/auth"
)

// Mechanism is a way to log in, with the users or keys that it knows on one listener.
type Mechanism interface {
	// Name is what clients ask for, such as SCRAM-SHA-256.
	Name() string
	// Begin starts the exchange of one login.
	Begin() Exchange
}

// Exchange is one login.
type Exchange interface {
	// Next takes the client's next token and returns the answer, which may be empty. It must not wait for anything.
	// The exchange has ended with a login or an error; without either, the client sends another token. Next keeps
	// nothing of token.
	//
	// The client reads the text of a failure. Of any other error it learns only that its credentials aren't valid, so
	// such errors may name a reason for the log, but no secret.
	Next(token []byte, now time.Time) (answer []byte, login *Login, err error)
}

// Login is what an exchange has proved.
type Login struct {
	Principal auth.Principal
	// Ends is when the credential ends; zero for never. A time that has passed is no error: the client then has to log
	// in again before its next request.
	Ends time.Time
	// Token is the id of the delegation token that the client logged in with; empty for any other login.
	Token string
}

// failure refuses a login with a text that the client may read.
type failure struct{ Text string }

func (f *failure) Error() string { return f.Text }

// Refuse returns a failure.
func Refuse(format string, args ...any) error { return &failure{fmt.Sprintf(format, args...)} }

// ClientText returns what a client reads of an error of Next. again says that the client was logged in before.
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
