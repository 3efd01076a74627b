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
	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/internal/auth/oauth"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/config/sources"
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
		{"only empty URLs, for a test", []string{ofListener + jwksSetting + "=", ofMechanism + jwksSetting + "=",
			ofMechanism + callbackSetting + "=" + unsignedHandler}, []string{"unsigned"}},
		{"no URL", nil, []string{"unsigned"}},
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

func TestOAuth_an_empty_URL_prevents_the_start_if_signed_tokens_are_expected(t *testing.T) {
	const (
		ofListener  = "KAFKA_LISTENER_NAME_CLIENTS_"
		ofMechanism = ofListener + "OAUTHBEARER_"
		emptyURL    = "SASL_OAUTHBEARER_JWKS_ENDPOINT_URL="
		issuer      = "KAFKA_SASL_OAUTHBEARER_EXPECTED_ISSUER=provider"
		audience    = ofMechanism + "SASL_OAUTHBEARER_EXPECTED_AUDIENCE=kafka"
	)
	for _, c := range []struct {
		name      string
		variables []string
		starts    bool
	}{
		{"the broker's, with an issuer", []string{"KAFKA_" + emptyURL, issuer}, false},
		{"the listener's, with an audience", []string{ofListener + emptyURL + " ", audience}, false},
		{"the mechanism's, in quotes", []string{ofMechanism + emptyURL + `""`, issuer, audience}, false},
		{"a provider's empty variable", []string{"KAFKA_" + emptyURL + "${env:KEYS}", "KEYS=", issuer,
			"KAFKA_CONFIG_PROVIDERS=env",
			"KAFKA_CONFIG_PROVIDERS_ENV_CLASS=org.apache.kafka.common.config.provider.EnvVarConfigProvider"}, false},
		{"the handler for tests", []string{"KAFKA_" + emptyURL, issuer,
			ofMechanism + "SASL_SERVER_CALLBACK_HANDLER_CLASS=" + unsignedHandler}, true},
		{"nothing expected", []string{"KAFKA_" + emptyURL, "KAFKA_SASL_OAUTHBEARER_EXPECTED_ISSUER="}, true},
		{"no URL", []string{issuer, audience}, true},
		{"another listener's", []string{"KAFKA_LISTENER_NAME_OTHER_" + emptyURL, issuer}, true},
		{"another mechanism", []string{"KAFKA_" + emptyURL, issuer, ofListener + "SASL_ENABLED_MECHANISMS=SCRAM-SHA-256"},
			true},
	} {
		t.Run(c.name, func(t *testing.T) {
			for _, variable := range append(c.variables, "KAFKA_LISTENERS=CLIENTS://127.0.0.1:1",
				"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CLIENTS:SASL_PLAINTEXT", "KAFKA_SASL_ENABLED_MECHANISMS=OAUTHBEARER") {
				name, value, _ := strings.Cut(variable, "=")
				t.Setenv(name, value)
			}
			flags := pflag.NewFlagSet("", pflag.ContinueOnError)
			config.AddFlags(flags)
			cfg, err := sources.Load(flags)
			testkit.Check(t, err)

			err = CheckSASL(cfg)

			if c.starts {
				expect.ErrorIs(t, "the check", err, nil)
				return
			}
			expect.ErrorContains(t, "the check", err, "JWKS_ENDPOINT_URL), so listener CLIENTS would accept unsigned")
			expect.ErrorContains(t, "the way out", err,
				"listener.name.clients.oauthbearer."+callbackSetting+"="+unsignedHandler)
		})
	}
}
