package sasl

import (
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestPlain_SASL_05(t *testing.T) {
	m := NewPlain(map[string]string{"alice": "secret", "zoë": "grün", "nobody": ""})
	const invalid = "Authentication failed: Invalid username or password"
	for _, c := range []struct{ name, token, user, refusal string }{
		{"right", "\x00alice\x00secret", "alice", ""},
		{"right in UTF-8", "\x00zoë\x00grün", "zoë", ""},
		{"as herself", "alice\x00alice\x00secret", "alice", ""},
		{"as another", "bob\x00alice\x00secret", "",
			"Authentication failed: Client requested an authorization id that is different from username"},
		{"a wrong password", "\x00alice\x00secre", "", invalid},
		{"a wrong password as another", "bob\x00alice\x00secre", "", invalid},
		{"an unknown user", "\x00bob\x00secret", "", invalid},
		{"no user", "\x00\x00secret", "", "Authentication failed: username not specified"},
		{"no password", "\x00nobody\x00", "", "Authentication failed: password not specified"},
		{"two parts", "alice\x00secret", "", "Invalid SASL/PLAIN response: expected 3 tokens, got 2"},
		{"many parts", "\x00alice\x00secret\x00\x00", "", "Invalid SASL/PLAIN response: expected 3 tokens, got 4"},
		{"nothing", "", "", "Invalid SASL/PLAIN response: expected 3 tokens, got 1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, l, err := m.Begin().Next([]byte(c.token), time.Time{})
			if c.refusal != "" {
				if err == nil || l != nil || ClientText(err, PLAIN, false) != c.refusal {
					t.Errorf("got %+v, %v, want %s", l, err, c.refusal)
				}
				return
			}
			if err != nil || *l != (Login{Principal: auth.User(c.user)}) {
				t.Errorf("got %+v, %v", l, err)
			}
		})
	}
}

func TestJAAS_Users(t *testing.T) {
	entries, err := ParseJAAS(PlainModule + ` required username="x" password="y" user_alice="a" user_="z";`)
	testkit.Check(t, err)
	if users := entries[0].Users(); len(users) != 1 || users["alice"] != "a" {
		t.Errorf("users: got %q, want only alice with the password \"a\"", users)
	}
}
