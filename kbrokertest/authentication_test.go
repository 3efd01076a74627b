package kbrokertest_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

const plainUsers = `org.apache.kafka.common.security.plain.PlainLoginModule required ` +
	`user_alice="alice-secret" user_bob="bob-secret";`

// startSASL starts a broker whose listener requires SASL authentication. settings alternates between names and values.
func startSASL(t *testing.T, settings ...string) *kbrokertest.Broker {
	t.Helper()
	options := []kbrokertest.Option{kbrokertest.Set("listeners", "SASL_PLAINTEXT://127.0.0.1:0"),
		kbrokertest.Set("connection.failed.authentication.delay.ms", "0")}
	for i := 0; i+1 < len(settings); i += 2 {
		options = append(options, kbrokertest.Set(settings[i], settings[i+1]))
	}
	return kbrokertest.Start(t, options...)
}

// loginAs returns a client that authenticates with SASL. It isn't connected yet.
func loginAs(t *testing.T, b *kbrokertest.Broker, m sasl.Mechanism) *kadm.Client {
	t.Helper()
	cl := testkit.ClientOf(t, b.Addr(), kgo.SASL(m), kgo.RequestRetries(0),
		kgo.RetryTimeout(time.Second))
	return kadm.NewClient(cl)
}

func TestAuthentication_DTOK_03_accepts_a_delegation_token_until_it_expires(t *testing.T) {
	ctx := testContext(t)
	b := startSASL(t, "sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config", plainUsers, "delegation.token.secret.key", "key")
	alice := loginAs(t, b, plain.Auth{User: "alice", Pass: "alice-secret"}.AsMechanism())
	token, err := alice.CreateDelegationToken(ctx, kadm.CreateDelegationToken{
		Renewers: []kadm.Principal{{Type: "User", Name: "bob"}}})
	testkit.Check(t, err)
	byToken := func(isToken bool) *kadm.Client {
		return loginAs(t, b, scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC),
			IsToken: isToken}.AsSha512Mechanism())
	}
	client := byToken(true)
	if _, err := client.ListTopics(ctx); err != nil {
		t.Fatalf("authenticating with the token: %v", err)
	}
	if _, err := client.CreateDelegationToken(ctx, kadm.CreateDelegationToken{}); !errors.Is(err,
		kerr.DelegationTokenRequestNotAllowed) {
		t.Errorf("creating a token with a token: got error %v, want DELEGATION_TOKEN_REQUEST_NOT_ALLOWED", err)
	}
	if _, err := byToken(false).ListTopics(ctx); err == nil {
		t.Error("authenticating with the token's ID as a user name: got no error, want one")
	}
	bob := loginAs(t, b, plain.Auth{User: "bob", Pass: "bob-secret"}.AsMechanism())
	if seen, err := bob.DescribeDelegationTokens(ctx); err != nil || len(seen) != 1 || seen[0].TokenID != token.TokenID {
		t.Errorf("the tokens that the renewer sees: got %v, %v, want only %s", seen, err, token.TokenID)
	}
	if _, err := bob.ExpireDelegationToken(ctx, token.HMAC, -time.Millisecond); err != nil {
		t.Fatal(err)
	}
	if _, err := byToken(true).ListTopics(ctx); err == nil {
		t.Error("authenticating with an expired token: got no error, want one")
	}
}

func TestAuthentication_SASL_10_accepts_an_OAuth_token_only_for_the_expected_audience(t *testing.T) {
	ctx := testContext(t)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	testkit.Check(t, err)
	public, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "a", Use: "sig"}}})
	testkit.Check(t, err)
	file := testkit.TempFile(t, "jwks.json", public)
	b := startSASL(t, "sasl.enabled.mechanisms", "OAUTHBEARER",
		"sasl.oauthbearer.jwks.endpoint.url", "file://"+filepath.ToSlash(file),
		"sasl.oauthbearer.expected.audience", "kafka", "sasl.oauthbearer.expected.issuer", "https://id.example")
	for _, c := range []struct {
		audience string
		good     bool
	}{{"kafka", true}, {"another", false}} {
		signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256,
			Key: jose.JSONWebKey{Key: key, KeyID: "a"}}, nil)
		testkit.Check(t, err)
		token, err := jwt.Signed(signer).Claims(jwt.Claims{Subject: "alice", Issuer: "https://id.example",
			Audience: jwt.Audience{c.audience}, IssuedAt: jwt.NewNumericDate(time.Now()),
			Expiry: jwt.NewNumericDate(time.Now().Add(time.Hour))}).Serialize()
		testkit.Check(t, err)
		_, err = loginAs(t, b, oauth.Auth{Token: token}.AsMechanism()).ListTopics(ctx)
		if (err == nil) != c.good {
			t.Errorf("a token for the audience %s: got error %v, want it accepted: %t", c.audience, err, c.good)
		}
	}
}
