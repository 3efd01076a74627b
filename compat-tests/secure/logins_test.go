package secure

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// What may come of a use of a broker.
const (
	works          = "works"
	noLogin        = "the login is refused"
	badCertificate = "a certificate is refused"
	noTopic        = "no right to the topic"
	noGroup        = "no right to the group"
)

// meanings are the names that clients have for errors.
var meanings = map[string]string{
	works:                        works,
	"SASL_AUTHENTICATION_FAILED": noLogin, "UNSUPPORTED_SASL_MECHANISM": noLogin, oauthRefused: noLogin,
	"TOPIC_AUTHORIZATION_FAILED": noTopic, "GROUP_AUTHORIZATION_FAILED": noGroup, tlsRefused: badCertificate,
	// librdkafka's own. It can't tell why a connection ends right after the handshake of TLS.
	"_AUTHENTICATION": noLogin, "_SSL": badCertificate, "_TRANSPORT": badCertificate,
	// Java's.
	"SaslAuthenticationException": noLogin, "UnsupportedSaslMechanismException": noLogin,
	"SslAuthenticationException": badCertificate, "TopicAuthorizationException": noTopic,
	"GroupAuthorizationException": noGroup,
}

// uses lists the ways to use a broker, right and wrong ones.
func (p *place) uses(t *testing.T) []use {
	t.Helper()
	tokens := map[string]string{
		"good": p.provider.token(t, "rsa", jose.RS256, nil),
		"ended": p.provider.token(t, "rsa", jose.RS256, map[string]any{"iat": time.Now().Unix() - 600,
			"exp": time.Now().Unix() - 60}),
		"for-others": p.provider.token(t, "rsa", jose.RS256, map[string]any{"aud": "others"}),
		"of-others":  newProvider(t).token(t, "rsa", jose.RS256, nil),
	}
	for name, token := range tokens {
		testkit.WriteFile(t, p.file(name), token)
	}
	sasl := func(mechanism, user, password string) login {
		return login{listener: "SASL_SSL", mechanism: mechanism, user: user, password: password}
	}
	token := func(file string) login { return login{listener: "SASL_SSL", mechanism: "OAUTHBEARER", token: file} }
	delegated := func(name string) login {
		return login{listener: "SASL_SSL", mechanism: "SCRAM-SHA-512", delegated: name}
	}
	plaintext := func(l login) login { l.listener = "SASL_PLAINTEXT"; return l }
	with := func(l login, certificate string) login { l.certificate = certificate; return l }
	alice, dave := sasl("PLAIN", "alice", "alice-secret"), sasl("SCRAM-SHA-512", "dave", "dave-secret")
	tls := login{listener: "SSL"}
	untrusting := with(tls, "client.pem")
	untrusting.trusts = "others.pem"
	noTokens := map[string]string{"librdkafka": noLogin} // it can't say that a user is a token
	return []use{
		{"PLAIN", alice, "topics", works, nil},
		{"PLAIN, a wrong password", sasl("PLAIN", "alice", "wrong"), "topics", noLogin, nil},
		{"PLAIN, an unknown user", sasl("PLAIN", "nobody", "alice-secret"), "topics", noLogin, nil},
		{"PLAIN, a user of another listener", plaintext(alice), "topics", noLogin, nil},
		{"PLAIN, quotes in the password", plaintext(sasl("PLAIN", "bob", `bob's "secret", with a comma`)), "topics",
			works, nil},
		{"SCRAM-SHA-256", sasl("SCRAM-SHA-256", "carol", "carol-secret"), "write orders", works, nil},
		{"SCRAM-SHA-256, and again before the session's end", plaintext(sasl("SCRAM-SHA-256", "carol", "carol-secret")),
			"stay orders", works, nil},
		{"SCRAM-SHA-256, a wrong password", sasl("SCRAM-SHA-256", "carol", "wrong"), "topics", noLogin, nil},
		{"SCRAM-SHA-256, an unknown user", sasl("SCRAM-SHA-256", "nobody", "carol-secret"), "topics", noLogin, nil},
		{"SCRAM-SHA-256, a user of SCRAM-SHA-512", sasl("SCRAM-SHA-256", "dave", "dave-secret"), "topics", noLogin, nil},
		{"SCRAM-SHA-512", dave, "topics", works, nil},
		{"SCRAM-SHA-512, a wrong password", sasl("SCRAM-SHA-512", "dave", "wrong"), "topics", noLogin, nil},
		{"SCRAM-SHA-512 is off", plaintext(dave), "topics", noLogin, nil},
		{"OAUTHBEARER", token("good"), "write orders", works, nil},
		{"OAUTHBEARER, keys in a file", plaintext(token("good")), "write orders", works, nil},
		{"OAUTHBEARER, a token that has ended", token("ended"), "topics", noLogin, nil},
		{"OAUTHBEARER, a token for others", token("for-others"), "topics", noLogin, nil},
		{"OAUTHBEARER, a token of others", token("of-others"), "topics", noLogin, nil},
		{"a delegation token", delegated("good"), "write orders", works, noTokens},
		{"a delegation token that has ended", delegated("ended"), "topics", noLogin, nil},
		{"a certificate", with(tls, "client.pem"), "write orders", works, nil},
		{"a certificate of others", with(tls, "stranger.pem"), "topics", badCertificate, nil},
		{"no certificate", tls, "topics", badCertificate, nil},
		{"a client that trusts others", untrusting, "topics", badCertificate, nil},
		// Only SASL's user may read as this group.
		{"PLAIN and a certificate", with(alice, "client.pem"), "read orders readers", works, nil},
		// Only franz-go sends it: the others know from the broker that it isn't trusted.
		{"PLAIN and a certificate of others", with(alice, "stranger.pem"), "topics", works,
			map[string]string{"franz-go": badCertificate}},
		{"no right to write", alice, "write private", noTopic, nil},
		{"no right to read", alice, "read private readers", noTopic, nil},
		{"no right to the group", alice, "read orders others", noGroup, nil},
	}
}

