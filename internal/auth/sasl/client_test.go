package sasl

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	franzsasl "github.com/twmb/franz-go/pkg/sasl"
	franzplain "github.com/twmb/franz-go/pkg/sasl/plain"
	franzscram "github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// begin starts an authentication with the client library that kafkaclient uses. Each call of next takes the server's
// response to the previous token (nil on the first call), and returns the next token, or none at the end.
func begin(p Password, mechanism string) (next func(response []byte) (token []byte, err error)) {
	var client franzsasl.Mechanism
	credentials := franzscram.Auth{User: p.User, Pass: p.Password}
	switch mechanism {
	case ScramSHA256:
		client = credentials.AsSha256Mechanism()
	case ScramSHA512:
		client = credentials.AsSha512Mechanism()
	default:
		client = franzplain.Auth{User: p.User, Pass: p.Password}.AsMechanism()
	}
	var session franzsasl.Session
	return func(response []byte) (token []byte, err error) {
		if session == nil {
			session, token, err = client.Authenticate(context.Background(), "")
		} else {
			_, token, err = session.Challenge(response)
		}
		return token, err
	}
}

// logIn runs the token exchange between a client and a server.
func logIn(t *testing.T, p Password, m Mechanism) (*Login, error) {
	t.Helper()
	next, server := begin(p, m.Name()), m.Begin()
	var answer []byte
	var login *Login
	for {
		token, err := next(answer)
		if err != nil || len(token) == 0 {
			return login, err
		}
		if login != nil {
			t.Fatal("the client goes on after its login")
		}
		if answer, login, err = server.Next(token, time.Time{}); err != nil {
			return nil, err
		}
	}
}

func TestPassword_authenticates_with_every_mechanism(t *testing.T) {
	const user, secret = "al,i=ce", "pass wörd\u00aa" // stringprep would change the last letter
	users := passwords{user: secret}
	for _, m := range []Mechanism{NewPlain(map[string]string{user: secret}), NewScram(ScramSHA256, users),
		NewScram(ScramSHA512, users)} {
		if l, err := logIn(t, Password{User: user, Password: secret}, m); err != nil || l == nil ||
			l.Principal.Name != user {
			t.Errorf("authentication with %s: got %v, %v, want the user %q", m.Name(), l, err, user)
		}
		if l, err := logIn(t, Password{User: user, Password: "other"}, m); err == nil {
			t.Errorf("%s lets %v in with another password", m.Name(), l)
		}
	}
}

func TestPassword_SCRAM_rejects_an_invalid_server_signature(t *testing.T) {
	for _, answers := range [][]string{
		{"r=other,s=c2FsdA==,i=4096"}, {"r=NONCE,s=?,i=4096"}, {"r=NONCE,s=c2FsdA==,i=4095"},
		{"r=NONCE,s=c2FsdA==,i=2000000000"}, {"e=unknown-user"}, {"r=NONCE,s=c2FsdA==,i=4096", "v=AAAA"},
		{"r=NONCE,s=c2FsdA==,i=4096", "e=invalid-proof"}, {"r=NONCE,s=c2FsdA==,i=4096", ""},
	} {
		next := begin(Password{User: "alice", Password: "secret"}, ScramSHA256)
		first, err := next(nil)
		testkit.Check(t, err)
		_, nonce, _ := strings.Cut(string(first), ",r=")
		for i, answer := range answers {
			_, err = next([]byte(strings.Replace(answer, "NONCE", nonce+"x", 1)))
			if (err != nil) != (i == len(answers)-1) {
				t.Errorf("the server's messages %q: got error %v, want one only for the last of %d", answers[:i+1], err,
					len(answers))
			}
		}
	}
}

func TestClientPassword(t *testing.T) {
	for _, c := range []struct{ module, options, mechanism, want string }{
		{PlainModule, `username="a" password="xyzzy"`, "", PLAIN},
		{PlainModule, `username="a" password="xyzzy"`, PLAIN, PLAIN},
		{ScramModule, `username="a" password="xyzzy"`, "", "SCRAM-SHA-256,SCRAM-SHA-512"},
		{ScramModule, `username="a" password="xyzzy"`, ScramSHA512, ScramSHA512},
		{ScramModule, `username="a" password="xyzzy"`, PLAIN, "doesn't support PLAIN"},
		{PlainModule, `username="a" password="xyzzy"`, ScramSHA256, "doesn't support SCRAM-SHA-256"},
		{ScramModule, `password="xyzzy"`, "", "the user name or password is missing"},
		{ScramModule, `username="a" password="xyzzy" tokenauth="true"`, "", "delegation tokens"},
		{"org.x.Module", `username="a" password="xyzzy"`, "", "unsupported login module"},
	} {
		entries, err := ParseJAAS(c.module + " required " + c.options + ";")
		testkit.Check(t, err)
		p, err := ClientPassword(entries[0], c.mechanism)
		if err != nil {
			if !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "xyzzy") {
				t.Errorf("ClientPassword for %v: got error %v, want one with %q and without the password", c, err, c.want)
			}
			continue
		}
		if !slices.Equal(p.Mechanisms, strings.Split(c.want, ",")) || p.User != "a" || p.Password != "xyzzy" {
			t.Errorf("ClientPassword for %v: got %v, want a's password for %s", c, p, c.want)
		}
	}
}
