package main

import (
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	franzscram "github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/cli/connection"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestClusterSpread_authenticates(t *testing.T) {
	dir := t.TempDir()
	b := kbrokertest.Start(t, kbrokertest.Dir(dir), kbrokertest.Flag("tls", "true"),
		kbrokertest.Flag("user", "admin:xyzzy", "bob:bob"), kbrokertest.Set("connection.failed.authentication.delay.ms", "0"))
	status := wellCluster()
	status.Nodes[0].Endpoints = []string{"SASL_SSL://" + b.Addr()}
	status.Partitions.Total = 0
	at := serveCluster(t, http.StatusOK, status)

	settings := func(lines ...string) string {
		text := strings.Join(append([]string{"bootstrap.servers=x:1", "security.protocol=SASL_SSL"}, lines...), "\n")
		return "--command-config=" + testkit.TempFile(t, "admin.properties", text)
	}
	const scram = `sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" `
	plain := strings.NewReplacer("scram.Scram", "plain.Plain").Replace(scram)
	trust := "ssl.truststore.type=PEM\nssl.truststore.location=" + filepath.ToSlash(tlskeys.CAFileIn(dir))
	const good = "Existing topics need no change."
	for _, c := range []struct {
		name, says string
		code       int
		args       []string
	}{
		{"as the first user", good, 0, []string{"--user=admin:xyzzy", "--user=nobody:x"}},
		{"as nobody", "every listener of the cluster requires authentication. Pass --user or --command-config", 1, nil},
		{"with a wrong password", "rejected the credentials of user admin", 1, []string{"--user=admin:xyzzy2"}},
		{"by SCRAM, with the settings of Kafka's tools", good, 0, []string{settings(scram+`password="xyzzy";`, trust,
			"sasl.mechanism=SCRAM-SHA-512")}},
		{"by PLAIN, with the settings of Kafka's tools", good, 0, []string{settings(plain+`password="xyzzy";`, trust)}},
		{"with a wrong password in these", "rejected the credentials of user admin", 1,
			[]string{settings(plain+`password="xyzzy2";`, trust)}},
		{"to a stranger", "SSL_CERT_FILE", 1, []string{settings(plain + `password="xyzzy";`)}},
		{"without a password", "password is missing", 2, []string{settings(scram+";", trust)}},
		{"with another protocol", "no listener with SSL", 1, []string{settings("security.protocol=SSL", trust)}},
		{"with settings that aren't there", "command-config: ", 2, []string{"--command-config=/nowhere/x"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := execute(t, nil, append([]string{"cluster", "spread", at}, c.args...)...)
			if said := r.out + r.errOut; r.code != c.code || !strings.Contains(said, c.says) || strings.Contains(said, "xyzzy") {
				t.Errorf("got exit code %d and %q, want %d and %q, without the password", r.code, said, c.code, c.says)
			}
		})
	}
}

func TestClusterSpread_authenticates_with_OAuth(t *testing.T) {
	const module = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required"
	b := kbrokertest.Start(t, kbrokertest.Flag("listen", "SASL_PLAINTEXT://127.0.0.1:0"),
		kbrokertest.Set("sasl.enabled.mechanisms", "OAUTHBEARER"),
		kbrokertest.Set("listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config", module+";"))
	spread := func(lines string) result {
		file := testkit.TempFile(t, "admin.properties", "security.protocol=SASL_PLAINTEXT\n"+lines)
		return execute(t, nil, "cluster", "spread", serveListener(t, "SASL_PLAINTEXT://"+b.Addr()), "--command-config="+file)
	}

	r := spread("sasl.mechanism=OAUTHBEARER\nsasl.jaas.config=" + module + ` unsecuredLoginStringClaim_sub="admin";`)
	wantResult(t, r, 0, "need no change")
	wantResult(t, spread("sasl.mechanism=OAUTHBEARER"), 2, "needs a token source")
	r = spread(`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="a" ` +
		`password="b";`)
	wantResult(t, r, 1, "Set sasl.mechanism to one of: OAUTHBEARER")
}

func TestClusterSpread_tries_both_SCRAM_mechanisms(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Flag("user", "admin:xyzzy"),
		kbrokertest.Set("connection.failed.authentication.delay.ms", "0"))
	admin := testkit.ClientOf(t, b.Addr(), kgo.SASL(franzscram.Auth{User: "admin", Pass: "xyzzy"}.AsSha256Mechanism()))
	testkit.Must(kadm.NewClient(admin).AlterUserSCRAMs(t.Context(), nil,
		[]kadm.UpsertSCRAM{{User: "bob", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "of-bob"}}))

	r := execute(t, nil, "cluster", "spread", serveListener(t, "SASL_PLAINTEXT://"+b.Addr()), "--user=bob:of-bob")
	wantResult(t, r, 0, "need no change")
}

