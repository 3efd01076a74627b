package oauth

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

var now = time.Unix(1_800_000_000, 0)

// provider signs tokens, and keeps its public keys in a file.
type provider struct {
	file string
	keys map[string]jose.SigningKey
}

func newProvider(t *testing.T) *provider {
	t.Helper()
	p := &provider{file: filepath.Join(t.TempDir(), "jwks.json"), keys: map[string]jose.SigningKey{}}
	p.add(t, "ec", jose.ES256)
	return p
}

func (p *provider) add(t *testing.T, id string, algorithm jose.SignatureAlgorithm) {
	t.Helper()
	var private crypto.Signer
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if algorithm == jose.RS256 {
		private, err = rsa.GenerateKey(rand.Reader, 2048)
	}
	testkit.Check(t, err)
	p.keys[id] = jose.SigningKey{Algorithm: algorithm, Key: jose.JSONWebKey{Key: private, KeyID: id}}
	set := map[string][]any{"keys": {map[string]string{"kty": "of a later time"}}}
	for _, k := range p.keys {
		private := k.Key.(jose.JSONWebKey)
		public := private.Public()
		public.Use = "sig"
		set["keys"] = append(set["keys"], public)
	}
	b, err := json.Marshal(set)
	testkit.Check(t, err)
	testkit.Check(t, os.WriteFile(p.file, b, 0o600))
}

func (p *provider) sign(t *testing.T, id string, claims map[string]any) string {
	t.Helper()
	signer, err := jose.NewSigner(p.keys[id], nil)
	testkit.Check(t, err)
	b, err := json.Marshal(claims)
	testkit.Check(t, err)
	signed, err := signer.Sign(b)
	testkit.Check(t, err)
	token, err := signed.CompactSerialize()
	testkit.Check(t, err)
	return token
}

func (p *provider) checker(t *testing.T) *Signed {
	t.Helper()
	keys, err := NewKeys(KeysConfig{URL: "file://" + filepath.ToSlash(p.file), Refresh: time.Hour, Retry: time.Second,
		MaxRetry: time.Second, Logger: slog.New(slog.DiscardHandler)})
	testkit.Check(t, err)
	return &Signed{Keys: keys, Audiences: []string{"kafka", "other"}, Issuer: "https://id.example", Skew: 30 * time.Second,
		UserClaim: "sub", ScopeClaim: "scp"}
}

// good returns the claims of a valid token with the given changes; nil removes a claim.
func good(changes map[string]any) map[string]any {
	claims := map[string]any{"sub": "alice", "iss": "https://id.example", "aud": "kafka", "iat": now.Unix() - 10,
		"exp": now.Unix() + 60}
	for name, value := range changes {
		claims[name] = value
		if value == nil {
			delete(claims, name)
		}
	}
	return claims
}

func response(token string) []byte { return []byte("n,,\x01auth=Bearer " + token + "\x01\x01") }

// login sends a token and acknowledges a failure. It returns the login, or the error sent to the client.
func login(c Checker, message []byte) (l *sasl.Login, told string) {
	e := New(c).Begin()
	answer, l, err := e.Next(message, now)
	if err == nil && l == nil {
		if _, l, err = e.Next([]byte(errorAck), now); err != nil &&
			sasl.ClientText(err, Name, false) != string(answer) {
			return nil, string(answer) + ", then " + err.Error()
		}
	}
	if err != nil {
		return nil, sasl.ClientText(err, Name, false)
	}
	return l, ""
}

func TestSigned_the_error_for_the_log_says_why_a_token_was_rejected(t *testing.T) {
	p := newProvider(t)
	e := New(p.checker(t)).Begin()
	_, _, err := e.Next(response(p.sign(t, "ec", good(map[string]any{"iss": "https://id.example/"}))), now)
	testkit.Check(t, err)
	if _, _, err = e.Next([]byte(errorAck), now); err == nil || !strings.Contains(err.Error(), "expected.issuer") {
		t.Errorf("the error is %v", err)
	}
}

