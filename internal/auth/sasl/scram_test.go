package sasl

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// passwords are users of all SCRAM mechanisms with their passwords. Names that begin with "token-" are delegation
// tokens of the user owner.
type passwords map[string]string

func (p passwords) User(mechanism, name string) (Credential, bool) {
	password, ok := p[name]
	c, err := PasswordCredential(mechanism, password, []byte("salt of "+name))
	return c, ok && err == nil && !strings.HasPrefix(name, "token-")
}

func (p passwords) Token(mechanism, id string) (Credential, Login, bool) {
	password, ok := p[id]
	c, err := PasswordCredential(mechanism, password, []byte("salt"))
	l := Login{Principal: auth.User("owner"), Token: id, ExpiresAt: time.Unix(99, 0)}
	return c, l, ok && err == nil && strings.HasPrefix(id, "token-")
}

func (passwords) SaltKey() []byte { return NewSaltKey("x") }

// scramLogin authenticates as a client and returns the number of tokens that the server accepted.
func scramLogin(t *testing.T, m Mechanism, client scram.Auth) (*Login, int, error) {
	t.Helper()
	mechanism := client.AsSha256Mechanism()
	if m.Name() == ScramSHA512 {
		mechanism = client.AsSha512Mechanism()
	}
	session, token, err := mechanism.Authenticate(t.Context(), "")
	testkit.Check(t, err)
	exchange := m.Begin()
	for n := 1; ; n++ {
		answer, l, err := exchange.Next(token, time.Time{})
		if err != nil {
			return nil, n, err
		}
		done, next, err := session.Challenge(answer)
		if err != nil || done != (l != nil) {
			t.Fatalf("token %d: the client says %v, %v", n, done, err)
		}
		if done {
			return l, n, nil
		}
		token = next
	}
}

func TestScram(t *testing.T) {
	users := passwords{"alice": "secret", "a=b,c": "grün", "a=2Cb": "x", "token-1": "hmac"}
	for _, name := range []string{ScramSHA256, ScramSHA512} {
		m := NewScram(name, users)
		for user, password := range users {
			if strings.HasPrefix(user, "token-") {
				continue
			}
			t.Run("SASL_06 "+name+" "+user, func(t *testing.T) {
				l, n, err := scramLogin(t, m, scram.Auth{User: user, Pass: password})
				if err != nil || n != 2 || *l != (Login{Principal: auth.User(user)}) {
					t.Errorf("%+v after %d tokens, %v", l, n, err)
				}
			})
		}
		for _, user := range []string{"alice", "bob", "token-1"} {
			t.Run("SASL_07 "+name+" can't be told from wrong passwords "+user, func(t *testing.T) {
				_, n, err := scramLogin(t, m, scram.Auth{User: user, Pass: "hmac"})
				want := "Authentication failed during authentication due to invalid credentials with SASL mechanism " + name
				if err == nil || n != 2 || ClientText(err, name, false) != want {
					t.Errorf("after %d tokens: %v", n, err)
				}
			})
		}
	}
}

func TestScram_DTOK_a_token_is_no_user(t *testing.T) {
	m := NewScram(ScramSHA256, passwords{"alice": "secret", "token-1": "hmac"})
	for _, c := range []scram.Auth{{User: "token-1", Pass: "hmac"}, {User: "alice", Pass: "secret", IsToken: true}} {
		if l, n, err := scramLogin(t, m, c); err == nil || n != 2 {
			t.Errorf("%s: %+v after %d tokens", c.User, l, n)
		}
	}
	l, _, err := scramLogin(t, m, scram.Auth{User: "token-1", Pass: "hmac", IsToken: true})
	if err != nil || *l != (Login{Principal: auth.User("owner"), Token: "token-1", ExpiresAt: time.Unix(99, 0)}) {
		t.Errorf("by its token: %+v, %v", l, err)
	}
}

func TestScram_unknown_users_have_a_stable_salt(t *testing.T) {
	key := NewSaltKey("x")
	bob := fakeCredential(key, ScramSHA256, "bob")
	if again := fakeCredential(NewSaltKey("x"), ScramSHA256, "bob"); string(again.Salt) != string(bob.Salt) {
		t.Error("it has changed")
	}
	if string(fakeCredential(key, ScramSHA256, "carol").Salt) == string(bob.Salt) {
		t.Error("everybody has the same")
	}
	if !regexp.MustCompile(`^[0-9a-z]{25,26}$`).Match(bob.Salt) {
		t.Errorf("%q doesn't look like one of Kafka's tools", bob.Salt)
	}
}

