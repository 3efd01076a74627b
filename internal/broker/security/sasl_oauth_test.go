package security

import (
	"encoding/base64"
	"encoding/json"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/kbroker/kbroker/internal/auth/oauth"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestOAuth_SASL_10_a_setting_of_the_mechanism_overrides_the_listener_and_the_broker(t *testing.T) {
	const ofListener, ofMechanism = "listener.name.clients.", "listener.name.clients.oauthbearer."
	key := testkit.NewCA("provider").Key
	keys := testkit.Must(json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "k"}}}))
	path := "/" + strings.TrimPrefix(filepath.ToSlash(testkit.TempFile(t, "keys.json", keys)), "/")
	jwks := jwksSetting + "=" + (&url.URL{Scheme: "file", Path: path}).String()
	signingKey := jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: key, KeyID: "k"}}
	signer := testkit.Must(jose.NewSigner(signingKey, nil))

	for _, c := range []struct {
		name     string
		settings []string
		want     []string // the accepted audiences
	}{
		{"the broker's", []string{jwks}, []string{"broker"}},
		{"the listener's", []string{jwks, ofListener + audienceSetting + "=listener"}, []string{"listener"}},
		{"the mechanism's", []string{jwks, ofListener + audienceSetting + "=listener",
			ofMechanism + audienceSetting + "=mechanism"}, []string{"mechanism"}},
		{"the mechanism's keys", []string{ofMechanism + jwks}, []string{"broker"}},
		{"an empty URL of the mechanism", []string{jwks, ofMechanism + jwksSetting + "="}, []string{"broker"}},
		{"an empty URL of the listener", []string{jwks, ofListener + jwksSetting + "= "}, []string{"broker"}},
		{"an empty URL over the listener's", []string{ofListener + jwks, ofMechanism + jwksSetting + "="},
			[]string{"broker"}},
		{"only empty URLs", []string{ofListener + jwksSetting + "=", ofMechanism + jwksSetting + "="},
			[]string{"unsigned"}},
		{"another listener's", []string{jwks, "listener.name.b.oauthbearer." + audienceSetting + "=mechanism"},
			[]string{"broker"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, err := clientsServer(t, append(c.settings, "sasl.enabled.mechanisms=OAUTHBEARER", issuerSetting+"=provider",
				audienceSetting+"=broker")...)
			testkit.Check(t, err)

			var accepted []string
			now := time.Now()
			for _, audience := range []string{"broker", "listener", "mechanism", "unsigned"} {
				token := testkit.Must(jwt.Signed(signer).Claims(map[string]any{"sub": "alice", "iss": "provider",
					"aud": audience, "iat": now.Unix(), "exp": now.Unix() + 600}).Serialize())
				if audience == "unsigned" {
					header := base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`))
					token = header + "." + strings.Split(token, ".")[1] + "."
				}
				_, login, err := s.Mechanism(oauth.Name).Begin().Next([]byte("n,,\x01auth=Bearer "+token+"\x01\x01"), now)
				if err == nil && login != nil {
					accepted = append(accepted, audience)
				}
			}
			expect.Equal(t, "the accepted audiences", accepted, c.want)
		})
	}
}
