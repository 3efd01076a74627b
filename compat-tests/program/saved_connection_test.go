package program

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const savedPassword = "xyzzy"

// commandCase is a command line of kbroker, which may start with variables, and a part of its output.
type commandCase struct {
	line     string
	succeeds bool
	prints   string
}

func checkCommands(t *testing.T, cases []commandCase) {
	t.Helper()
	for _, c := range cases {
		words := strings.Fields(c.line)
		first := slices.IndexFunc(words, func(word string) bool { return !strings.HasPrefix(word, "KBROKER_") })
		cmd := exec.CommandContext(t.Context(), proc.Binary(t), words[first:]...)
		cmd.Env = append(os.Environ(), words[:first]...)
		out, err := cmd.CombinedOutput()
		if (err == nil) != c.succeeds || !strings.Contains(string(out), c.prints) {
			t.Errorf("%s: got %v, want success: %t, and %q in:\n%s", c.line, err, c.succeeds, c.prints, out)
		}
		if strings.Contains(string(out), savedPassword) {
			t.Errorf("%s prints the password:\n%s", c.line, out)
		}
	}
}

// securedBroker has TLS on both ports, a user, and a topic whose record has a schema.
type securedBroker struct {
	*proc.Broker
	t  *testing.T
	ca string
}

func startSecured(t *testing.T) securedBroker {
	proc.SkipWithoutRoom(t)
	b := proc.Start(t, "--tls", "--http-tls", "--user", "admin:"+savedPassword, "--topic", "orders:1")
	local := "KBROKER_HTTP_TLS=true KBROKER_HTTP=" + b.HTTP
	login := " --tls --user admin:" + savedPassword
	checkCommands(t, []commandCase{
		{local + " schema add orders-value " + testkit.TempFile(t, "order.avsc", `"long"`) + login, true, "Registered"},
		{local + " produce orders 4711 --schema orders-value -b " + b.Addr + login, true, ""},
	})
	return securedBroker{b, t, filepath.Join(b.Dir, "tls-authority.pem")}
}

// file writes the broker's client properties. Further lines override those.
func (b securedBroker) file(lines ...string) string {
	all := []string{"bootstrap.servers=" + b.Addr, "kbroker.http.url=https://" + b.HTTP, "security.protocol=SASL_SSL",
		"ssl.ca.location=" + b.ca, "sasl.mechanisms=SCRAM-SHA-512", "sasl.username=admin", "sasl.password=" + savedPassword}
	return testkit.TempFile(b.t, "client.properties", strings.Join(append(all, lines...), "\n"))
}

// startStranger starts an HTTP server that asks for a password, and counts those that it gets.
func startStranger(t *testing.T) (address string, passwords *atomic.Int32) {
	passwords = new(atomic.Int32)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			passwords.Add(1)
		}
		w.WriteHeader(http.StatusUnauthorized)
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String(), passwords
}

func TestConnection_is_the_same_for_all_commands(t *testing.T) {
	t.Parallel()
	b := startSecured(t)
	flags := " --http " + b.HTTP + " --tls-ca " + b.ca + " --user admin:" + savedPassword
	var cases []commandCase
	for _, c := range []struct{ command, flagsForKafka, prints string }{
		{"consume orders", " -b " + b.Addr, "4711"},
		{"produce orders 1 --schema orders-value", " -b " + b.Addr, ""},
		{"schema", "", "orders-value"},
		{"status", "", "broker 1"},
		{"config --running", "", "SETTING"},
		{"cluster status", "", "controller"},
		{"cluster scrub", "", ""},
		{"cluster spread", " --tls --listen " + b.Addr, "need no change"},
		{"follow status", "", ""},
		{"backup " + t.TempDir(), "", "Backup "},
	} {
		cases = append(cases, commandCase{"KBROKER_CLIENT_CONFIG=" + b.file() + " " + c.command, true, c.prints},
			commandCase{c.command + " --client-config " + b.file(), true, c.prints},
			commandCase{c.command + flags + c.flagsForKafka, true, c.prints})
	}

	otherCA, _ := testkit.NewCA("other").Save(t, t.TempDir())
	wrongPassword := b.file("sasl.password=wrong")
	checkCommands(t, append(cases, []commandCase{
		{"healthcheck --client-config " + b.file(), true, ""},
		{"cluster status " + b.HTTP + " --tls-ca " + otherCA, false, "--tls-ca"},
		{"cluster status --client-config " + b.file("ssl.ca.location="+otherCA), false, "ssl.truststore.location"},
		{"follow status --client-config " + wrongPassword, false, "Check the user in " + wrongPassword},
		{"follow status --client-config " + wrongPassword + " --user admin:" + savedPassword, true, ""},
		{"KBROKER_USER=local:broker follow status --client-config " + b.file(), true, ""},
		{"follow status --client-config " + b.file() + " --http-tls --http " + b.HTTP, true, ""},
		{"produce orders 1 -b " + b.Addr + flags, false, "requires --schema"},
		{"config --client-config " + b.file(), false, "require --running"},
	}...))
}