func TestSigned_SASL_10(t *testing.T) {
	p := newProvider(t)
	p.add(t, "rsa", jose.RS256)
	c := p.checker(t)
	const invalid = `{"status":"invalid_token"}`
	for _, test := range []struct {
		name    string
		key     string
		changes map[string]any
		want    string // the error sent to the client
	}{
		{"good", "ec", nil, ""},
		{"good, with RSA", "rsa", nil, ""},
		{"one of its audiences fits", "ec", map[string]any{"aud": []string{"a", "other"}}, ""},
		{"for another audience", "ec", map[string]any{"aud": "a"}, invalid},
		{"without an audience", "ec", map[string]any{"aud": nil}, invalid},
		{"of another issuer", "ec", map[string]any{"iss": "https://id.example/"}, invalid},
		{"without a user", "ec", map[string]any{"sub": nil}, invalid},
		{"the user is a number", "ec", map[string]any{"sub": 5}, invalid},
		{"the user is a blank", "ec", map[string]any{"sub": " "}, invalid},
		{"blanks around the user", "ec", map[string]any{"sub": " alice\n"}, ""},
		{"an empty scope", "ec", map[string]any{"scp": ""}, invalid},
		{"a scope twice", "ec", map[string]any{"scp": []string{"a", "b", "a "}}, invalid},
		{"several scopes", "ec", map[string]any{"scp": []string{"a", "b"}}, ""},
		{"without an end", "ec", map[string]any{"exp": nil}, invalid},
		{"without a beginning", "ec", map[string]any{"iat": nil}, invalid},
		{"ended within the skew", "ec", map[string]any{"exp": now.Unix() - 9}, ""},
		{"ended", "ec", map[string]any{"exp": now.Unix() - 30, "iat": now.Unix() - 90}, invalid},
		{"begins within the skew", "ec", map[string]any{"nbf": now.Unix() + 30}, ""},
		{"begins later", "ec", map[string]any{"nbf": now.Unix() + 31}, invalid},
	} {
		t.Run(test.name, func(t *testing.T) {
			claims := good(test.changes)
			l, told := login(c, response(p.sign(t, test.key, claims)))
			if told != test.want {
				t.Fatalf("the client learns %q, want %q", told, test.want)
			}
			if l != nil && (l.Principal != auth.User("alice") || l.ExpiresAt.Unix() != claims["exp"]) {
				t.Errorf("login %+v", l)
			}
		})
	}
	token := p.sign(t, "ec", good(nil))
	parts := strings.Split(token, ".")
	none := base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`))
	for name, bad := range map[string]string{"changed": parts[0] + "." + parts[1] + "x." + parts[2],
		"without a signature": none + "." + parts[1] + ".", "not a token": "abc"} {
		if _, told := login(c, response(bad)); told != invalid {
			t.Errorf("%s: the client learns %q", name, told)
		}
	}
}

func TestKeys_SASL_10_fetches_an_unknown_key(t *testing.T) {
	p := newProvider(t)
	c := p.checker(t)
	p.add(t, "new", jose.ES256)
	token := p.sign(t, "new", good(nil))
	for range 2 {
		if l, _ := login(c, response(token)); l != nil {
			t.Fatal("an unknown key is good")
		}
	}
	select {
	case <-c.Keys.fetchNow:
	default:
		t.Fatal("the keys aren't fetched again")
	}
	if !c.Keys.refresh(t.Context()) {
		t.Fatal("they can't be read")
	}
	if l, told := login(c, response(token)); l == nil {
		t.Errorf("the new key isn't good: %s", told)
	}
}

func TestExchange_SASL_10_parses_the_initial_client_response(t *testing.T) {
	p := newProvider(t)
	c := p.checker(t)
	token := p.sign(t, "ec", good(nil))
	const malformed = "Authentication failed during authentication due to invalid credentials with SASL mechanism OAUTHBEARER"
	for _, test := range []struct{ name, message, want string }{
		{"with the user as authorization id", "n,a=alice,\x01auth=Bearer " + token + "\x01\x01", ""},
		{"with another", "n,a=b=2Cb,\x01auth=Bearer " + token + "\x01\x01", "Authentication failed: Client requested an " +
			"authorization id (b,b) that is different from the token's principal name (alice)"},
		{"with extensions", "n,,\x01auth=bearer  " + token + "\x01logicalCluster=lkc 1\x01\x01", ""},
		{"without a token", "n,,\x01\x01", malformed},
		{"of another scheme", "n,,\x01auth=Basic " + token + "\x01\x01", malformed},
		{"empty", "", malformed},
		{"a confirmation of nothing", errorAck, malformed},
	} {
		t.Run(test.name, func(t *testing.T) {
			if _, told := login(c, []byte(test.message)); told != test.want {
				t.Errorf("the client learns %q, want %q", told, test.want)
			}
		})
	}
}

func TestUnsigned(t *testing.T) {
	u := &Unsigned{UserClaim: "sub", ScopeClaim: "scope", Scope: []string{"read"}}
	token := func(header string, claims map[string]any) []byte {
		b, err := json.Marshal(claims)
		testkit.Check(t, err)
		return response(base64.RawURLEncoding.EncodeToString([]byte(header)) + "." +
			base64.RawURLEncoding.EncodeToString(b) + ".")
	}
	for _, test := range []struct {
		name, header string
		scope        any
		want         string
	}{
		{"good", `{"alg":"none"}`, []string{"read", "write"}, ""},
		{"its scope is one text", `{"alg":"none"}`, "write read", ""},
		{"it allows too little", `{"alg":"none"}`, "write", `{"status":"insufficient_scope", "scope":"read"}`},
		{"it claims to be signed", `{"alg":"ES256"}`, "read", `{"status":"invalid_token"}`},
	} {
		t.Run(test.name, func(t *testing.T) {
			l, told := login(u, token(test.header, good(map[string]any{"scope": test.scope})))
			if told != test.want || l != nil && l.Principal != auth.User("alice") {
				t.Errorf("the client learns %q, want %q; login %+v", told, test.want, l)
			}
		})
	}
}

func FuzzExchange(f *testing.F) {
	f.Add(response("a.b."))
	f.Add([]byte("n,a=b=2Cc,\x01auth=Bearer x\x01k=v\x01\x01"))
	f.Fuzz(func(t *testing.T, message []byte) {
		if l, _ := login(&Signed{Keys: &Keys{unknown: map[string]time.Time{}}, UserClaim: "sub"}, message); l != nil {
			t.Errorf("%q is a login", message)
		}
	})
}