// This exchange is the example in RFC 7677. Normally the server's part of the nonce is random.
func TestScram_matches_the_RFC_example(t *testing.T) {
	const first, last = "n,,n=user,r=rOprNGfwEbeRWgbNEkqO",
		"c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="
	salt, err := base64.StdEncoding.DecodeString("W22ZaJ0SNY7soEsUEjb6gQ==")
	testkit.Check(t, err)
	credential, err := PasswordCredential(ScramSHA256, "pencil", salt)
	testkit.Check(t, err)
	e := &scramExchange{mechanism: &scramMechanism{name: ScramSHA256}, credential: credential, header: "n,,",
		nonce:         "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0",
		firstMessages: first[3:] + ",r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"}
	answer, _, err := e.Next([]byte(last), time.Time{})
	if err != nil || string(answer) != "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=" {
		t.Errorf("the server's final message: got %s, %v, want the signature of the RFC's example", answer, err)
	}
}

func TestScram_rejects_invalid_messages(t *testing.T) {
	m := NewScram(ScramSHA256, passwords{"alice": "secret"})
	for _, first := range []string{
		"", "n,,n=alice", "n,,r=x,n=alice", "n,,n=,r=x", "n,,n=alice,r=", "n,,m=x,n=alice,r=x", "n,,n=al=ice,r=x",
		"n,alice,n=alice,r=x", "p=tls-unique,,n=alice,r=x", "x,,n=alice,r=x", "n,a==2,n=alice,r=x",
	} {
		if answer, l, err := m.Begin().Next([]byte(first), time.Time{}); err == nil || l != nil {
			t.Errorf("%q is answered with %s", first, answer)
		}
	}
	for _, last := range []string{"", "c=biws,r=NONCE", "c=biws,p=eA==", "c=biws,r=other,p=eA==", "c=eSws,r=NONCE,p=eA==",
		"c=biws,r=NONCE,p=?", "c=biws,r=NONCE,p=eA==", "r=NONCE,c=biws,p=eA=="} {
		e := m.Begin()
		answer, _, err := e.Next([]byte("n,,n=alice,r=x"), time.Time{})
		testkit.Check(t, err)
		nonce, _, _ := strings.Cut(strings.TrimPrefix(string(answer), "r="), ",")
		if _, l, err := e.Next([]byte(strings.Replace(last, "NONCE", nonce, 1)), time.Time{}); err == nil || l != nil {
			t.Errorf("%q logs in", last)
		}
	}
}

// The server rejects or responds to any client input and never panics.
func FuzzScram(f *testing.F) {
	f.Add("n,,n=alice,r=abc,tokenauth=true", "c=biws,r=abc,p=AAAA")
	m := NewScram(ScramSHA256, passwords{})
	f.Fuzz(func(t *testing.T, first, last string) {
		e := m.Begin()
		if _, l, err := e.Next([]byte(first), time.Time{}); l != nil {
			t.Fatal("logged in at once")
		} else if err != nil {
			return
		}
		if _, l, err := e.Next([]byte(last), time.Time{}); l != nil || err == nil {
			t.Fatal("logged in")
		}
	})
}

func TestScram_accepts_the_repeated_nonce_of_older_librdkafka(t *testing.T) {
	for before, good := range map[string]bool{"": true, "mine": true, "other": false} {
		e := NewScram(ScramSHA256, passwords{"alice": "secret"}).Begin()
		answer, _, err := e.Next([]byte("n,,n=alice,r=mine"), time.Time{})
		salted, err2 := SaltedPassword(ScramSHA256, "secret", []byte("salt of alice"), ScramIterations)
		if err != nil || err2 != nil {
			t.Fatalf("the first message and the salted password: got the errors %v, %v, want none", err, err2)
		}
		nonce, _, _ := strings.Cut(strings.TrimPrefix(string(answer), "r="), ",")
		last, key := "c=biws,r="+before+nonce, mac(sha256.New, salted, "Client Key")
		stored := sha256.Sum256(key)
		subtle.XORBytes(key, key, mac(sha256.New, stored[:], "n=alice,r=mine,"+string(answer)+","+last))
		if _, l, _ := e.Next([]byte(last+",p="+base64.StdEncoding.EncodeToString(key)), time.Time{}); (l != nil) != good {
			t.Errorf("with %q before the nonce: %+v", before, l)
		}
	}
}