func TestSavedConnection_is_ignored_if_something_else_names_the_broker(t *testing.T) {
	t.Parallel()
	proc.SkipWithoutRoom(t)
	b := proc.Start(t, "--topic", "named:1")
	settings := testkit.TempFile(t, "kbroker.yaml", "http: "+b.HTTP)
	// A command that reads this file fails.
	saved := "KBROKER_CLIENT_CONFIG=" + filepath.Join(t.TempDir(), "missing") + " "
	checkCommands(t, []commandCase{
		{saved + "topic", false, "KBROKER_CLIENT_CONFIG: "},
		{saved + "cluster status", false, "KBROKER_CLIENT_CONFIG: "},
		{saved + "topic -b " + b.Addr, true, "named"},
		{saved + "KBROKER_BROKER=" + b.Addr + " topic", true, "named"},
		{saved + "topic --client-config " + testkit.TempFile(t, "other", "bootstrap.servers="+b.Addr), true, "named"},
		{saved + "schema --http " + b.HTTP, true, "no schemas"},
		{saved + "schema --registry-url " + b.HTTP + "/registry", true, "no schemas"},
		{saved + "KBROKER_HTTP=" + b.HTTP + " schema", true, "no schemas"},
		{saved + "cluster status " + b.HTTP, true, "controller"},
		{saved + "cluster status --http " + b.HTTP, true, "controller"},
		{saved + "cluster status --config " + settings, true, "controller"},
		{saved + "KBROKER_CONFIG=" + settings + " cluster status", true, "controller"},
		{saved + "KBROKER_HTTP=" + b.HTTP + " cluster status", true, "controller"},
		{saved + "config --profile dev", true, "SETTING"},
		{saved + "kafka-topics --list --bootstrap-server " + b.Addr, true, "named"},
		{saved + "rpk topic list -X brokers=" + b.Addr, true, "named"},
		{saved + "exec --listen localhost:0 --http 127.0.0.1:0 -- printenv KBROKER_URL", true, "http://"},
		{saved + "exec --listen localhost:0 --http 127.0.0.1:0 -- printenv KBROKER_CLIENT_CONFIG", false, ""},
	})
}