func TestClusterSpread_needs_no_SASL_listener_for_the_user_of_the_service(t *testing.T) {
	at := serveListener(t, "PLAINTEXT://"+kbrokertest.Start(t).Addr())
	installService(t, "listeners=PLAINTEXT://localhost:1,SASL_PLAINTEXT://localhost:2\n",
		"KBROKER_USER=admin:xyzzy\nKBROKER_HTTP="+strings.TrimPrefix(at, "--http="))
	testkit.Must(serviceConfig()) // otherwise the commands would use the default port

	wantResult(t, execute(t, nil, "cluster", "spread", "--topic=orders"), 0, "need no change")
	wantResult(t, execute(t, nil, "cluster", "spread", "--user=admin:xyzzy"), 1, "Omit --user")
}

// serveListener serves the status of an empty cluster with one listener, and returns the flag for its address.
func serveListener(t *testing.T, endpoint string) string {
	status := wellCluster()
	status.Nodes = []httpapi.NodeStatus{status.Nodes[0]}
	status.Nodes[0].Endpoints = []string{endpoint}
	status.Partitions.Total = 0
	return serveCluster(t, http.StatusOK, status)
}

func wantResult(t *testing.T, r result, code int, says string) {
	t.Helper()
	if said := r.out + r.errOut; r.code != code || !strings.Contains(said, says) {
		t.Errorf("got exit code %d and %q, want %d and %q", r.code, said, code, says)
	}
}

func TestClusterSpread_reaches_the_TLS_listener_of_a_standalone_broker_or_says_how(t *testing.T) {
	dir := t.TempDir()
	b := kbrokertest.Start(t, kbrokertest.Dir(dir), kbrokertest.Flag("tls", "true"),
		kbrokertest.Flag("user", "admin:xyzzy"))
	status := wellCluster()
	status.Nodes = []httpapi.NodeStatus{{ID: 1}}
	status.Partitions.Total = 0
	command := []string{"cluster", "spread", serveCluster(t, http.StatusOK, status), "--http-tls=false",
		"--listen=" + b.Addr()}

	ca := tlskeys.CAFileIn(dir)
	file := "--client-config=" + testkit.TempFile(t, "admin.properties", "security.protocol=SASL_SSL\n"+
		"sasl.mechanism=PLAIN\nsasl.username=admin\nsasl.password=xyzzy\nssl.ca.location="+filepath.ToSlash(ca))
	const user, good = "--user=admin:xyzzy", "Existing topics need no change."
	for _, c := range []struct {
		name, says string
		code       int
		args       []string
	}{
		{"with --tls-ca", good, 0, []string{user, "--tls-ca=" + ca}},
		{"with a user and a file that enables TLS", good, 0, []string{user, file}},
		{"without TLS", "requires TLS. Pass --tls", 1, []string{user}},
		{"with the password of a file that doesn't name the HTTP port", "as --command-config", 1, []string{file}},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := execute(t, nil, slices.Concat(command, c.args)...)
			if said := r.out + r.errOut; r.code != c.code || !strings.Contains(said, c.says) {
				t.Errorf("got exit code %d and %q, want %d and %q", r.code, said, c.code, c.says)
			}
		})
	}
}

