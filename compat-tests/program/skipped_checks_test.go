package program

import (
	"crypto/tls"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const checkRevocation = "KAFKA_OPTS=-Dcom.sun.net.ssl.checkRevocation=true"

// withSettings returns a broker in memory. Each word is a flag, a variable or a Kafka property.
func withSettings(words string) invocation {
	i := invocation{args: []string{"--data-dir=memory:", "--http=127.0.0.1:0", "--listen=127.0.0.1:0"}}
	for word := range strings.FieldsSeq(words) {
		switch {
		case strings.HasPrefix(word, "--"):
			i.args = append(i.args, word)
		case word[0] >= 'A' && word[0] <= 'Z':
			i.env = append(i.env, word)
		default:
			i.args = append(i.args, "--set="+word)
		}
	}
	return i
}

func TestStart_fails_only_where_a_listener_would_skip_a_check_of_clients(t *testing.T) {
	t.Parallel()
	const (
		oauth      = "--user=a:b sasl.enabled.mechanisms=OAUTHBEARER "
		validator  = "sasl.oauthbearer.jwt.validator.class="
		ofListener = "listener.name.sasl_plaintext."
		handler    = ".sasl.server.callback.handler.class="
		authorizer = " authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	)
	for settings, want := range map[string]string{
		"--tls ssl.client.auth=required " + checkRevocation:                             "checkRevocation",
		"--tls ssl.client.auth=requested " + checkRevocation:                            "checkRevocation",
		"--tls " + checkRevocation:                                                      "",
		"ssl.client.auth=required " + checkRevocation:                                   "",
		"--tls ssl.client.auth=required KAFKA_OPTS=-Dcom.sun.security.enableCRLDP=true": "",

		"--tls ssl.client.auth=required ssl.trustmanager.algorithm=Spiffe":  "ssl.trustmanager.algorithm",
		"--tls ssl.client.auth=required ssl.trustmanager.algorithm=SunX509": "",
		"--tls ssl.trustmanager.algorithm=Spiffe":                           "",

		oauth + validator + "com.example.Validator":                                           "jwt.validator.class",
		oauth + ofListener + "oauthbearer." + validator + "com.example.Validator":             "jwt.validator.class",
		oauth + validator + "org.apache.kafka.common.security.oauthbearer.BrokerJwtValidator": "",
		"--user=a:b " + validator + "com.example.Validator":                                   "",

		"--user=a:b " + ofListener + "plain" + handler + "com.example.Ldap":         "plain.sasl.server.callback",
		"--user=a:b " + ofListener + "scram-sha-512" + handler + "com.example.Ldap": "scram-sha-512.sasl.server.callback",
		oauth + ofListener + "plain" + handler + "com.example.Ldap":                 "",

		"--user=a:b principal.builder.class=com.example.Builder" + authorizer: "principal.builder.class",
		"--user=a:b principal.builder.class=com.example.Builder":              "",

		"SCHEMA_REGISTRY_AUTHENTICATION_METHOD=BASIC":                "SCHEMA_REGISTRY_AUTHENTICATION_METHOD",
		"SCHEMA_REGISTRY_AUTHENTICATION_METHOD=BASIC --user=a:b":     "",
		"SCHEMA_REGISTRY_AUTHENTICATION_METHOD=BASIC --registry=off": "",
		"SCHEMA_REGISTRY_AUTHENTICATION_METHOD=NONE":                 "",
	} {
		t.Run(settings, func(t *testing.T) {
			t.Parallel()
			if want == "" {
				withSettings(settings).start(t)
				return
			}
			code, _, errOut := withSettings(settings).finish(t)
			if _, reason, _ := strings.Cut(errOut, "kbroker: "); code != 1 || !strings.Contains(reason, want) {
				t.Errorf("got exit code %d and %q, want 1 and an error that names %s", code, errOut, want)
			}
		})
	}
}

func TestRevocationChecks_exclude_client_certificates_by_a_dynamic_config_too(t *testing.T) {
	t.Parallel()
	plain := withSettings("--tls --data-dir=" + t.TempDir())
	checking := invocation{args: slices.Clone(plain.args), env: []string{checkRevocation}}
	requestCertificates := func(p *process) error {
		admin := kadm.NewClient(client(t, p.addrs[0], kgo.DialTLSConfig(&tls.Config{InsecureSkipVerify: true})))
		results, err := admin.AlterBrokerConfigs(within(t),
			[]kadm.AlterConfig{{Name: "listener.name.ssl.ssl.client.auth", Value: new("requested")}}, 1)
		testkit.Check(t, err)
		return results[0].Err
	}

	p := checking.start(t)
	expect.ErrorIs(t, "the change under revocation checks", requestCertificates(p), kerr.InvalidRequest)
	p.stop(t)

	p = plain.start(t)
	testkit.Check(t, requestCertificates(p))
	p.stop(t)

	code, _, errOut := checking.finish(t)
	if code != 1 || !strings.Contains(errOut, "would accept revoked certificates") {
		t.Errorf("a start with the stored config: got exit code %d and %q, want 1 and the reason", code, errOut)
	}
}

// The remedy may be a flag, such as --join or --user, that the commands beside the broker don't get.
func TestSettings_that_stop_a_start_do_not_stop_the_commands_that_read_them(t *testing.T) {
	t.Parallel()
	running := withSettings("").start(t)
	kafka := t.TempDir()
	testkit.Check(t, os.CopyFS(kafka, os.DirFS("../../internal/offline/adopt/testdata/secured")))
	for reason, variables := range map[string][]string{
		"TLS to ZooKeeper": {"KAFKA_ZOOKEEPER_CONNECT=127.0.0.1:1", "KAFKA_ZOOKEEPER_SSL_CLIENT_ENABLE=true",
			"KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=3"},
		"could take a backup": {"KBROKER_BACKUPS=on", "KBROKER_HTTP=:0",
			"KBROKER_LISTEN=SASL_PLAINTEXT://127.0.0.1:0"},
		"could use the schema registry": {"SCHEMA_REGISTRY_AUTHENTICATION_METHOD=BASIC"},
	} {
		for _, c := range []struct {
			args  []string
			fails bool
		}{
			{args: []string{"--data-dir=memory:"}, fails: true},
			{args: []string{"config"}, fails: true},
			{args: []string{"healthcheck", "--http", running.http}},
			{args: []string{"adopt", "--dry-run", "--from", kafka}},
		} {
			code, _, errOut := invocation{args: c.args, env: variables}.finish(t)
			if (code != 0) != c.fails || strings.Contains(errOut, reason) != c.fails {
				t.Errorf("%v with %v: got exit code %d and %q, want a failure: %t", c.args, variables, code, errOut, c.fails)
			}
		}
	}
}