// TestLogins compares what comes of logins at both brokers: works, or which error the client reports.
func TestLogins(t *testing.T) {
	p := newPlace(t)
	brokers := p.start(t)
	for _, b := range brokers {
		p.prepare(t, b)
	}
	t.Run("clients SASL-02 SASL-03 SASL-04 SASL-08 SASL-11 SASL-12 SASL-16 TLS-02 TLS-03 DTOK-03 ACL-06",
		func(t *testing.T) {
			uses := p.uses(t)
			for name, c := range map[string]client{"franz-go": franzGo, "librdkafka": librdkafka, "Java": java} {
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					compare(t, name, brokers, uses, c(t, p, brokers, uses))
				})
			}
			t.Run("tokens SASL-10", func(t *testing.T) {
				t.Parallel()
				p.tokens(t, brokers)
			})
		})
	t.Run("tokens for others DTOK-05", func(t *testing.T) { p.otherOwners(t, brokers) })
	t.Run("new keys SASL-10", func(t *testing.T) { p.newKeys(t, brokers) })
}

func compare(t *testing.T, client string, brokers []*broker, uses []use, outcomes [][]outcome) {
	t.Helper()
	for i, u := range uses {
		ours := outcomes[0][i]
		if want := cmp.Or(u.but[client], u.want); meanings[ours.name] != want ||
			ours.tool != "" && strings.HasPrefix(ours.tool, toolWorks) != (want == works) {
			t.Errorf("%s: %s, want: %s", u.name, ours, want)
		}
		for j, b := range brokers[1:] {
			if theirs := outcomes[j+1][i]; theirs != ours {
				t.Errorf("%s: %s, and at %s: %s", u.name, ours, b.name, theirs)
			}
		}
	}
}
