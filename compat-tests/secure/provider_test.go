package secure

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// issuer is what the brokers expect in a token.
const issuer = "https://id.example.com"

// provider gives tokens for OAUTHBEARER, and serves its public keys.
type provider struct {
	url  string
	keys map[string]jose.JSONWebKey // all that it ever had

	mu     sync.Mutex
	served []byte
	asked  int // how often the keys were read
}

// newProvider returns a provider with one RSA key, "rsa", and one elliptic key, "ec".
func newProvider(t *testing.T) *provider {
	t.Helper()
	p := &provider{keys: map[string]jose.JSONWebKey{}}
	p.add(t, "rsa")
	p.add(t, "ec")
	p.serve(t, "rsa", "ec")
	server := httptest.NewServer(p)
	t.Cleanup(server.Close)
	p.url = server.URL + "/keys"
	return p
}

func (p *provider) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.asked++
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(p.served) // a client that has gone asks again
}

func (p *provider) add(t *testing.T, id string) {
	t.Helper()
	var key crypto.Signer
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if id == "ec" {
		key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	}
	testkit.Check(t, err)
	p.keys[id] = jose.JSONWebKey{Key: key, KeyID: id, Use: "sig"}
}

// serve makes these the keys that the provider shows.
func (p *provider) serve(t *testing.T, ids ...string) {
	t.Helper()
	public := p.public(t, ids...)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.served = public
}

func (p *provider) public(t *testing.T, ids ...string) []byte {
	t.Helper()
	var set jose.JSONWebKeySet
	for _, id := range ids {
		key := p.keys[id]
		set.Keys = append(set.Keys, key.Public())
	}
	b, err := json.Marshal(set)
	testkit.Check(t, err)
	return b
}

// token returns a token for alice. changes are claims that differ from those of a good one; nil removes a claim.
func (p *provider) token(t *testing.T, id string, algorithm jose.SignatureAlgorithm, changes map[string]any) string {
	t.Helper()
	now := time.Now().Unix()
	claims := map[string]any{"sub": "alice", "iss": issuer, "aud": "kafka", "scope": "records", "iat": now - 60,
		"exp": now + 3600}
	maps.Copy(claims, changes)
	maps.DeleteFunc(claims, func(_ string, value any) bool { return value == nil })
	payload, err := json.Marshal(claims)
	testkit.Check(t, err)
	key := jose.SigningKey{Algorithm: algorithm, Key: p.keys[id]}
	switch algorithm {
	case jose.ES256:
		key.Key = p.keys["ec"]
	case jose.HS256: // the secret is what everybody can read
		key.Key = jose.JSONWebKey{Key: p.public(t, id), KeyID: id}
	}
	signer, err := jose.NewSigner(key, nil)
	testkit.Check(t, err)
	signed, err := signer.Sign(payload)
	testkit.Check(t, err)
	token, err := signed.CompactSerialize()
	testkit.Check(t, err)
	return token
}