func TestClientConfig_sends_its_secrets_only_to_its_own_addresses(t *testing.T) {
	t.Parallel()
	b := startSecured(t)
	stranger, passwords := startStranger(t)
	redirector := httptest.NewServer(http.RedirectHandler("http://"+stranger, http.StatusTemporaryRedirect))
	defer redirector.Close()
	saved := func(lines ...string) string { return "KBROKER_CLIENT_CONFIG=" + b.file(lines...) + " " }
	const withoutURL, addURL = "kbroker.http.url=", "Add kbroker.http.url=https://HOST:9644"
	ofRemoteCluster := b.file(withoutURL, "bootstrap.servers=192.0.2.1:9092") // schema connects to no broker

	checkCommands(t, []commandCase{
		{"KBROKER_HTTP=" + stranger + " schema --client-config " + ofRemoteCluster, false, addURL},
		{"KBROKER_HTTP=" + stranger + " " + saved() + "consume orders", false, "Unset one of them"},
		{"KBROKER_HTTP=" + stranger + " consume orders --client-config " + b.file(), true, "4711"},
		{saved(withoutURL) + "consume orders", true, addURL},
		{"KBROKER_HTTP=" + stranger + " follow status --client-config " + b.file(withoutURL), false, addURL},
		{saved("basic.auth.user.info=a:b") + "consume orders --registry-url " + stranger, true, "requires credentials"},
		{saved() + "schema --registry-url " + stranger, false, "requires credentials"},
		{saved() + "follow status --http " + stranger, false, "requires authentication"},
		{"schema --http " + stranger + " --client-config " + b.file(), false, "goes only to its kbroker.http.url"},
		{"backup " + t.TempDir() + " --http " + stranger + " --client-config " + b.file(), false, "goes only to its"},
		{saved("kbroker.http.url="+redirector.URL) + "follow status", false, "redirects to"},
		{saved(withoutURL) + "topic", true, "orders"},
		{saved(withoutURL) + "schema", false, addURL},
		{saved(withoutURL) + "status", false, addURL},
		{saved("kbroker.http.url="+stranger) + "follow status", false, "must be https://HOST:PORT or http://"},
		{saved("kbroker.http.url=http://a:"+savedPassword+"@"+stranger) + "status", false, "invalid kbroker.http.url"},
		{saved("kbroker.http.url=http://"+stranger) + "follow status --http-tls", false, "contradicts"},
		{"KBROKER_CLIENT_CONFIG=" + testkit.TempFile(t, "login", "sasl.username=a") + " topic", false, "bootstrap.servers"},
	})
	expect.Equal(t, "passwords sent to an address that the file doesn't have", passwords.Load(), 0)

	checkCommands(t, []commandCase{{saved("kbroker.http.url=http://"+stranger) + "follow status", false, "user admin"}})
	expect.Equal(t, "passwords sent to the file's own address", passwords.Load(), 1)
}

func TestCommands_name_the_setting_if_only_one_side_uses_TLS(t *testing.T) {
	t.Parallel()
	b, plain := startSecured(t), proc.Start(t)
	cases := []commandCase{
		{"topic -b " + b.Addr, false, "requires TLS. Pass --tls"},
		{"topic --tls -b " + plain.Addr, false, "may not use TLS. Omit --tls"},
		{"topic --client-config " + b.file("security.protocol=SASL_PLAINTEXT"), false, "TLS. Set security.protocol to SSL"},
		{"topic --client-config " + b.file("bootstrap.servers="+plain.Addr), false, "Set security.protocol to PLAINTEXT"},
		{"kafka-topics --list --bootstrap-server " + b.Addr, false, "requires TLS. Set security.protocol"},
		{"rpk topic list -X brokers=" + b.Addr, false, "requires TLS. Pass -X tls.enabled"},
		{"healthcheck --http off --timeout 1m --listen " + b.Addr, false, "requires TLS. Pass --tls"},
		{"healthcheck --http off --timeout 1m --tls --listen " + plain.Addr, false, "Omit --tls"},
		{"KBROKER_HTTP=" + b.HTTP + " schema", false, "requires TLS. Pass --http-tls"},
		{"schema --registry-url " + b.HTTP + "/registry", false, "requires TLS. Use https://"},
		{"schema --registry-url https://" + plain.HTTP + "/registry", false, "doesn't use TLS. Use http://"},
		{"KBROKER_HTTP=" + b.HTTP + " consume orders --tls -b " + b.Addr + " --user admin:" + savedPassword, true,
			"requires TLS. Pass --http-tls"},
	}
	for _, command := range []string{"schema", "status", "cluster status --timeout 1m", "follow status",
		"backup " + t.TempDir()} {
		cases = append(cases, []commandCase{
			{command + " --http " + b.HTTP, false, "requires TLS. Pass --http-tls"},
			{command + " --http-tls --http " + plain.HTTP, false, "doesn't use TLS. Pass --http-tls=false"},
			{command + " --client-config " + b.file("kbroker.http.url=http://"+b.HTTP), false, "Use https:// for kbroker."},
			{command + " --client-config " + b.file("kbroker.http.url=https://"+plain.HTTP), false, "Use http:// for kbroker."},
		}...)
	}
	checkCommands(t, cases)
}