func TestAccess_selects_listeners_that_match_its_security_settings(t *testing.T) {
	status := httpapi.ClusterStatus{Node: 2, Nodes: []httpapi.NodeStatus{
		{ID: 1, Endpoints: []string{"PLAINTEXT://a:1", "SASL_PLAINTEXT://a:2", "CLIENTS://a:3"}},
		{ID: 2, Endpoints: []string{"PLAINTEXT://b:1", "SASL_PLAINTEXT://b:2", "CLIENTS://b:3"}}}}
	sasl := config.SASLPlaintext
	alone := httpapi.ClusterStatus{Node: 2, Nodes: []httpapi.NodeStatus{{ID: 2}}}
	if r := execute(t, nil, "cluster", "spread", serveCluster(t, http.StatusOK, alone),
		"--listen=SASL_PLAINTEXT://127.0.0.1:1", "--set=sasl.enabled.mechanisms=PLAIN"); r.code != 1 ||
		!strings.Contains(r.errOut, "requires authentication") {
		t.Errorf("cluster spread without credentials: got %+v, want exit code 1 and that authentication is required", r)
	}
	at := serveCluster(t, http.StatusOK, alone)
	for _, args := range [][]string{{at}, {strings.TrimPrefix(at, "--http=")}} {
		if r := execute(t, nil, append([]string{"cluster", "spread"}, args...)...); r.code != 1 ||
			!strings.Contains(r.errOut, "doesn't report its Kafka address") {
			t.Errorf("cluster spread %v: got %+v, want exit code 1 and that the broker reports no Kafka address", args, r)
		}
	}
	for _, c := range []struct {
		name, want string
		args       []string
		protocol   *config.Protocol
	}{
		{"without a login", "b:1 b:3 a:1 a:3", nil, nil},
		{"with a login", "b:2 b:3 a:2 a:3", []string{"--user=a:b"}, nil},
		{"with the protocol of --command-config", "b:2 b:3 a:2 a:3", nil, &sasl},
		{"where the command's settings know the listener", "b:1 a:1", []string{"--listen=PLAINTEXT://:1",
			"--listen=CLIENTS://:2", "--set=listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CLIENTS:SASL_PLAINTEXT",
			"--set=listener.name.clients.plain.sasl.jaas.config=x"}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			cfg := execute(t, nil, c.args...).ran
			a, err := newAccess(configuredTarget(cfg), connection.HTTPPort{}, "")
			testkit.Check(t, err)
			a.protocol = c.protocol
			first := connection.Reachable(cfg.Listeners[0].Addresses[0])
			if e, err := a.endpoints(alone); err != nil || e[0].address != first ||
				c.protocol != nil && e[0].protocol != *c.protocol {
				t.Errorf("endpoints of a standalone broker: got %v, %v, want the first listener, with the given protocol", e, err)
			}
			endpoints, err := a.endpoints(status)
			testkit.Check(t, err)
			var got []string
			for _, e := range endpoints {
				got = append(got, e.address)
			}
			expect.Equal(t, "the endpoints", strings.Join(got, " "), c.want)
		})
	}
}

func TestAccess_uses_the_password_only_for_HTTP_if_the_cluster_has_TLS_but_no_SASL(t *testing.T) {
	a, err := newAccess(configuredTarget(execute(t, nil, "--user=a:b").ran), connection.HTTPPort{}, "")
	testkit.Check(t, err)
	endpointsOf := func(registered ...string) ([]endpoint, error) {
		return a.endpoints(httpapi.ClusterStatus{Nodes: []httpapi.NodeStatus{{ID: 1, Endpoints: registered}}})
	}
	for _, c := range []struct {
		registered []string
		want       endpoint
	}{
		{[]string{"SSL://a:1"}, endpoint{"a:1", config.SSL}},
		{[]string{"SSL://a:1", "SASL_SSL://a:2"}, endpoint{"a:2", config.SASLSSL}},
	} {
		if got, err := endpointsOf(c.registered...); err != nil || len(got) != 1 || got[0] != c.want {
			t.Errorf("the endpoints among %v: got %v, %v, want only %v", c.registered, got, err, c.want)
		}
	}
	_, err = endpointsOf("PLAINTEXT://a:1")
	expect.ErrorContains(t, "the endpoints of a plaintext cluster", err, "Omit --user")
}

// The service's first user may be an application, while its administrator comes through the listener without SASL.
func TestAccess_logs_in_as_the_user_of_the_service_only_if_it_must(t *testing.T) {
	status := httpapi.ClusterStatus{Node: 1, Nodes: []httpapi.NodeStatus{
		{ID: 1, Endpoints: []string{"SASL_PLAINTEXT://a:2", "PLAINTEXT://a:1"}}}}
	service := configuredTarget(execute(t, nil, "--user=app:xyzzy").ran)
	service.hasServiceUser = true
	a := testkit.Must(newAccess(service, connection.HTTPPort{}, ""))
	expect.Equal(t, "the first endpoint", testkit.Must(a.endpoints(status))[0].address, "a:1")

	status.Nodes[0].Endpoints = status.Nodes[0].Endpoints[:1]
	expect.Equal(t, "the only endpoint", testkit.Must(a.endpoints(status))[0].address, "a:2")
}
