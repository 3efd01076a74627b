package broker

import (
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/testutil/configtest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

var withRoot = brokerSettings{"listen": ":9092", "user": "root:secret"}

// rootClient returns a Kafka client of a broker that was started withRoot.
func (b exposedBroker) rootClient(t *testing.T) *kgo.Client {
	return testkit.ClientOf(t, b.Addrs()[0], kgo.SASL(plain.Auth{User: "root", Pass: "secret"}.AsMechanism()))
}

// loginStatus returns the status of a request to the registry.
func (b exposedBroker) loginStatus(t *testing.T, login string) int {
	return httpCall{request: "GET /registry/subjects", login: login, from: fromLoopback}.to(t, b.http.Handler()).Code
}

func TestStoredUsers_a_service_is_added_changed_and_removed_without_a_restart(t *testing.T) {
	b := startExposed(t, withRoot, withAuthorizer)
	admin := kadm.NewClient(b.rootClient(t))
	alter := func(deletions []kadm.DeleteSCRAM, upsertions []kadm.UpsertSCRAM) {
		testkit.Check(t, testkit.Must(admin.AlterUserSCRAMs(t.Context(), deletions, upsertions)).Error())
	}
	setPassword := func(password string) {
		alter(nil, []kadm.UpsertSCRAM{{User: "shop", Mechanism: kadm.ScramSha512, Iterations: 8192, Password: password}})
	}
	register := func(login, topic string) int {
		return httpCall{request: "POST /registry/subjects/" + topic + "-value/versions", login: login,
			from: fromOtherMachine, body: `{"schema": "\"string\""}`}.to(t, b.http.Handler()).Code
	}
	expect.Equal(t, "status before the user exists", register("shop:first", "orders"), http.StatusUnauthorized)

	setPassword("first")
	expect.Equal(t, "status without an ACL", register("shop:first", "orders"), http.StatusForbidden)
	testkit.Must(admin.CreateACLs(t.Context(), kadm.NewACLs().Allow("User:shop").AllowHosts("*").Topics("orders").
		Operations(kadm.OpWrite).ResourcePatternType(kadm.ACLPatternLiteral)))
	expect.Equal(t, "status with the ACL", register("shop:first", "orders"), http.StatusOK)
	expect.Equal(t, "status for another topic", register("shop:first", "salaries"), http.StatusForbidden)

	setPassword("second")
	expect.Equal(t, "status of the old password", register("shop:first", "orders"), http.StatusUnauthorized)
	expect.Equal(t, "status of the new password", register("shop:second", "orders"), http.StatusOK)

	alter([]kadm.DeleteSCRAM{{User: "shop", Mechanism: kadm.ScramSha512}}, nil)
	expect.Equal(t, "status of the deleted user", register("shop:second", "orders"), http.StatusUnauthorized)
}

func TestStoredUsers_log_in_only_if_their_password_is_enough_at_a_listener(t *testing.T) {
	const (
		clientAuth = "kafka:listener.name.sasl_ssl.ssl.client.auth"
		mechanisms = "kafka:sasl.enabled.mechanisms"
	)
	keystore := withKeystore(t)
	for name, c := range map[string]struct {
		settings brokerSettings
		accepted bool
	}{
		"their mechanism":         {brokerSettings{mechanisms: sasl.ScramSHA256}, true},
		"another mechanism":       {brokerSettings{mechanisms: sasl.ScramSHA512}, false},
		"only PLAIN":              {brokerSettings{mechanisms: sasl.PLAIN}, false},
		"no SASL":                 {brokerSettings{"listen": "SSL://:9092", "kafka:ssl.client.auth": "required"}, false},
		"an optional certificate": {brokerSettings{"listen": "SASL_SSL://:9092", clientAuth: "requested"}, true},
		"a required certificate":  {brokerSettings{"listen": "SASL_SSL://:9092", clientAuth: "required"}, false},
		"a required certificate at one of two listeners": {
			brokerSettings{"listen": "SASL_SSL://:9092 SASL_PLAINTEXT://:9094", clientAuth: "required"}, true},
	} {
		b := startExposed(t, withRoot, keystore, c.settings)
		b.store(t, sasl.ScramSHA256, "carol", "secret")
		want := map[bool]int{true: http.StatusOK, false: http.StatusUnauthorized}[c.accepted]
		expect.Equal(t, "a stored user's status with "+name, b.loginStatus(t, "carol:secret"), want)
		expect.Equal(t, "the status of --user with "+name, b.loginStatus(t, "root:secret"), http.StatusOK)
	}
}

func TestStoredUsers_log_in_only_on_loopback_if_other_machines_need_a_certificate(t *testing.T) {
	b := startExposed(t, withRoot, withKeystore(t), brokerSettings{"listen": "SASL_PLAINTEXT://127.0.0.1:9092 SSL://:9094",
		"kafka:ssl.client.auth": "required", "http-tls": "false"})
	b.store(t, sasl.ScramSHA256, "carol", "secret")

	expect.Equal(t, "status on loopback", b.loginStatus(t, "carol:secret"), http.StatusOK)
	for login, want := range map[string]int{"carol:secret": http.StatusUnauthorized, "root:secret": http.StatusOK} {
		w := httpCall{request: "GET /registry/subjects", login: login, from: fromOtherMachine}.to(t, b.http.Handler())
		expect.Equal(t, "status of "+login+" from another machine", w.Code, want)
	}
}

func TestStoredUsers_are_rejected_once_a_dynamic_config_requires_certificates(t *testing.T) {
	b := startExposed(t, withRoot, withKeystore(t), brokerSettings{
		"listen": "SASL_PLAINTEXT://:9092 SASL_SSL://:9094",
		"kafka:listener.name.sasl_plaintext.sasl.enabled.mechanisms": sasl.PLAIN})
	b.store(t, sasl.ScramSHA256, "carol", "secret")
	expect.Equal(t, "status before the change", b.loginStatus(t, "carol:secret"), http.StatusOK)

	change := []kadm.AlterConfig{{Name: "listener.name.sasl_ssl.ssl.client.auth", Value: new("required")}}
	results := testkit.Must(kadm.NewClient(b.rootClient(t)).AlterBrokerConfigs(t.Context(), change, b.cfg.NodeID))
	testkit.Check(t, results[0].Err)
	expect.Equal(t, "status after the change", b.loginStatus(t, "carol:secret"), http.StatusUnauthorized)
}

func TestStoredUsers_are_not_administrators_in_the_console(t *testing.T) {
	for name, authorizer := range map[string]brokerSettings{"a super user": withAuthorizer, "no authorizer": nil} {
		b := startExposed(t, withRoot, authorizer)
		b.store(t, sasl.ScramSHA256, "carol", "secret")
		for login, isAdmin := range map[string]bool{"root:secret": true, "carol:secret": false} {
			call := func(path string) (string, string) {
				w := httpCall{request: "GET /ui/api/" + path, login: login, from: fromLoopback}.to(t, b.http.Handler())
				return outcomeOf(w), w.Body.String()
			}
			for _, path := range []string{"requests", "request?number=1", "requests/revised?number=1"} {
				outcome, _ := call(path)
				want := map[bool]string{true: "served", false: "stored"}[isAdmin]
				expect.Equal(t, path+" for "+login+" with "+name, outcome, want)
			}
			_, about := call("about")
			for _, offer := range []string{"admin", "tests", "follows"} {
				expect.Equal(t, offer+" in "+about, strings.Contains(about, `"`+offer+`":true`), isAdmin)
			}
		}
	}
}

func TestStoredUsers_an_unknown_user_gets_the_response_of_a_wrong_password(t *testing.T) {
	b := startExposed(t, withRoot)
	b.store(t, sasl.ScramSHA256, "carol", "secret")
	respond := func(login string) []any {
		w := httpCall{request: "GET /ui", login: login, from: fromOtherMachine}.to(t, b.http.Handler())
		return []any{w.Code, w.Header(), w.Body.String()}
	}
	for _, login := range []string{"carol:wrong", "carol:", "root:wrong", ":"} {
		expect.Equal(t, "the response to "+login, respond(login), respond("nobody:secret"))
	}
	expect.Equal(t, "status after wrong passwords", b.loginStatus(t, "carol:secret"), http.StatusOK)
}

func TestStoredUsers_get_503_until_the_broker_is_ready(t *testing.T) {
	b := exposedBroker{Broker: newBroker(t.Context(), configtest.New(t, withRoot), (&testkit.Lines{}).Logger(), Options{})}
	t.Cleanup(func() { testkit.Check(t, b.Stop()) })
	b.newHTTPServer()

	for login, want := range map[string]int{"carol:secret": http.StatusServiceUnavailable, "": http.StatusUnauthorized} {
		for _, request := range []string{"GET /registry/subjects", "GET /ui"} {
			w := httpCall{request: request, login: login, from: fromLoopback}.to(t, b.http.Handler())
			expect.Equal(t, "status of "+request+" as "+login, w.Code, want)
		}
	}
}
