package sasl

import (
	"errors"
	"fmt"
	"testing"
)

func TestClientText(t *testing.T) {
	for _, c := range []struct {
		name  string
		err   error
		again bool
		want  string
	}{
		{"a failure is told", fmt.Errorf("login: %w", ClientError("no %s", "entry")), false, "no entry"},
		{"another error isn't", errors.New("bob is unknown"), false,
			"Authentication failed during authentication due to invalid credentials with SASL mechanism SCRAM-SHA-256"},
		{"a later login is named", errors.New("bob is unknown"), true,
			"Authentication failed during re-authentication due to invalid credentials with SASL mechanism SCRAM-SHA-256"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := ClientText(c.err, "SCRAM-SHA-256", c.again); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
